cli_tests = executable('cli_tests', 'leftover_fate_test.cc',
  dependencies: doctest_main_dep, include_directories: root_inc,
  implicit_include_directories: false, override_options: unoptimized)
