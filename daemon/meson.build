# daemon -> rpc, node, store. Nobody includes it.
daemon_deps = [node_dep, store_dep, rpc_dep, cli11_dep, prometheus_dep,
  spdlog_dep, toml_dep, uv_dep, version_dep]
# A fast allocator is worth a third of a small call.
daemon_deps += allocator_dep
allocator_args = sanitized ? [] : ['-DHOLDFAST_MIMALLOC']
daemon_sources = files('serve.cc')
daemon_frame_sources = []  # what no command passes through: the start, settings, metrics
subdir('config')
subdir('driver')
subdir('gate')
subdir('http')
subdir('services')
subdir('start')
subdir('system')
subdir('watch')
daemon_args = ['-DHOLDFAST_VERSION="@0@"'.format(meson.project_version())] + allocator_args
daemon_frame_lib = static_library('holdfast_daemon_frame', daemon_frame_sources,
  dependencies: daemon_deps, cpp_args: daemon_args,
  include_directories: root_inc, implicit_include_directories: false,
  override_options: together + seldom_run)
daemon_lib = static_library('holdfast_daemon', daemon_sources,
  dependencies: daemon_deps, cpp_args: daemon_args,
  include_directories: root_inc, implicit_include_directories: false, override_options: together)
# The linker keeps the first copy of each template, so the hardly optimized library comes last.
daemon_dep = declare_dependency(link_with: [daemon_lib, daemon_frame_lib],
  dependencies: daemon_deps)
holdfastd = executable('holdfastd', 'main.cc', dependencies: [daemon_dep, bundled_dep],
  cpp_args: allocator_args, include_directories: root_inc, implicit_include_directories: false,
  install: true)
