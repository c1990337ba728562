# What an installation needs beside the programs.
if with_daemon
  systemd_unit = configure_file(input: 'holdfastd.service', output: 'holdfastd.service',
    configuration: {'bindir': get_option('prefix') / get_option('bindir')},
    install_dir: get_option('systemd_unit_dir'))
  configure_file(input: 'holdfast-backup.service', output: 'holdfast-backup.service',
    configuration: {'bindir': get_option('prefix') / get_option('bindir')},
    install_dir: get_option('systemd_unit_dir'))
  install_data('holdfast-backup.timer', install_dir: get_option('systemd_unit_dir'))
  install_data('holdfast.sysusers', rename: 'holdfast.conf', install_dir: 'lib/sysusers.d')
  install_data('holdfastd.toml', install_dir: doc_dir / 'examples')
  install_data('prometheus/holdfast.dashboard.json', 'prometheus/holdfast.rules.yml',
    install_dir: get_option('datadir') / 'holdfast/prometheus')
endif

if with_clients
  subdir('cmake')
  install_subdir('../docs', install_dir: doc_dir / 'manual', strip_directory: true)
  # lockctl's completions, where each shell looks. Debian's zsh reads site-functions only below
  # /usr/local.
  is_debian = import('fs').exists('/etc/debian_version')
  zsh_dir = is_debian and get_option('prefix') == '/usr' ? 'vendor-completions' : 'site-functions'
  install_data('completions/lockctl.bash',
    install_dir: get_option('datadir') / 'bash-completion/completions')
  install_data('completions/lockctl.zsh', rename: '_lockctl',
    install_dir: get_option('datadir') / 'zsh' / zsh_dir)
  install_data('completions/lockctl.fish',
    install_dir: get_option('datadir') / 'fish/vendor_completions.d')
endif
