lockctl_sources += files(
  'anchors.cc',
  'guard.cc',
  'helper_process.cc',
  'process_group.cc',
  'process_tree.cc',
  'process_tree_pause.cc',
  'shared_process_set.cc',
)
