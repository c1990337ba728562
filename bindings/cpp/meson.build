client_core_lib = static_library('holdfast_client_core', client_core_sources,
  dependencies: base_dep, include_directories: [root_inc, client_inc],
  implicit_include_directories: false, pic: true, gnu_symbol_visibility: 'hidden')
client_core_dep = declare_dependency(link_with: client_core_lib, dependencies: base_dep,
  include_directories: [root_inc, client_inc])

holdfast_lib = library('holdfast',
  'src/admin.cc',
  'src/agents.cc',
  'src/boottime_timer.cc',
  'src/cell.cc',
  'src/at_exit.cc',
  'src/descriptors.cc',
  'src/engine.cc',
  'src/errors.cc',
  'src/fence.cc',
  'src/file_fence.cc',
  'src/fork.cc',
  'src/history.cc',
  'src/history_infos.cc',
  'src/identity.cc',
  'src/infos.cc',
  'src/keys.cc',
  'src/location.cc',
  'src/lock.cc',
  'src/observe.cc',
  'src/policies.cc',
  'src/process.cc',
  'src/reads.cc',
  'src/rules.cc',
  'src/session.cc',
  'src/tls_files.cc',
  'src/transport.cc',
  'src/transport_links.cc',
  'src/wait.cc',
  'src/watch.cc',
  'src/why_text.cc',
  dependencies: [client_core_dep, locks_dep, rpc_dep, threads_dep, toml_dep],
  include_directories: [root_inc, client_inc], implicit_include_directories: false,
  cpp_args: '-DHOLDFAST_VERSION="@0@"'.format(meson.project_version()),
  # What lies inside is nobody's business: a program may use another Cap'n Proto or libuv wrapper.
  # src/fork.cc notes every socket.
  gnu_symbol_visibility: 'hidden', link_args: ['-Wl,--exclude-libs,ALL', '-Wl,--wrap=socket'],
  # The first number grows whenever programs built before couldn't use it. docs/clients.md tells how
  # to avoid that.
  version: '1.0.0', install: true,
  override_options: together)
holdfast_dep = declare_dependency(link_with: holdfast_lib, include_directories: client_inc)
install_headers('include/holdfast/access.h', 'include/holdfast/fence.h',
  'include/holdfast/holdfast.h',
  'include/holdfast/keys.h', 'include/holdfast/spare.h', 'include/holdfast/sqlite_fence.h',
  'include/holdfast/tls.h', subdir: 'holdfast')
import('pkgconfig').generate(holdfast_lib, name: 'holdfast', filebase: 'holdfast',
  description: 'Client of the Holdfast lock manager: fenced, TTL-bound locks',
  extra_cflags: '-std=c++20')
subdir('examples')
