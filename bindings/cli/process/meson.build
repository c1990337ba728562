lockctl_sources += files(
  'caller.cc',
  'proc_files.cc',
  'signals.cc',
  'terminal.cc',
)
