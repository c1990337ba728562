lockctl_sources += files(
  'guard.cc',
  'helper_process.cc',
  'process_group.cc',
  'process_tree.cc',
)
