daemon_sources += files(
  'backup_readers.cc',
  'cell_time.cc',
  'damage_watch.cc',
  'disk_health.cc',
  'disk_watch.cc',
  'driver.cc',
  'node_news.cc',
  'peer_versions.cc',
  'peers.cc',
  'record_questions.cc',
)
