command_capnp = custom_target('command_capnp',
  input: 'command.capnp',
  output: ['command.capnp.c++', 'command.capnp.h'],
  command: [capnp_tool, 'compile', capnp_imports, '--src-prefix=@CURRENT_SOURCE_DIR@',
    '-oc++:@OUTDIR@', '@INPUT@'])
# Generated code is not ours to warn about.
base_wire_lib = static_library('holdfast_base_wire', command_capnp,
  dependencies: capnp_dep, include_directories: root_inc, implicit_include_directories: false, pic: true,
  override_options: ['warning_level=0', 'werror=false'], cpp_args: ['-w'])
base_lib = static_library('holdfast_base',
  'assert.cc',
  'checksum.cc',
  'error.cc',
  'log_row.cc',
  'nearest.cc',
  'snapshot.cc',
  'state_rows.cc',
  # With -Og, gcc refuses the inlining that xxHash 0.8.2 and later insist on.
  cpp_args: get_option('optimization') == 'g' ? ['-DXXH_NO_INLINE_HINTS=1'] : [],
  include_directories: root_inc, implicit_include_directories: false, pic: true,
  override_options: together)
base_dep = declare_dependency(link_with: [base_lib, base_wire_lib],
  sources: command_capnp[1], dependencies: [capnp_dep, fmt_dep], include_directories: root_inc)

# By itself, so that a new commit compiles one small file and links only the programs anew.
version_lib = static_library('holdfast_version',
  vcs_tag(input: 'version.cc.in', output: 'version.cc', fallback: '',
    command: [files('../../packaging/commit.sh')]),
  cpp_args: '-DHOLDFAST_VERSION="@0@"'.format(meson.project_version()),
  include_directories: root_inc, implicit_include_directories: false)
version_dep = declare_dependency(link_with: version_lib)
