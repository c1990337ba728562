library_sources += files(
  'fence.cc',
  'file_fence.cc',
)
