# Part of ./dev: the demonstration cell, and the variables by which a shell finds it.
# shellcheck shell=bash disable=SC2154  # ./dev sets the variables that its parts share

cell="$root/build/cell"    # data, logs, pid files
ports=([1]=7421 [2]=7422 [3]=7423)
http_ports=([1]=7431 [2]=7432 [3]=7433)
endpoints=127.0.0.1:7421,127.0.0.1:7422,127.0.0.1:7423
founders=1=127.0.0.1:7421,2=127.0.0.1:7422,3=127.0.0.1:7423

lockctl() { "$release/bindings/cli/lockctl" --endpoints "$endpoints" "$@"; }

# Prints the data directory on the command line of process PID.
data_dir_of() {
  { tr '\0' '\n' <"/proc/$1/cmdline"; } 2>/dev/null |
    awk 'previous == "--data-dir" { print } { previous = $0 }'
}

# Prints the pid of daemon ID if it runs. A pid file may be stale and its number another process's
# by now: the data directory tells. The clone may have been reached by another path at the start.
pid_of() {
  local pid dir
  pid="$(cat "$cell/$1.pid" 2>/dev/null)" && dir="$(data_dir_of "$pid")" || return 1
  [[ $dir == "$cell/$1" || $dir == /* && $dir -ef $cell/$1 ]] || return 1
  echo "$pid"
}

count_running() {
  local id count=0
  for id in "${!ports[@]}"; do
    if pid_of "$id" >/dev/null; then count=$((count + 1)); fi
  done
  echo "$count"
}

# is_taken PORT: whether a socket listens there, on 127.0.0.1 or on all addresses. The kernel's
# tables need no tool. They have addresses in hexadecimal, and the state 0A for listening.
is_taken() {
  grep -qsE "^ *[0-9]+: (0+|(0+FFFF0000)?0100007F):$(printf %04X "$1") [0:]+ 0A " /proc/net/tcp{,6}
}

# Fails if the port is taken, and names the process if ss can tell.
check_port() {
  local port=$1 listener dir
  is_taken "$port" || return 0
  listener="$(ss -H -ltnp "sport = :$port" 2>/dev/null |
    grep -E " (127\.0\.0\.1|0\.0\.0\.0|\*|\[::.*\]):$port ")" || true
  [[ $listener =~ users:\(\(\"([^\"]*)\",pid=([0-9]+) ]] ||
    die "port $port is taken by another process; end it, then try again.
If it is the cell of another clone, run ./dev down there."
  local holder="pid ${BASH_REMATCH[2]} (${BASH_REMATCH[1]})"
  dir="$(data_dir_of "${BASH_REMATCH[2]}")" || true
  [[ $dir == */build/cell/[1-3] && $dir != "$cell"/* ]] ||
    die "port $port is taken by $holder; end it, then try again"
  die "port $port is taken by $holder, the cell of another clone;
run ./dev down in ${dir%/build/cell/*}, then try again"
}

start_daemon() {
  local id=$1
  mkdir -p "$cell/$id"
  # Its own session and no inherited input: it outlives this shell.
  setsid "$release/daemon/holdfastd" --id "$id" --listen "127.0.0.1:${ports[$id]}" \
    --cluster "$founders" --data-dir "$cell/$id" --http "127.0.0.1:${http_ports[$id]}" \
    </dev/null >>"$cell/$id.log" 2>&1 &
  echo $! >"$cell/$id.pid"
}

show_log() {
  printf -- '--- the end of %s\n' "build/cell/$1.log" >&2
  tail -n 20 "$cell/$1.log" >&2
}

# If a daemon has exited, shows its log, stops the others and fails.
check_daemons() {
  local id
  for id in "${!ports[@]}"; do
    kill -0 "$(cat "$cell/$id.pid")" 2>/dev/null ||
      { show_log "$id"; stop_cell; die "daemon $id has ended"; }
  done
}

await_leader() {
  local deadline=$((SECONDS + 30))
  until lockctl --timeout 1s -o json status 2>/dev/null | grep -q '"leader" *: *"\?[1-9]'; do
    check_daemons
    [[ $SECONDS -lt $deadline ]] || { show_log 1; die "no leader within 30 s"; }
    sleep 0.1
  done
  check_daemons    # the leader may be another clone's, which took the ports after check_port
}

stop_cell() {
  local id pid deadline stopped=0
  for id in "${!ports[@]}"; do
    if pid="$(pid_of "$id")"; then kill -TERM "$pid" 2>/dev/null || true; fi
  done
  for id in "${!ports[@]}"; do
    deadline=$((SECONDS + 10))
    if pid_of "$id" >/dev/null; then stopped=$((stopped + 1)); fi
    while pid="$(pid_of "$id")"; do
      if [[ $SECONDS -ge $deadline ]]; then
        say "daemon $id (pid $pid) did not end within 10 s of SIGTERM: killing it"
        kill -KILL "$pid" 2>/dev/null || true
        deadline=$((SECONDS + 10))
      fi
      sleep 0.05
    done
    rm -f "$cell/$id.pid"
  done
}

take_first_lock() {
  local id stamp
  mkdir -p "$cell"
  stamp="$(sha256sum <"$release/daemon/holdfastd")"
  if [[ $(count_running) -eq ${#ports[@]} && $(cat "$cell/stamp" 2>/dev/null) == "$stamp" ]]; then
    say "the cell runs already, from this build"
  else
    for id in "${!ports[@]}"; do
      ! pid_of "$id" >/dev/null || continue    # it holds its ports itself
      check_port "${ports[$id]}"
      check_port "${http_ports[$id]}"
    done
    if [[ $(count_running) -gt 0 ]]; then
      say "stopping what runs of it, to start it from this build"
      stop_cell
    fi
    say "starting three daemons, data in build/cell"
    for id in "${!ports[@]}"; do start_daemon "$id"; done
    echo "$stamp" >"$cell/stamp"
    say "waiting for a leader"
    await_leader
  fi
  say "running a command under a lock: lockctl run demo/hello -- ..."
  # shellcheck disable=SC2016  # the command under the lock expands it
  lockctl run demo/hello -- sh -c 'echo "hello: I hold $HOLDFAST_LOCK with token $HOLDFAST_TOKEN"'
}

# One Ninja builds everything, so the Python package gets the first CPU that the programs no longer
# need. With more jobs than CPUs, it would start earlier, and delay the first lock.
build_and_take_first_lock() {
  local jobs built='holdfastd and lockctl are built'    # see bindings/meson.build
  jobs="$(count_jobs --per-cpu 1)"
  say "building ${release#"$root"/}, $jobs at a time"
  {
    ninja -C "$release" -j "$jobs" bindings/announce_programs python_package
    echo "$built, and so is the Python package"
  } | {
    progress "$ninja_step" "^$built"
    take_first_lock </dev/null
    say "the cell serves, and lockctl works in another shell; the Python package is built last"
    progress "$ninja_step"
  }
}

cmd_up() {
  [[ $# -eq 0 ]] || { usage >&2; exit 2; }
  configure_release run
  estimate up
  build_and_take_first_lock
  cat <<TEXT

A cell of three daemons serves on $endpoints (logs: build/cell/*.log).
The console is at http://127.0.0.1:${ports[1]}/
Their metrics are at http://127.0.0.1:${http_ports[1]}/metrics, and on ports \
${http_ports[2]} and ${http_ports[3]}.
Go on with

  eval "\$(./dev env)"                        # lockctl and the Python package on the paths
  lockctl status
  lockctl run billing/ledger -- sleep 60 &   # hold a lock ...
  lockctl show billing/ledger                # ... and look at it
  lockctl run -n billing/ledger -- true      # taken: exits 1
  $python -c 'import holdfast; print(holdfast.connect().lock("demo").acquire())'

and stop it with ./dev down
TEXT
}

cmd_down() {
  local running
  running="$(count_running)"
  stop_cell
  if [[ $running -eq 0 ]]; then echo "no daemon of this tree runs"; else
    echo "stopped $running daemons; their data stays in build/cell"
  fi
}

# Prints "export NAME=DIR:...:$NAME"; a path that was unset stays free of empty parts.
export_path() {
  local name=$1 dirs
  shift
  dirs="$(IFS=:; printf '%q' "$*")"
  echo "export $name=$dirs\${$name:+:\$$name}"
}

link_manual() {
  local page
  for page in "$root"/man/*.[1-8]; do
    mkdir -p "$root/build/man/man${page##*.}"
    ln -sf "$page" "$root/build/man/man${page##*.}/"
  done
}

cmd_env() {
  link_manual
  export_path PATH "$release/bindings/cli" "$release/daemon"
  ! uses_conda || export_path PATH "$(wrap_conda_tools)"
  export_path PYTHONPATH "$release/bindings/python"
  export_path PKG_CONFIG_PATH "$release/bindings/cpp"
  export_path CMAKE_PREFIX_PATH "$release/packaging/cmake"
  if [[ $root == *' '* ]]; then    # see bindings/cpp/holdfast.pc.in
    export_path CPLUS_INCLUDE_PATH "$root/bindings/cpp/include"
    export_path LIBRARY_PATH "$release/bindings/cpp"
  fi
  export_path LD_LIBRARY_PATH "$release/bindings/cpp"
  # A trailing colon keeps man's own search path.
  printf 'export MANPATH=%q:\n' "$root/build/man"
  echo "export HOLDFAST_ENDPOINTS=$endpoints"
}
