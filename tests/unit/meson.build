# One executable per area, so that areas build and fail alone.
doctest_main = static_library('doctest_main', 'doctest_main.cc', dependencies: doctest_dep,
  override_options: unoptimized)
doctest_main_dep = declare_dependency(link_with: doctest_main, dependencies: doctest_dep)

foreach folder : ['bindings/cli', 'bindings/client', 'bindings/library', 'daemon', 'daemon/http',
    'lockcore/base', 'lockcore/locks', 'lockcore/node', 'lockcore/paxos', 'lockcore/store', 'rpc']
  subdir(folder)
  all_tests += {'tests/unit' / folder: {'run': [get_variable(fs.name(folder) + '_tests')]}}
endforeach
