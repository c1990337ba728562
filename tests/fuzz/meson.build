# One fuzz target a file. With the option `fuzz` (clang; `./dev fuzz`) they are libFuzzer's; else a
# small main runs each over its corpus, as a test.
fuzz_targets = {
  'command_bytes.cc': locks_dep,
  'config.cc': daemon_dep,
  'data_dir.cc': scripted_disk,
  'http_request.cc': daemon_dep,
  'http_stream.cc': daemon_dep,
  'lock_table.cc': locks_dep,
  'names.cc': locks_dep,
  'peer_messages.cc': node_dep,
  'peer_wire.cc': [node_dep, rpc_dep],
  'rpc_stream.cc': daemon_dep,
  'session_calls.cc': daemon_dep,
  'tls_opening.cc': rpc_dep,
}
executable('make_seeds', 'make_seeds.cc', dependencies: daemon_dep, include_directories: root_inc,
  implicit_include_directories: false, override_options: unoptimized)  # run by hand
# Their inputs are Cap'n Proto messages.
of_frames = ['command_bytes.cc', 'peer_wire.cc', 'rpc_stream.cc']
if not get_option('fuzz')
  replay_main = static_library('replay_main', 'replay_main.cc', implicit_include_directories: false)
endif
foreach source, deps : fuzz_targets
  name = fs.stem(source)
  if get_option('fuzz')
    executable('fuzz_' + name, source in of_frames ? [source, 'frame_mutator.cc'] : [source],
      dependencies: deps, link_args: '-fsanitize=fuzzer', include_directories: root_inc,
      implicit_include_directories: false)
  else
    replay = executable('fuzz_' + name, source, dependencies: deps, link_whole: replay_main,
      include_directories: root_inc, implicit_include_directories: false,
      override_options: unoptimized)
    all_tests += {'tests/fuzz' / source:
      {'run': [replay, meson.current_source_dir() / 'corpus' / name]}}
  endif
endforeach
