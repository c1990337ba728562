# lockctl: a file per verb over libholdfast.

# bench puts load on a cell from one thread: the faster the allocator, the less it takes from the
# cell.
lockctl_deps = [allocator_dep, rpc_dep, holdfast_dep, locks_dep, store_dep,
  capnp_json_dep, cli11_dep, threads_dep, utf8proc_dep, version_dep]
# The files that include CLI11 come first, so that it is compiled once.
lockctl_sources = files('completion.cc', 'globals.cc', 'help.cc', 'main.cc', 'usage.cc', 'verb.cc',
  'exit_codes.cc')
subdir('backup')
subdir('console')
subdir('guard')
subdir('load')
subdir('process')
subdir('run')
subdir('text')
subdir('verbs')
subdir('wait')
lockctl = executable('lockctl', lockctl_sources,
  dependencies: lockctl_deps,
  include_directories: root_inc, implicit_include_directories: false,
  override_options: together, install: true, install_rpath: install_rpath)
