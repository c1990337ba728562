lockctl_deps += json_dep
lockctl_sources += files(
  'events.cc',
  'json.cc',
  'names.cc',
  'node_text.cc',
  'output.cc',
  'queued_stderr.cc',
  'stdin_text.cc',
  'text.cc',
  'unicode.cc',
)
