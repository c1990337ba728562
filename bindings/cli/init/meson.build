configure_file(input: 'install_text.h.in', output: 'install_text.h',
  configuration: {'INSTALL': import('fs').read('install.sh')})
lockctl_sources += files('founders.cc', 'new_folders.cc')
