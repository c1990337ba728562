fs = import('fs')
# Tests are hardly optimized, since it is the code under test that takes their time. The quick
# tree runs them far more often than it compiles them.
unoptimized = sanitized or is_quick ? [] : ['optimization=0']
# For unit tests. Where there are many templates, -Og compiles faster than -O0, which generates code
# for each of their small functions.
quickly = is_quick ? [] : together + ['optimization=g']

# Each folder adds its programs here, as PATH: {'run': [PROGRAM, ARGUMENTS], 'depends': [...]}.
all_tests = {}
subdir('sim')  # first, since it takes longest to build
subdir('unit')
subdir('fuzz')
subdir('bench')
subdir('harness')
subdir('system/cpp')
subdir('system/python')
subdir('faults')
subdir('ecosystem')
subdir('soak')
subdir('tidy')

# Every *_test.py is a test. ./dev test configures anew when one has come or gone.
if run_command(python, '-c', 'import pytest', check: false).returncode() != 0
  warning(python.full_path(), 'has no pytest, which most tests need. Install it, or name another',
    'Python with -Dpython_interpreter.')
endif
pytest = ['-B', '-m', 'pytest', '-q', '-p', 'no:cacheprovider']
needed_in = {'packages': [sleeping_clock, candidate], 'python': python_programs,
  'releases': python_programs, 'lockctl': host_program, 'sim': holdfast_sim, 'bench': crowd,
  'soak': soak_holder}
foreach file : run_command('sh', '-c', 'find * -name "[a-z]*_test.py" | LC_ALL=C sort',
    check: true).stdout().split()
  all_tests += {'tests' / file: {'run': [python, pytest + files(file)],
    'depends': [harness_programs, needed_in.get(fs.name(fs.parent(file)), [])]}}
endforeach

# The traces skip a player whose toolchain is missing. For this second run, ./dev installs them all.
traces = 'tests/traces/traces_test.py'
all_tests += {traces + ', all players':
  all_tests[traces] + {'env': ['TRACES_REQUIRE_ALL_PLAYERS=1']}}

# A plain ./dev test runs the suite `everyday`: the unit tests, the checks of `tidy`, the traces,
# and these basic system tests of each interface. Any other test is in the suite `rest` or `long`.
basic_system_tests = {
  'daemon': ['backup', 'daemon_config', 'daemon_founding', 'old_data', 'reads', 'relay'],
  'docs': ['tutorial'],
  'http': ['http_failover', 'http_input', 'http_sessions', 'openapi'],
  'lockctl': ['json', 'lockctl_keys', 'lockctl_run', 'lockctl_verbs'],
  'python': ['acquire', 'aio', 'cell_locks', 'election', 'examples', 'fence', 'hold_and_lose',
    'keys', 'modes', 'release', 'session'],
  'security': ['tls', 'tls_certificates'],
}
basic = []
foreach folder, stems : basic_system_tests
  foreach stem : stems
    basic += 'tests/system' / folder / stem + '_test.py'
    assert(basic[-1] in all_tests, basic[-1] + ' does not exist')
  endforeach
endforeach

# Except for these, a test is also in the suite of each folder on its path.
suite_instead = {
  'tests/ecosystem/packages/java_virtual_threads_test.py': 'long',
  'tests/ecosystem/packages/newest_runtimes_test.py': 'long',
  'tests/model/leases_test.py': 'long',
  'tests/sim/compilers_test.py': 'long',
  'tests/sim/seeds.cc, fresh ones': 'long',
  'tests/sim/seeds.cc, more': 'rest',
  'tests/soak/soak_test.py': 'long',
  'tests/tidy/lint.py': 'lint',
  'tests/tidy/lint.py, clang-tidy': 'lint',
  'tests/tidy/lint_test.py': 'lint',
  'tests/tidy/manual_typing_test.py': 'lint',
  'tests/tidy/typing_test.py': 'lint',
  'tests/traces/traces_test.py, all players': 'rest',
}
# Torture judges how soon a dead client's lease is gone. The others build with all the free memory.
alone = ['torture', 'compilers_test.py', 'conda_test.py', 'debian14_test.py', 'fresh_root_test.py',
  'portable_test.py']
slow = ['bench', 'ecosystem', 'faults', 'fuzz', 'lint', 'long', 'rest']
usual_timeout = get_option('quick') ? 240 : 1200
add_test_setup('everyday', exclude_suites: ['rest', 'long'], is_default: true)
add_test_setup('all')

foreach name, each : all_tests
  path = meson.project_source_root() / name.split(',')[0]
  folders = (fs.is_dir(path) ? name : fs.parent(name)).substring(6).split('/')
  suites = name in suite_instead ? [suite_instead[name]] : folders
  if suites[0] in ['unit', 'tidy', 'traces'] or name in basic
    suites += 'everyday'
  elif suites[0] not in ['rest', 'long']
    suites += 'rest'
  endif
  # The long tests begin first, so that none is left to run alone at the end: whole programs and
  # releases, and then pytest's files by their size.
  priority = name.endswith('_test.py') and 'releases' not in suites ? fs.size(path) : 1000000
  is_alone = fs.name(name) in alone
  timeout = suites[0] in slow ? 3600 : usual_timeout
  if 'soak' in folders
    timeout = 0  # the user chooses its duration, and each of its waits has a timeout
  endif
  # Not at the top of the build tree: `meson setup`, which some tests call, replaces Ninja's log in
  # the directory where it is called.
  test(name, each['run'][0], args: each['run'].get(1, []), depends: each.get('depends', []),
    suite: suites, workdir: meson.current_build_dir(),
    env: ['HOLDFAST_BUILD=' + meson.project_build_root(), 'LC_ALL=C.UTF-8'] + each.get('env', []),
    timeout: timeout, priority: is_alone ? -1 : priority, is_parallel: not is_alone)
endforeach
