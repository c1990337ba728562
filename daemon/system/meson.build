daemon_frame_sources += files(
  'bus_error.cc',
  'listeners.cc',
  'log.cc',
  'log_writer.cc',
  'random.cc',
  'signals.cc',
  'sockets.cc',
)
