# Style, linters, manual pages, the unit file, and what no test uses.
test('style', python, args: [files('tidy.py'), meson.project_source_root()], suite: 'tidy')
test('checkers', python,
  args: ['-B', '-m', 'pytest', '-q', '-p', 'no:cacheprovider', files(
    'citations_test.py',
    'cpp_functions_test.py',
    'named_test.py',
    'replicated_limits_test.py',
    'tally_test.py',
    'untested_test.py',
  )],
  env: ['HOLDFAST_BUILD=' + meson.project_build_root()], suite: 'tidy')
test('linters', python, args: ['-B', files('lint.py')], suite: 'lint', timeout: 300)
test('the checker of linters', python,
  args: ['-B', '-m', 'pytest', '-q', '-p', 'no:cacheprovider', files('lint_test.py')],
  env: ['HOLDFAST_BUILD=' + meson.project_build_root()], suite: 'lint')
# It needs the generated headers. Many changed files take it minutes, and it lets other tests go
# ahead: so it begins first.
test('clang-tidy', python,
  args: ['-B', files('lint.py'), '--clang-tidy', meson.project_build_root()],
  depends: [holdfastd, lockctl], suite: 'lint', timeout: 3600, priority: 1)
test('manual pages', find_program('manual_pages.sh'),
  args: files('../../man/lockctl.1', '../../man/lockctl-run.1', '../../man/holdfastd.8',
    '../../man/holdfastd.toml.5'),
  suite: 'tidy')
test('unit file', find_program('unit_file.sh'), args: [systemd_unit, holdfastd], suite: 'tidy')
test('nothing new is untested', python, args: ['-B', files('untested.py'), meson.project_build_root()],
  depends: [contender, daemon_tests, example_guarded_file, example_ledger, holdfastd, library_tests,
    lockctl] + python_package,
  suite: 'tidy')
# README's commands and the manual pages, against the real programs.
foreach t : ['readme_test.py', 'manual_test.py']
  test(t, python, args: ['-B', '-m', 'pytest', '-q', '-p', 'no:cacheprovider', files(t)],
    env: ['HOLDFAST_BUILD=' + meson.project_build_root()], depends: [holdfastd, lockctl],
    suite: 'cluster', timeout: 120)
endforeach
