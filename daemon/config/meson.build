daemon_frame_sources += files(
  'config.cc',
  'own_address.cc',
  'settings.cc',
  'settings_file.cc',
)
