# Small programs that show the library; tests/system/python/examples_test.py runs them.
example_guarded_file = executable('guarded_file', 'guarded_file.cc', dependencies: holdfast_dep,
  build_by_default: with_tests.allowed())
example_ledger = executable('ledger', 'ledger.cc', dependencies: [holdfast_dep, sqlite_dep],
  build_by_default: with_tests.allowed())
install_data('guarded_file.cc', 'ledger.cc', install_dir: doc_dir / 'examples/cpp')
