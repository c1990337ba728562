# The library as it is installed, and a node to talk to, in one process.
library_tests = executable('library_tests', 'callbacks_test.cc', 'cell_locks_test.cc',
  'fence_test.cc', 'holds_test.cc', 'keys_test.cc', 'library_test.cc', 'log_test.cc',
  'watch_test.cc',
  dependencies: [holdfast_dep, daemon_dep, doctest_main_dep, sqlite_dep, threads_dep],
  include_directories: root_inc, implicit_include_directories: false,
  override_options: quickly)
