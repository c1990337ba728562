sleeping_clock = shared_library('sleeping_clock', 'packages/sleeping_clock.cc')

all_tests += {'tests/ecosystem/packaging/unit_file.sh':
  {'run': [find_program('packaging/unit_file.sh'), [systemd_unit, holdfastd]]}}
