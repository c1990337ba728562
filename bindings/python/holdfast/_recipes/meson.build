folder_files = files(
  '__init__.py',
  'base.py',
  'counter.py',
  'double_barrier.py',
  'gates.py',
  'host.py',
  'party.py',
  'put_back.py',
  'queue.py',
  'turn.py',
)
foreach file : folder_files
  python_package += fs.copyfile(file)
endforeach
install_data(folder_files, install_dir: package_dir / '_recipes')
