# The core alone: the simulator drives it too, with deliberate bugs compiled in.
client_inc = include_directories('../include')
client_core_sources = files(
  'core/agents.cc',
  'core/core.cc',
  'core/core_adoption.cc',
  'core/core_answers.cc',
  'core/core_holds.cc',
  'core/core_sessions.cc',
  'core/holds.cc',
  'core/messages.cc',
  'core/numbers.cc',
  'core/outbox.cc',
  'core/router.cc',
  'core/sessions.cc',
  'core/surveys.cc',
  'core/waits.cc',
)

library_sources = []
subdir('api')
subdir('engine')
subdir('process')
subdir('fence')
subdir('wire')
