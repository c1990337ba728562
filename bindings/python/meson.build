# The Python package: a private extension module over the C++ library, and Python around it.
python_module = import('python').find_installation(python.full_path())
pybind11_dep = dependency('pybind11')
fs = import('fs')

extension_sources = files(
  'src/errors.cc',
  'src/events.cc',
  'src/fence.cc',
  'src/guarded.cc',
  'src/history.cc',
  'src/keys.cc',
  'src/module.cc',
  'src/pending.cc',
  'src/process.cc',
  'src/request.cc',
  'src/values.cc',
  'src/wait.cc',
)
subdir('holdfast')
subdir('holdfast.dist-info')
python_package += fs.copyfile('pytest_holdfast.py')
install_data('pytest_holdfast.py', install_dir: fs.parent(package_dir))
alias_target('python_package', python_package)
install_data('examples/upload.py', 'examples/upload_server.py',
  'examples/celery_beat.py', 'examples/django_site.py', 'examples/gunicorn_app.py',
  install_dir: get_option('datadir') / 'doc/holdfast/examples/python')
