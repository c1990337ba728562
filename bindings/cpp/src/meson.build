# The core alone: the simulator drives it too, with deliberate bugs compiled in.
client_inc = include_directories('../include')
core_sources = files(
  'core/agents.cc',
  'core/causes.cc',
  'core/cell_choice.cc',
  'core/core.cc',
  'core/endpoint.cc',
  'core/handlers/acquiring.cc',
  'core/handlers/adopting.cc',
  'core/handlers/core_state.cc',
  'core/handlers/deadlines.cc',
  'core/handlers/leasing.cc',
  'core/handlers/releasing.cc',
  'core/handlers/renewing.cc',
  'core/handlers/reporting.cc',
  'core/handlers/responses.cc',
  'core/handlers/sending.cc',
  'core/handlers/stopping.cc',
  'core/holds.cc',
  'core/leader_monitor.cc',
  'core/lifeline.cc',
  'core/messages.cc',
  'core/numbers.cc',
  'core/outbox.cc',
  'core/page_sizer.cc',
  'core/patience.cc',
  'core/probe_schedule.cc',
  'core/router.cc',
  'core/router_attempts.cc',
  'core/router_probes.cc',
  'core/router_redial.cc',
  'core/router_relays.cc',
  'core/router_search.cc',
  'core/sessions.cc',
  'core/surveys.cc',
  'core/waits.cc',
)
# With what it needs of rpc, for the simulator, which links none of that.
client_core_sources = core_sources + cell_status_sources

library_sources = []
subdir('api')
subdir('engine')
subdir('process')
subdir('fence')
subdir('wire')
