lockctl_sources += files(
  'events.cc',
  'json.cc',
  'json_text.cc',
  'key_json.cc',
  'names.cc',
  'node_text.cc',
  'notes.cc',
  'output.cc',
  'stdin_text.cc',
  'text.cc',
  'unicode.cc',
)
