# The programs and preloaded libraries that tests with real processes use.
contender = executable('contender', 'contender.cc', 'guarded_client.cc', 'history_file.cc',
  dependencies: [holdfast_dep, cli11_dep, threads_dep], include_directories: root_inc,
  implicit_include_directories: false, override_options: unoptimized)

older_holdfastd = executable('older_holdfastd', 'older_holdfastd.cc', dependencies: daemon_dep,
  include_directories: root_inc, implicit_include_directories: false,
  override_options: unoptimized)

relay_client = executable('relay_client', 'relay_client.cc', dependencies: rpc_dep,
  include_directories: root_inc, implicit_include_directories: false,
  override_options: unoptimized)

skewed_clock = shared_library('skewed_clock', 'skewed_clock.cc')
slow_disk = shared_library('slow_disk', 'slow_disk.cc')

harness_programs = [contender, fill_leases, holdfastd, lockctl, older_holdfastd, relay_client,
  skewed_clock, slow_disk]
# Python can't load a sanitized module.
if not sanitized
  harness_programs += python_package
endif
