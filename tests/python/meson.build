# The Python package against real daemons, by Debian's Python.
host_program = executable('host', 'host.cc', dependencies: [holdfast_dep, threads_dep],
  override_options: unoptimized)
old_source = static_library('aggregates', 'interface/aggregates.cc', dependencies: holdfast_dep,
  override_options: unoptimized)
python_programs = [example_guarded_file, example_ledger, host_program, old_source]
python_tests = [
  # name, seconds
  ['acquire', 120],
  ['adoption', 120],
  ['agents', 240],
  ['aio', 240],
  ['aio_recipes', 600],
  ['aio_same', 240],
  ['cell_locks', 240],
  ['docs', 300],
  ['doubt', 240],
  ['election', 60],
  ['errors', 60],
  ['examples', 120],
  ['fence', 120],
  ['fields', 60],
  ['file_fence', 120],
  ['fork', 300],
  ['frameworks', 600],
  ['hold_and_lose', 300],
  ['host', 120],
  ['install', 120],
  ['interface', 180],
  ['keys', 120],
  ['lifetimes', 120],
  ['losses', 300],
  ['modes', 120],
  ['nonsense', 60],
  ['only_one', 300],
  ['patroni', 900],
  ['process', 120],
  ['recipe_cleanup', 600],
  ['recipe_guards', 300],
  ['recipes', 600],
  ['release', 60],
  ['ride_out', 300],
  ['session', 120],
  ['signal', 240],
  ['sqlite_fence', 300],
  ['testing', 600],
  ['tooz', 600],
  ['typing', 180],
  ['values', 60],
  ['watch', 120],
  ['whose', 600],
]
# The type checker runs with the linters, and Patroni with the large tests.
other_suites = {'patroni': 'large', 'typing': 'lint'}
foreach name : ['frameworks', 'ride_out', 'tooz']
  other_suites += {name: ['python', 'slow']}
endforeach
foreach t : python_tests
  test('python_' + t[0], python,
    args: ['-B', '-m', 'pytest', '-q', '-p', 'no:cacheprovider', files(t[0] + '_test.py')],
    env: ['HOLDFAST_BUILD=' + meson.project_build_root()],
    depends: [holdfastd, lockctl] + python_programs + python_package,
    suite: other_suites.get(t[0], 'python'), timeout: t[1], priority: t[1])
endforeach
