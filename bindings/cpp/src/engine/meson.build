library_sources += files(
  'at_exit.cc',
  'boottime_timer.cc',
  'engine.cc',
)
