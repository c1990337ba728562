lockctl_sources += files('console_relay.cc')
