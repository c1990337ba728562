if with_clients or with_python
  subdir('cpp')
endif
if with_clients
  subdir('cli')
endif
# ./dev up starts its cell when it reads this line, while Ninja goes on to the Python package.
if with_clients and with_daemon
  custom_target(output: 'announce_programs', depends: [holdfastd, lockctl],
    command: ['echo', 'holdfastd and lockctl are built'], build_always_stale: true)
endif
if with_python
  subdir('python')
endif
