lockctl_sources += files(
  'child.cc',
  'interrupt_witness.cc',
  'jeopardy_hook.cc',
  'late_stops.cc',
  'leftovers.cc',
  'pipe_readers.cc',
  'run.cc',
  'signal_relay.cc',
  'supervisor.cc',
  'supervisor_pause.cc',
)
