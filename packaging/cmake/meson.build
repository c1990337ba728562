# The CMake package: once for an installation, and once for `./dev env`.
cmake_dir = get_option('libdir') / 'cmake/holdfast'
# The file itself and its soname: CMake's install(IMPORTED_RUNTIME_ARTIFACTS) copies links as links.
library_file = import('fs').name(holdfast_lib.full_path())
soname = 'libholdfast.so.' + library_file.split('.')[2]
configure_file(input: 'holdfast-config-version.cmake.in', output: '@BASENAME@',
  configuration: {'version': meson.project_version()}, install_dir: cmake_dir)
installed_config = configure_file(input: 'holdfast-config.cmake.in', output: 'installed.cmake',
  configuration: {
    'here': get_option('prefix') / cmake_dir,
    'headers': get_option('prefix') / get_option('includedir'),
    'libdir': get_option('prefix') / get_option('libdir'),
    'library': library_file,
    'soname': soname})
install_data(installed_config, rename: 'holdfast-config.cmake', install_dir: cmake_dir)
configure_file(input: 'holdfast-config.cmake.in', output: '@BASENAME@', configuration: {
  'here': meson.current_build_dir(),
  'headers': meson.project_source_root() / 'bindings/cpp/include',
  'libdir': import('fs').parent(holdfast_lib.full_path()),
  'library': library_file,
  'soname': soname})
