client_tests = executable('client_tests',
  'acquire_test.cc',
  'adoption_test.cc',
  'cell_choice_test.cc',
  'convert_test.cc',
  'core_holds_test.cc',
  'leader_test.cc',
  'lifeline_test.cc',
  'news_test.cc',
  'numbers_test.cc',
  'own_cell_test.cc',
  'parts_test.cc',
  'patience_test.cc',
  'release_test.cc',
  'ride_out_test.cc',
  'session_test.cc',
  'status_test.cc',
  'waits_test.cc',
  dependencies: [client_core_dep, locks_dep, doctest_main_dep], include_directories: root_inc,
  implicit_include_directories: false,
  override_options: quickly)
test('client', client_tests, suite: 'unit')
# The library as it is installed, and a node to talk to, in one process.
library_tests = executable('library_tests', 'cell_locks_test.cc', 'fence_test.cc', 'holds_test.cc',
  'library_test.cc', 'watch_test.cc',
  dependencies: [holdfast_dep, daemon_dep, doctest_main_dep, sqlite_dep, threads_dep],
  include_directories: root_inc, implicit_include_directories: false,
  override_options: quickly)
test('library', library_tests, suite: ['unit', 'threads'], timeout: 300)
