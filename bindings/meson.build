if with_clients or with_python
  subdir('cpp')
endif
if with_clients
  subdir('cli')
endif
if with_python
  subdir('python')
endif
