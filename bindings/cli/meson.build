# lockctl: a file per verb over libholdfast.
output_capnp = custom_target('output_capnp',
  input: 'output.capnp',
  output: ['output.capnp.c++', 'output.capnp.h'],
  command: [capnp_tool, 'compile', '-I/usr/include', '--src-prefix=@CURRENT_SOURCE_DIR@',
    '-oc++:@OUTDIR@', '@INPUT@'])
# Generated code is not ours to warn about.
output_lib = static_library('lockctl_output', output_capnp,
  dependencies: capnp_dep, include_directories: root_inc, implicit_include_directories: false,
  override_options: ['warning_level=0', 'werror=false'], cpp_args: ['-w'])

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
lockctl = executable('lockctl', lockctl_sources, output_capnp[1],
  link_with: output_lib,
  dependencies: lockctl_deps,
  include_directories: root_inc, implicit_include_directories: false,
  override_options: together, install: true, install_rpath: install_rpath)
