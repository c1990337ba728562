# The Python package against real daemons, by Debian's Python.
host_program = executable('host', 'host.cc', dependencies: [holdfast_dep, threads_dep],
  override_options: unoptimized)
old_source = static_library('aggregates', 'interface/aggregates.cc', dependencies: holdfast_dep,
  override_options: unoptimized)
python_programs = [example_guarded_file, example_ledger, host_program, old_source]
