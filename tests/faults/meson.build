# The cases that try a fault at every operation, or in every page.
store_fault_tests = executable('store_fault_tests', 'store/flip_test.cc',
  'store/under_fire_test.cc', dependencies: [scripted_disk, doctest_main_dep],
  include_directories: root_inc, implicit_include_directories: false, override_options: quickly)

all_tests += {
  'tests/faults/store': {'run': [store_fault_tests]},
  'tests/faults/torture': {'run': [find_program('torture')], 'depends': harness_programs},
}
