daemon_frame_sources += files(
  'audit.cc',
  'gate.cc',
  'handshakes.cc',
  'unix_names.cc',
)
