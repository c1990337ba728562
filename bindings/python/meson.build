# The Python package: a private extension module over the C++ library, and Python around it.
fs = import('fs')

# Meson's idea of where packages go is right only below Python's own prefix: Debian's Python looks
# in /usr/lib/python3, but in /usr/local/lib/python3.11. So Python is asked.
site_dir = python.get_install_dir(pure: false)
package_dir = python.get_install_dir(pure: false, subdir: 'holdfast')
if get_option('python.platlibdir') == '' and get_option('python.install_env') == 'prefix'
  lib = get_option('prefix') / 'lib'
  searched = run_command(python, '-c',
    'import site; print(*site.getsitepackages(), site.getusersitepackages(), sep="\\n")',
    check: true).stdout().strip().split('\n')
  site_dir = lib / 'python' + python.language_version() / fs.name(site_dir.strip('/'))
  foreach directory : searched
    if directory.startswith(lib)
      site_dir = directory
      break
    endif
  endforeach
  package_dir = site_dir / 'holdfast'
endif

extension_sources = files(
  'src/arguments.cc',
  'src/cleanup.cc',
  'src/errors.cc',
  'src/events.cc',
  'src/fence.cc',
  'src/guarded.cc',
  'src/history.cc',
  'src/keys.cc',
  'src/log.cc',
  'src/methods.cc',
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
install_data('pytest_holdfast.py', install_dir: site_dir)
alias_target('python_package', python_package)
install_data('examples/upload.py', 'examples/upload_server.py', 'examples/fastapi_app.py',
  'examples/celery_beat.py', 'examples/django_site.py', 'examples/gunicorn_app.py',
  install_dir: doc_dir / 'examples/python')
