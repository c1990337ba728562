http_tests = executable('http_tests',
    'changes_test.cc',
    'parser_test.cc',
    dependencies: [daemon_dep, doctest_main_dep], override_options: together + unoptimized,
    include_directories: root_inc, implicit_include_directories: false)
