base_tests = executable('base_tests',
  'error_text_test.cc',
  'histogram_test.cc',
  'nearest_test.cc',
  'owner_test.cc',
  'time_test.cc',
  dependencies: [base_dep, doctest_main_dep], implicit_include_directories: false,
  override_options: quickly)
