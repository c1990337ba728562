library_sources += files(
  'at_exit.cc',
  'engine.cc',
)
