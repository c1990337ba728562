sanitizer_hooks = ['-include', meson.current_source_dir() / 'src/process/sanitizer.h']
client_core_lib = static_library('holdfast_client_core', core_sources, cpp_args: sanitizer_hooks,
  dependencies: [locks_dep, rpc_plain_dep], include_directories: [root_inc, client_inc],
  implicit_include_directories: false, pic: true, gnu_symbol_visibility: 'hidden',
  override_options: together)
client_core_dep = declare_dependency(link_with: client_core_lib,
  dependencies: [locks_dep, rpc_plain_dep], include_directories: [root_inc, client_inc])

socket_wrapper = ['-Wl,--wrap=socket']  # src/process/fork.cc notes every socket
holdfast_lib = library('holdfast', library_sources,
  dependencies: [client_core_dep, locks_dep, rpc_dep, threads_dep, toml_dep, bundled_dep],
  include_directories: [root_inc, client_inc], implicit_include_directories: false,
  cpp_args: ['-DHOLDFAST_VERSION="@0@"'.format(meson.project_version()), sanitizer_hooks],
  # What lies inside is nobody's business: a program may use another Cap'n Proto or libuv wrapper.
  gnu_symbol_visibility: 'hidden', link_args: ['-Wl,--exclude-libs,ALL', socket_wrapper,
    '-Wl,-z,nodelete'],  # its threads and its exit handler outlast a dlclose()
  # The first number grows whenever programs built before couldn't use it.
  # docs/internals/library.md tells how to avoid that.
  version: '1.0.0', install: true,
  override_options: together)
holdfast_dep = declare_dependency(link_with: holdfast_lib, include_directories: client_inc)
install_headers(results_headers, 'include/holdfast/fence.h', 'include/holdfast/holdfast.h',
  'include/holdfast/sqlite_fence.h', 'include/holdfast/tls.h', subdir: 'holdfast')
import('pkgconfig').generate(holdfast_lib, name: 'holdfast', filebase: 'holdfast',
  description: 'Client of the Holdfast lock manager: fenced, TTL-bound locks')
has_space = meson.current_source_dir().contains(' ')
configure_file(input: 'holdfast.pc.in', output: 'holdfast.pc', configuration: {
  'version': meson.project_version(),
  'headers': has_space ? '' : '-I' + meson.current_source_dir() / 'include',
  'libraries': has_space ? '' : '-L' + meson.current_build_dir()})
subdir('examples')
