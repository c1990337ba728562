library_sources += results_sources + files(
  'endpoints.cc',
  'history_infos.cc',
  'identity.cc',
  'infos.cc',
  'location.cc',
  'tls_files.cc',
  'transport.cc',
  'transport_links.cc',
)
