# In the build tree the package is complete, so PYTHONPATH=<build>/bindings/python is enough.
package_files = files(
  '__init__.py',
  '_holdfast.pyi',
  'aio.py',
  'patroni.py',
  'py.typed',
  'testing.py',
  'tooz.py',
)
python_package = []
foreach file : package_files
  python_package += fs.copyfile(file)
endforeach
install_data(package_files, install_dir: package_dir)

# Each folder uses only those before it.
subdir('_runtime')
subdir('_recipes')
subdir('_locks')
subdir('_aio')

python_package += python.extension_module('_holdfast', extension_sources,
  dependencies: [holdfast_dep, pybind11_dep.as_system('system'), python_dep.as_system('system'),
    threads_dep],
  include_directories: root_inc, implicit_include_directories: false,
  link_args: '-Wl,--version-script=' + (meson.current_source_dir() / 'exports.map'),
  link_depends: 'exports.map', gnu_symbol_visibility: 'hidden',
  install: true, install_dir: package_dir,
  install_rpath: install_rpath, override_options: together)
