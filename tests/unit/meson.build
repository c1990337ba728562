# One executable per area, so that areas build and fail alone.
doctest_main = static_library('doctest_main', 'doctest_main.cc', dependencies: doctest_dep,
  override_options: unoptimized)
doctest_main_dep = declare_dependency(link_with: doctest_main, dependencies: doctest_dep)

test('base', executable('base_tests',
    'base/histogram_test.cc',
    'base/nearest_test.cc',
    'base/owner_test.cc',
    'base/time_test.cc',
    dependencies: [base_dep, doctest_main_dep], implicit_include_directories: false,
    override_options: quickly), suite: 'unit')
subdir('locks')
subdir('paxos')
subdir('node')
subdir('client')
subdir('rpc')
subdir('daemon')
subdir('http')
