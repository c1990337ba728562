# The JSON of lockctl and of the HTTP API.
json_deps = [locks_dep, capnp_dep, utf8proc_dep]
json_lib = static_library('holdfast_json', to_json_sources, 'reader.cc', 'txn.cc', 'writer.cc',
  dependencies: json_deps, include_directories: root_inc,
  implicit_include_directories: false, override_options: together)
json_dep = declare_dependency(link_with: json_lib, dependencies: json_deps,
  include_directories: root_inc)
