sleeping_clock = shared_library('sleeping_clock', 'packages/sleeping_clock.cc')
harness_programs += executable('probe', 'packages/drivers/probe.cc', dependencies: holdfast_dep,
  implicit_include_directories: false, override_options: unoptimized)
candidate = executable('candidate', 'packages/drivers/candidate.cc',
  dependencies: [holdfast_dep, threads_dep], implicit_include_directories: false,
  override_options: unoptimized)

all_tests += {'tests/ecosystem/packaging/unit_file.sh':
  {'run': [find_program('packaging/unit_file.sh'), [systemd_unit, holdfastd]]}}
