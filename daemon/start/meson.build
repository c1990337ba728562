daemon_frame_sources += files(
  'data_home.cc',
  'empty_start.cc',
  'first_start.cc',
  'force_new_cell.cc',
  'joiner.cc',
  'require_tls.cc',
  'restored_start.cc',
  'start_history.cc',
  'store.cc',
)
