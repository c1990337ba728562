# What is shipped: Debian packages, the wheel, the image. The fresh roots need HOLDFAST_LONG.
pytest = ['-B', '-m', 'pytest', '-q', '-p', 'no:cacheprovider']
other_suites = {'options': ['packaging', 'slow'], 'wheel': 'large'}
# They don't run at the top of the build tree: `meson setup` replaces Ninja's log in the directory
# where it is called, and what is being built beside them would be built again.
foreach t : [
  # name, seconds, whether others may run beside it
  ['debian', 300, true],
  ['dev', 120, true],
  ['options', 600, true],
  ['wheel', 1200, true],
  ['image', 300, true],
  ['fresh_root', 5400, false],
  ['debian13', 7200, false],
]
  test('packaging_' + t[0], python, args: pytest + files(t[0] + '_test.py'),
    env: ['HOLDFAST_BUILD=' + meson.project_build_root()], workdir: meson.current_build_dir(),
    depends: [contender, holdfastd, lockctl] + python_package,
    suite: other_suites.get(t[0], 'packaging'), timeout: t[1],
    is_parallel: t[2], priority: t[2] ? t[1] : -1)
endforeach
