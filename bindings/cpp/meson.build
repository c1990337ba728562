client_core_lib = static_library('holdfast_client_core', client_core_sources,
  dependencies: base_dep, include_directories: [root_inc, client_inc],
  implicit_include_directories: false, pic: true, gnu_symbol_visibility: 'hidden')
client_core_dep = declare_dependency(link_with: client_core_lib, dependencies: base_dep,
  include_directories: [root_inc, client_inc])

holdfast_lib = library('holdfast',
  'src/api/admin.cc',
  'src/api/agents.cc',
  'src/engine/boottime_timer.cc',
  'src/api/cell.cc',
  'src/engine/at_exit.cc',
  'src/process/descriptors.cc',
  'src/engine/engine.cc',
  'src/api/errors.cc',
  'src/fence/fence.cc',
  'src/fence/file_fence.cc',
  'src/process/fork.cc',
  'src/api/history.cc',
  'src/wire/history_infos.cc',
  'src/wire/identity.cc',
  'src/wire/infos.cc',
  'src/api/keys.cc',
  'src/wire/location.cc',
  'src/api/lock.cc',
  'src/api/observe.cc',
  'src/api/policies.cc',
  'src/process/process.cc',
  'src/api/reads.cc',
  'src/api/rules.cc',
  'src/api/session.cc',
  'src/wire/tls_files.cc',
  'src/wire/transport.cc',
  'src/wire/transport_links.cc',
  'src/api/wait.cc',
  'src/api/watch.cc',
  'src/wire/why_text.cc',
  dependencies: [client_core_dep, locks_dep, rpc_dep, threads_dep, toml_dep],
  include_directories: [root_inc, client_inc], implicit_include_directories: false,
  cpp_args: '-DHOLDFAST_VERSION="@0@"'.format(meson.project_version()),
  # What lies inside is nobody's business: a program may use another Cap'n Proto or libuv wrapper.
  # src/process/fork.cc notes every socket.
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
