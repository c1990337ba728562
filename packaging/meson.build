# What an installation needs beside the programs: the unit, its user, a configuration to copy.
systemd_unit = configure_file(input: 'holdfastd.service', output: 'holdfastd.service',
  configuration: {'bindir': get_option('prefix') / get_option('bindir')},
  install_dir: 'lib/systemd/system')
install_data('holdfast.sysusers', rename: 'holdfast.conf', install_dir: 'lib/sysusers.d')
install_data('holdfastd.toml', install_dir: get_option('datadir') / 'doc/holdfast/examples')

# lockctl's completions, where each shell looks. Debian's zsh reads site-functions only below
# /usr/local.
zsh_dir = get_option('prefix') == '/usr' ? 'zsh/vendor-completions' : 'zsh/site-functions'
install_data('completions/lockctl.bash',
  install_dir: get_option('datadir') / 'bash-completion/completions')
install_data('completions/lockctl.zsh', rename: '_lockctl',
  install_dir: get_option('datadir') / zsh_dir)
install_data('completions/lockctl.fish',
  install_dir: get_option('datadir') / 'fish/vendor_completions.d')
