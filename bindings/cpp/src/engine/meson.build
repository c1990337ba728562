library_sources += files(
  'at_exit.cc',
  'client_log.cc',
  'engine.cc',
  'log_queue.cc',
)
if capnp_major == '1'
  library_sources += files('capnp1_exit.cc')
endif
