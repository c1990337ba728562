daemon_sources += files(
  'answer_queue.cc',
  'audit_trail.cc',
  'client_admin.cc',
  'client_commands.cc',
  'client_reads.cc',
  'client_service.cc',
  'entry.cc',
  'event_polls.cc',
  'node_bans.cc',
  'reader.cc',
  'record_calls.cc',
  'relay.cc',
)
