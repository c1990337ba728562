# lockctl: a file per verb over libholdfast.

lockctl_deps = [rpc_dep, holdfast_dep, locks_dep, store_dep, cli11_dep, threads_dep, utf8proc_dep,
  version_dep]
# The files that include CLI11 come first, so that it is compiled once.
lockctl_sources = files('completion.cc', 'globals.cc', 'help.cc', 'main.cc', 'usage.cc', 'verb.cc',
  'exit_codes.cc', 'not_acquired.cc')
subdir('backup')
subdir('console')
subdir('guard')
subdir('init')
subdir('load')
subdir('process')
subdir('run')
subdir('text')
subdir('verbs')
subdir('wait')

# Loading shared libraries takes a third of the time of a short `lockctl run`.
wants_static = get_option('static_lockctl')
linked = []
foreach names : wants_static.disabled() ? [] : [['capnp-rpc'], ['capnp'], ['kj-async'], ['kj'],
    ['uv_a', 'uv'], ['sqlite3'], ['utf8proc'], ['ssl'], ['crypto']]
  archive = cpp.find_library(names[0], static: true, required: false)
  linked += archive.found() ? archive : cpp.find_library(names[-1], static: true, required: false)
endforeach
foreach name : ['z', 'zstd', 'resolv']  # what those need on some systems
  linked += cpp.find_library(name, required: false)
endforeach
is_static = wants_static.allowed() and cpp.links('''
  #include <capnp/rpc-twoparty.h>
  #include <openssl/ssl.h>
  #include <sqlite3.h>
  #include <utf8proc.h>
  #include <uv.h>
  void serve(capnp::Capability::Client served) { capnp::TwoPartyServer server(served); }
  int main() { return SSL_new(0) || sqlite3_initialize() || utf8proc_version() || uv_default_loop(); }
  ''', args: capnp_fix, dependencies: linked, name: 'the archives of the libraries')
assert(is_static or not wants_static.enabled(), 'static_lockctl needs the libraries as archives')
lockctl_objects = []
if is_static
  # Our libraries come as objects, since as libraries they would bring the shared ones along.
  foreach own : [holdfast_lib, client_core_lib, rpc_lib, rpc_plain_lib, rpc_certificate_lib,
      rpc_wire_lib, json_lib, node_lib, paxos_lib, locks_lib, store_lib, new_cell_lib, base_lib,
      base_wire_lib, version_lib]
    lockctl_objects += own.extract_all_objects(recursive: false)
  endforeach
  linked += [fmt_dep, threads_dep, toml_dep]
  foreach each : lockctl_deps
    linked += each.partial_dependency(compile_args: true, includes: true, sources: true)
  endforeach
  lockctl_deps = linked
endif
lockctl = executable('lockctl', lockctl_sources,
  dependencies: [lockctl_deps, bundled_dep], objects: lockctl_objects,
  link_args: is_static ? socket_wrapper : [],
  include_directories: root_inc, implicit_include_directories: false,
  override_options: together + seldom_run, install: true, install_rpath: install_rpath)
