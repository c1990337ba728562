# Seeds are run by the thousand, so the linker optimizes across files here, and every event is a few
# small allocations.
across_files = sanitized ? [] : ['b_lto=true']
sim_deps = [allocator_dep, base_dep, store_dep, cli11_dep]
# The core with its deliberate bugs compiled in, all of them off until one is named. Not for a
# library: so the compiler may inline what others could replace there.
if sanitized
  mutant_core = [node_lib, client_core_lib]  # there, the only core has them
else
  mutant_core = []
  foreach name, sources : {'paxos': paxos_sources, 'locks': locks_sources, 'node': node_sources,
      'client': client_core_sources, 'new_cell': new_cell_sources}
    mutant_core += static_library('holdfast_mutant_' + name, sources,
      dependencies: [base_dep, fmt_dep, sqlite_dep],
      include_directories: [root_inc, client_inc], implicit_include_directories: false,
      cpp_args: ['-DHOLDFAST_MUTANTS', '-fomit-frame-pointer'], pic: false,
      override_options: together + across_files)
  endforeach
endif
subdir('library')
# As one unit, it would hardly compile in 2 GB.
in_halves = together.length() == 0 ? [] : ['unity=on', 'unity_size=32']
holdfast_sim = executable('holdfast_sim', library_programs,
  'afterlife.cc',
  'apart.cc',
  'bad_day.cc',
  'checkers/belief_checker.cc',
  'checkers/claim_checker.cc',
  'checkers/clock_checker.cc',
  'checkers/digest_checker.cc',
  'checkers/ending_checker.cc',
  'checkers/fence_checker.cc',
  'checkers/heir_checker.cc',
  'checkers/hold_checker.cc',
  'checkers/leader_checker.cc',
  'checkers/level_checker.cc',
  'checkers/log_checker.cc',
  'checkers/model_checker.cc',
  'checkers/state_checker.cc',
  'client.cc',
  'client_claims.cc',
  'cluster.cc',
  'command_text.cc',
  'connections.cc',
  'disk.cc',
  'drill.cc',
  'errand.cc',
  'fault.cc',
  'holders.cc',
  'injector.cc',
  'last_wait.cc',
  'life.cc',
  'links.cc',
  'machine.cc',
  'main.cc',
  'mutant_check.cc',
  'mutants.cc',
  'network.cc',
  'operator.cc',
  'options.cc',
  'plan.cc',
  'promises.cc',
  'real_store.cc',
  'run.cc',
  'scene.cc',
  'schedule.cc',
  'seeds.cc',
  'service.cc',
  'shrink.cc',
  'tenant.cc',
  'trips.cc',
  'workload.cc',
  'world.cc',
  '../unit/lockcore/store/disk_image.cc',
  '../unit/lockcore/store/fault_disk.cc',
  '../unit/lockcore/store/fault_vfs.cc',
  link_with: mutant_core, cpp_args: ['-DHOLDFAST_MUTANTS', '-fomit-frame-pointer'], dependencies: sim_deps,
  include_directories: [root_inc, client_inc], implicit_include_directories: false,
  override_options: in_halves + across_files)

# Under the sanitizers, which look for other things than seeds do, each takes ten times as long.
sim_tests = {
  'kept': ['--kept', meson.current_source_dir() / 'kept', '--seeds', '0'],
  'seeds.cc': ['--seeds', sanitized ? '40' : '100', '--base', 'everyday'],
  'trips.cc': ['--trips'],
}
if not sanitized
  sim_tests += {
    'planted': ['--check-mutants', '--found', meson.current_source_dir() / 'mutants.found'],
    'seeds.cc, more': ['--seeds', '200', '--base', 'more'],
    'seeds.cc, fresh ones': ['--fresh', '--seconds', '600'],
  }
endif
foreach name, arguments : sim_tests
  all_tests += {'tests/sim' / name: {'run': [holdfast_sim, arguments],
    'env': ['MIMALLOC_LARGE_OS_PAGES=1']}}  # as in ./dev sim
endforeach
