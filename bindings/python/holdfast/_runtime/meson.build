folder_files = files(
  '__init__.py',
  'agent.py',
  'bell.py',
  'connection.py',
  'durations.py',
  'entering.py',
  'errors.py',
  'events.py',
  'exit.py',
  'fork_gate.py',
  'green.py',
  'key_observer.py',
  'keys.py',
  'log.py',
  'process.py',
  'sockets.py',
  'steps.py',
  'tls.py',
  'values.py',
  'watch.py',
)
foreach file : folder_files
  python_package += fs.copyfile(file)
endforeach
install_data(folder_files, install_dir: package_dir / '_runtime')
