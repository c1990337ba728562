node_sources = files(
  'apply.cc',
  'batcher.cc',
  'bound_leases.cc',
  'clients.cc',
  'deferred_calls.cc',
  'forced_delays.cc',
  'growth.cc',
  'known_chosen.cc',
  'last_state.cc',
  'leadership.cc',
  'lease_clock.cc',
  'member_changes.cc',
  'node.cc',
  'restore_wait.cc',
  'tickets.cc',
  'waiting.cc',
)
node_lib = static_library('holdfast_node', node_sources,
  dependencies: [paxos_dep, locks_dep], include_directories: root_inc,
  implicit_include_directories: false, pic: true,
  override_options: together)
node_dep = declare_dependency(link_with: node_lib, dependencies: [paxos_dep, locks_dep])
