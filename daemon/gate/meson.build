daemon_sources += files(
  'gate.cc',
  'handshakes.cc',
  'unix_names.cc',
)
