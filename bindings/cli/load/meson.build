lockctl_sources += files(
  'bench.cc',
  'load.cc',
  'load_expiry.cc',
  'load_watch.cc',
  'torture.cc',
  'torture_history.cc',
  'torture_referee.cc',
)
