# What `./dev bench` runs (the script `run`): helpers of its rows beside lockctl's own bench.
subdir('micro')
bench_deps = [holdfast_dep, fmt_dep, threads_dep]
foreach helper : ['crowd.cc', 'failover_probe.cc', 'long_queue.cc']
  executable(helper.split('.')[0], helper, dependencies: bench_deps, include_directories: root_inc,
    implicit_include_directories: false)
endforeach
executable('http_pairs', 'http_pairs.cc', dependencies: fmt_dep,
  implicit_include_directories: false)
fill_leases = executable('fill_leases', 'fill_leases.cc', dependencies: bench_deps,
  include_directories: root_inc, implicit_include_directories: false)
