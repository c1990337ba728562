# What `./dev bench` runs (the script `run`): helpers of its rows beside lockctl's own bench.
subdir('micro')
bench_deps = [holdfast_dep, fmt_dep, threads_dep]
foreach helper : ['acquire_latency.cc', 'counted_load.cc', 'failover_probe.cc', 'long_queue.cc']
  executable(helper.split('.')[0], helper, dependencies: bench_deps, include_directories: root_inc,
    implicit_include_directories: false)
endforeach
# It drives parts that the shared library hides.
crowd = executable('crowd', 'crowd.cc', objects: holdfast_lib.extract_all_objects(recursive: false),
  dependencies: [client_core_dep, rpc_dep, threads_dep, toml_dep, allocator_dep],
  link_args: socket_wrapper, implicit_include_directories: false)
executable('http_pairs', 'http_pairs.cc', dependencies: fmt_dep, include_directories: root_inc,
  implicit_include_directories: false)
fill_leases = executable('fill_leases', 'fill_leases.cc', dependencies: bench_deps,
  include_directories: root_inc, implicit_include_directories: false)
