# The core alone: the simulator drives it too, with deliberate bugs compiled in.
client_inc = include_directories('../include')
client_core_sources = files(
  'core/core.cc',
  'core/core_adoption.cc',
  'core/core_answers.cc',
  'core/core_sessions.cc',
  'core/core_survey.cc',
  'core/messages.cc',
  'core/router.cc',
  'core/sessions.cc',
)

library_sources = []
subdir('api')
subdir('engine')
subdir('process')
subdir('fence')
subdir('wire')
