# In the build tree the package is complete, so PYTHONPATH=<build>/bindings/python is enough.
package_files = files(
  '__init__.py',
  '_agent.py',
  '_aio_lock.py',
  '_aio_recipes.py',
  '_aio_steps.py',
  '_aio_watch.py',
  '_attempt.py',
  '_bell.py',
  '_cell.py',
  '_durations.py',
  '_election.py',
  '_errors.py',
  '_events.py',
  '_exit.py',
  '_fence.py',
  '_gevent.py',
  '_grant.py',
  '_handed.py',
  '_holdfast.pyi',
  '_keys.py',
  '_lock.py',
  '_modes.py',
  '_process.py',
  '_session.py',
  '_steps.py',
  '_tls.py',
  '_values.py',
  '_watch.py',
  'aio.py',
  'py.typed',
)
package_files += files(
  '_only_one.py',
  '_recipe_base.py',
  '_recipe_calls.py',
  '_recipe_logic.py',
  '_recipes.py',
  '_sockets.py',
  'patroni.py',
  'testing.py',
  'tooz.py',
)
python_package = []
foreach file : package_files
  python_package += fs.copyfile(file)
endforeach
install_data(package_files, install_dir: package_dir)

python_package += python.extension_module('_holdfast', extension_sources,
  dependencies: [holdfast_dep, pybind11_dep, python_dep.as_system('system'), threads_dep],
  include_directories: root_inc, implicit_include_directories: false,
  gnu_symbol_visibility: 'hidden', install: true, install_dir: package_dir,
  install_rpath: install_rpath, override_options: together + ['unity_size=32'])  # pybind11 once
