daemon_frame_sources += files(
  'health.cc',
  'http_server.cc',
  'metric_page.cc',
  'metrics.cc',
  'process_metrics.cc',
  'readiness.cc',
  'sd_notify.cc',
)
