library_sources += files(
  'at_exit.cc',
  'engine.cc',
)
if capnp_major == '1'
  library_sources += files('capnp1_exit.cc')
endif
