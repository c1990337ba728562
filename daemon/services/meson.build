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
  'node_status.cc',
  'reader.cc',
  'record_calls.cc',
  'relay.cc',
  'relay_timeouts.cc',
  'status_queue.cc',
  'told_commands.cc',
)
daemon_frame_sources += files(
  'facts.cc',
  'finding_log.cc',
  'findings.cc',
  'peer_history.cc',
)
