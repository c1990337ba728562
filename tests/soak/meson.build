soak_holder = executable('holder', 'drivers/holder.cc', dependencies: [holdfast_dep, threads_dep],
  implicit_include_directories: false, override_options: unoptimized)
