# A data directory is restored with its log applied, as lockcore/node does it.
lockctl_deps += node_dep
lockctl_sources += files(
  'backup_file.cc',
  'backup_source.cc',
  'restore_target.cc',
  'scratch.cc',
)
