daemon_tests = executable('daemon_tests',
  'access_table_test.cc',
  'answer_queue_test.cc',
  'client_service_test.cc',
  'disk_health_test.cc',
  'event_polls_test.cc',
  'gate_test.cc',
  'log_test.cc',
  'status_queue_test.cc',
  'told_commands_test.cc',
  dependencies: [daemon_dep, dependency('capnp-json'), doctest_main_dep],
  include_directories: root_inc, implicit_include_directories: false,
  override_options: quickly)
test('daemon', daemon_tests, suite: ['unit', 'threads'], timeout: 300)
