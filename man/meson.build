if with_daemon
  install_man('holdfastd.8', 'holdfastd.toml.5')
endif
if with_clients
  install_man('lockctl.1', 'lockctl-run.1')
endif
