project('holdfast', 'cpp',
  version: '0.1.0',
  license: 'Apache-2.0',
  meson_version: '>=1.0.0',
  default_options: ['cpp_std=c++20', 'warning_level=2', 'buildtype=debugoptimized', 'b_ndebug=false'])

cpp = meson.get_compiler('cpp')
# A type that only one source file knows may use that file's anonymous namespace, also where several
# are compiled as one. And nobody replaces our functions at run time.
add_project_arguments(cpp.get_supported_arguments(
  '-Wshadow', '-Wconversion', '-Wno-sign-conversion', '-Wno-missing-field-initializers',
  '-Wno-subobject-linkage', '-fno-omit-frame-pointer', '-fno-semantic-interposition'),
  language: 'cpp')
# Several files compiled as one: what they include takes longer than what they say.
# A build without optimization is for quick turns, and compiles only the file that changed.
together = get_option('optimization') == '0' ? [] : ['unity=on', 'unity_size=8']

threads_dep = dependency('threads')
capnp_dep = dependency('capnp')
sqlite_dep = dependency('sqlite3')
# Debian's doctest and mimalloc have no pkg-config file, only CMake's.
cpp.check_header('doctest/doctest.h', required: true)
doctest_dep = declare_dependency()
capnp_rpc_dep = dependency('capnp-rpc')
kj_async_dep = dependency('kj-async')
capnp_json_dep = dependency('capnp-json')
fmt_dep = cpp.find_library('fmt', has_headers: 'fmt/format.h')
openssl_dep = dependency('openssl')
uv_dep = dependency('libuv')
toml_dep = dependency('tomlplusplus')
spdlog_dep = dependency('spdlog')
microhttpd_dep = dependency('libmicrohttpd')
prometheus_dep = dependency('prometheus-cpp-core')
cli11_dep = dependency('CLI11')
utf8proc_dep = cpp.find_library('utf8proc', has_headers: 'utf8proc.h')
capnp_tool = find_program('capnp')
python = find_program('/usr/bin/python3')
# Where installed programs look for libholdfast, besides the system's places.
install_rpath = ''
root_inc = include_directories('.')

# Of these trees ./dev builds only what their tests need. A sanitizer brings its own allocator.
sanitized = get_option('b_sanitize') != 'none'
allocator_dep = sanitized ? [] : cpp.find_library('mimalloc')

subdir('lockcore')
subdir('bindings/cpp/src')
subdir('rpc')
subdir('daemon')
subdir('bindings')
subdir('man')
subdir('packaging')
subdir('tests')
