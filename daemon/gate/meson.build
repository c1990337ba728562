daemon_frame_sources += files(
  'audit.cc',
  'call_backs.cc',
  'gate.cc',
  'handshakes.cc',
  'unix_names.cc',
)
