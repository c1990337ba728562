# A disk in memory that fails, and a node that lives on it; tests/fuzz uses them as well.
scripted_disk = declare_dependency(
  link_with: static_library('scripted_disk',
    'disk_image.cc',
    'fault_disk.cc',
    'fault_vfs.cc',
    'left_disk.cc',
    'scripted_life.cc',
    dependencies: [base_dep, locks_dep, store_dep], include_directories: root_inc,
    implicit_include_directories: false, override_options: together),
  dependencies: [base_dep, locks_dep, store_dep])
# The databases on a real filesystem, and on a disk in memory that fails. The time limit is for
# HOLDFAST_LONG=1 under the sanitizers. The bench is run by hand.
store_tests = executable('store_tests',
  'crash_test.cc',
  'damage_test.cc',
  'disk_error_test.cc',
  'file_format_test.cc',
  'flip_test.cc',
  'forced_cell_test.cc',
  'log_db_test.cc',
  'member_notes_test.cc',
  'mend_state_test.cc',
  'missing_wal_test.cc',
  'new_cell_test.cc',
  'old_data_test.cc',
  'older_backup_test.cc',
  'put_aside_test.cc',
  'recovery_test.cc',
  'refusal_test.cc',
  'snapshot_test.cc',
  'space_reserve_test.cc',
  'state_db_test.cc',
  'state_reader_test.cc',
  'under_fire_test.cc',
  'writer_thread_test.cc',
  dependencies: [scripted_disk, doctest_main_dep], include_directories: root_inc,
  cpp_args: '-DHOLDFAST_TEST_DATA="@0@"'.format(meson.project_source_root() / 'tests' / 'data'),
  implicit_include_directories: false, override_options: quickly)
# The cases that try a fault at every operation, or in every page.
exhaustive = 'under fire:*,flipped bits:*'
# They begin first, so that neither is left to run alone at the end.
test('store under fire', store_tests, args: '--test-case=' + exhaustive, suite: ['store', 'slow'],
  timeout: 1800, priority: 1800)
test('store', store_tests, args: '--test-case-exclude=' + exhaustive, suite: 'store', timeout: 1800,
  priority: 1800)
if get_option('b_sanitize') == 'thread'
  test('store threads', store_tests, suite: 'threads',
    args: ['--source-file=*state_reader_test.cc,*writer_thread_test.cc',
      '--test-case-exclude=sql:*'])
endif
executable('store_bench', 'store_bench.cc', dependencies: [base_dep, store_dep],
  include_directories: root_inc, implicit_include_directories: false)
