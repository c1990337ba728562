# Style, linters, manual pages, and what no test uses.
all_tests += {
  'tests/tidy/tidy.py': {'run': [python, ['-B', files('tidy.py'), meson.project_source_root()]]},
  'tests/tidy/lint.py': {'run': [python, ['-B', files('lint.py')]]},
  'tests/tidy/lint.py, clang-tidy': {
    'run': [python, ['-B', files('lint.py'), '--clang-tidy', meson.project_build_root()]],
    'depends': [holdfastd, lockctl]},  # for the generated headers
  'tests/tidy/manual_pages.sh': {'run': [find_program('manual_pages.sh'),
    files('../../man/lockctl.1', '../../man/lockctl-run.1', '../../man/holdfastd.8',
      '../../man/holdfastd.toml.5')]},
  'tests/tidy/untested.py': {
    'run': [python, ['-B', files('untested.py'), meson.project_build_root()]],
    'depends': [contender, daemon_tests, example_guarded_file, example_ledger, holdfastd,
      library_tests, lockctl, python_package]},
}
