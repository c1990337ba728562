# Run by hand; built so that it keeps compiling.
executable('lock_table_bench', 'lock_table_bench.cc',
  dependencies: locks_dep, include_directories: root_inc, implicit_include_directories: false)
executable('limits_bench', 'limits_bench.cc', dependencies: [allocator_dep, locks_dep],
  include_directories: root_inc, implicit_include_directories: false)
executable('network_bench', 'network_bench.cc', dependencies: [allocator_dep, rpc_dep],
  include_directories: root_inc, implicit_include_directories: false)
executable('store_bench', 'store_bench.cc', dependencies: [base_dep, store_dep],
  include_directories: root_inc, implicit_include_directories: false)
