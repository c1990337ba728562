# The wire: generated once, so that nobody else compiles it.
capnp_compile = [capnp_tool, 'compile', capnp_imports, '-I' + meson.project_source_root(),
  '--src-prefix=@CURRENT_SOURCE_DIR@', '-oc++:@OUTDIR@', '@INPUT@']
peer_capnp = custom_target('peer_capnp', input: 'peer.capnp',
  output: ['peer.capnp.c++', 'peer.capnp.h'], command: capnp_compile,
  depend_files: '../lockcore/base/command.capnp')
holdfast_capnp = custom_target('holdfast_capnp', input: 'holdfast.capnp',
  output: ['holdfast.capnp.c++', 'holdfast.capnp.h'], command: capnp_compile,
  depend_files: ['peer.capnp', '../lockcore/base/command.capnp'])
# For clients in other languages. The schemas import each other by their paths in this tree.
if with_clients
  schema_dir = get_option('includedir') / 'holdfast/schemas'
  install_data('holdfast.capnp', 'peer.capnp', install_dir: schema_dir / 'rpc')
  install_data('../lockcore/base/command.capnp', install_dir: schema_dir / 'lockcore/base')
endif
# Generated code is not ours to warn about.
rpc_wire_lib = static_library('holdfast_rpc_wire', peer_capnp, holdfast_capnp, command_capnp[1],
  dependencies: capnp_rpc_dep, include_directories: root_inc, implicit_include_directories: false,
  pic: true, override_options: ['warning_level=0', 'werror=false'], cpp_args: ['-w'])
# GCC 12 sees uninitialised values in KJ's promises of structs; it is mistaken.
rpc_wire_dep = declare_dependency(link_with: rpc_wire_lib,
  sources: [peer_capnp[1], holdfast_capnp[1]], dependencies: [base_dep, capnp_rpc_dep],
  compile_args: cpp.get_supported_arguments('-Wno-maybe-uninitialized'),
  include_directories: root_inc)

# Addresses, what people type, the clock, the text of `why` and the merge of statuses, for programs
# that need no more.
rpc_plain_lib = static_library('holdfast_rpc_plain', 'address.cc', 'loop/boottime.cc', 'typed_text.cc',
  'results/why_text.cc', cell_status_sources, dependencies: base_dep,
  include_directories: root_inc, implicit_include_directories: false, pic: true,
  override_options: together)
rpc_plain_dep = declare_dependency(link_with: rpc_plain_lib, dependencies: fmt_dep,
  include_directories: root_inc)

# Certificates by themselves, which lockctl makes and shows.
rpc_certificate_lib = static_library('holdfast_rpc_certificate', 'tls/certificate.cc',
  'tls/certificate_issue.cc',
  dependencies: [fmt_dep, openssl_dep],
  include_directories: root_inc, implicit_include_directories: false, pic: true,
  override_options: together + seldom_run)
rpc_certificate_dep = declare_dependency(link_with: rpc_certificate_lib,
  dependencies: [fmt_dep, openssl_dep], include_directories: root_inc)

# KJ on libuv, connections, peer links, conversions.
rpc_lib = static_library('holdfast_rpc',
  'net/buffered_stream.cc',
  'loop/byte_queue.cc',
  'net/connection.cc',
  'wire/convert.cc',
  'tls/credentials.cc',
  'net/dial.cc',
  'wire/event_convert.cc',
  'loop/fd_watcher.cc',
  'net/listener.cc',
  'net/message_network.cc',
  'tls/openssl_use.cc',
  'peer/peer_channel.cc',
  'peer/peer_convert.cc',
  'peer/peer_link.cc',
  'peer/peer_server.cc',
  'wire/proof_convert.cc',
  'loop/resolver.cc',
  'peer/send_window.cc',
  'net/socket.cc',
  'net/tls_handshake.cc',
  'tls/tls_session.cc',
  'loop/uv_event_port.cc',
  dependencies: [locks_dep, rpc_plain_dep, rpc_certificate_dep, rpc_wire_dep, kj_async_dep, uv_dep,
    cpp.find_library('resolv', required: false)],  # before glibc 2.34, res_search() is there
  include_directories: root_inc, implicit_include_directories: false, pic: true,
  override_options: together)
rpc_dep = declare_dependency(link_with: rpc_lib,
  dependencies: [locks_dep, rpc_plain_dep, rpc_certificate_dep, rpc_wire_dep, kj_async_dep, uv_dep])
