# daemon -> rpc, node, store. Nobody includes it.
daemon_deps = [node_dep, store_dep, rpc_dep, capnp_json_dep, cli11_dep, prometheus_dep,
  spdlog_dep, toml_dep, uv_dep, version_dep]
# A fast allocator is worth a third of a small call.
daemon_deps += allocator_dep
allocator_args = sanitized ? [] : ['-DHOLDFAST_MIMALLOC']
daemon_sources = files('serve.cc')
subdir('config')
subdir('driver')
subdir('gate')
subdir('http')
subdir('services')
subdir('start')
subdir('system')
subdir('watch')
daemon_lib = static_library('holdfast_daemon', daemon_sources,
  dependencies: daemon_deps,
  cpp_args: ['-DHOLDFAST_VERSION="@0@"'.format(meson.project_version())] + allocator_args,
  include_directories: root_inc, implicit_include_directories: false,
  override_options: together)
daemon_dep = declare_dependency(link_with: daemon_lib, dependencies: daemon_deps)
holdfastd = executable('holdfastd', 'main.cc', dependencies: daemon_dep, cpp_args: allocator_args,
  include_directories: root_inc, implicit_include_directories: false, install: true)
