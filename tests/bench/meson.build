# What `./dev bench` runs (the script `run`): helpers of its rows beside lockctl's own bench.
subdir('micro')
bench_deps = [holdfast_dep, threads_dep]
executable('failover_probe', 'failover_probe.cc', dependencies: bench_deps,
  implicit_include_directories: false)
executable('http_pairs', 'http_pairs.cc', dependencies: fmt_dep,
  implicit_include_directories: false)
fill_leases = executable('fill_leases', 'fill_leases.cc', dependencies: bench_deps,
  implicit_include_directories: false)
