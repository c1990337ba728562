library_sources += files(
  'descriptors.cc',
  'fork.cc',
  'process.cc',
)
