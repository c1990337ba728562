folder_files = files(
  '__init__.py',
  'callbacks.py',
  'lead.py',
  'lock.py',
  'recipes.py',
  'steps.py',
  'watch.py',
)
foreach file : folder_files
  python_package += fs.copyfile(file)
endforeach
install_data(folder_files, install_dir: package_dir / '_aio')
