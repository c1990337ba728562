folder_files = files(
  '__init__.py',
  'attempt.py',
  'cell.py',
  'election.py',
  'fence.py',
  'fence_database.py',
  'grant.py',
  'handed.py',
  'holdings.py',
  'lead.py',
  'lead_warnings.py',
  'lock.py',
  'modes.py',
  'only_one.py',
  'origin.py',
  'register.py',
  'session.py',
  'sites.py',
  'terms.py',
  'whose.py',
)
foreach file : folder_files
  python_package += fs.copyfile(file)
endforeach
install_data(folder_files, install_dir: package_dir / '_locks')
