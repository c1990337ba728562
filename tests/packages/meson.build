# The packages for Go, Node and Java. One run has all files, so each package is built once.
packages_pytest = ['-B', '-m', 'pytest', '-q', '-p', 'no:cacheprovider']
packages_tests = files('locks_test.py', 'faults_test.py', 'tls_test.py', 'outages_test.py')
sleeping_clock = shared_library('sleeping_clock', 'sleeping_clock.cc')

test('packages for Go, Node and Java', python, args: packages_pytest + packages_tests,
  env: ['HOLDFAST_BUILD=' + meson.project_build_root()], suite: 'large',
  depends: [holdfastd, lockctl, sleeping_clock] + python_package, timeout: 1800, priority: 1800)

test('linters for Go, Node and Java', python, args: packages_pytest + files('linters_test.py'),
  env: ['HOLDFAST_BUILD=' + meson.project_build_root()], suite: 'large', timeout: 900)
