daemon_sources += files(
  'first_start.cc',
  'force_new_cell.cc',
  'joiner.cc',
  'require_tls.cc',
  'store.cc',
)
