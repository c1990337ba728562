lockctl_sources += files(
  'child.cc',
  'guard.cc',
  'helper_process.cc',
  'interrupt_witness.cc',
  'jeopardy_hook.cc',
  'leftovers.cc',
  'outer_run.cc',
  'process_group.cc',
  'process_tree.cc',
  'run.cc',
  'supervisor.cc',
  'terminal.cc',
)
