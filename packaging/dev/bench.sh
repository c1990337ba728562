# Part of ./dev: prepares the benchmarks, which tests/bench/run runs.
# shellcheck shell=bash disable=SC2154  # ./dev sets the variables that its parts share

cmd_bench() {
  if [[ ${1-} == --limits ]]; then
    build_release tests/bench/micro/limits_bench
    exec "$release/tests/bench/micro/limits_bench"
  fi
  local arguments=() other
  local programs=(tests/bench/{acquire_latency,crowd,failover_probe,fill_leases,http_pairs})
  programs+=(tests/bench/long_queue)
  while [[ $# -gt 0 ]]; do
    [[ $1 != --against=* ]] || set -- --against "${1#*=}" "${@:2}"
    [[ $1 != --peers ]] || install_packages peers
    [[ $1 != --faults && $1 != --distance ]] || install_packages faults
    if [[ $1 == --peers || $1 == --distance ]]; then
      install_packages etcd
      unpack etcd-server
      PATH+=":$tools/usr/bin"
    fi
    # Without --peers or --only, the rows for Go, Node and Java are skipped.
    [[ ! $1 =~ ^--(peers|distance)$|(^|[-,=])(go|node|java)- ]] || install_packages languages
    [[ $1 != *-haproxy* ]] || unpack haproxy
    if [[ $1 == *-holds* || ($1 == --crowds && ${2--} == -*) ]]; then
      install_packages test languages
      command -v npm >/dev/null || install_packages npm
    fi
    if [[ $1 == --cost ]]; then
      install_packages test cost
      programs=(tests/bench/counted_load tests/harness/libskewed_clock.so)
    fi
    [[ $1 != --micro ]] ||
      programs=(tests/bench/micro/{lock_table,network,store}_bench)
    arguments+=("$1")
    if [[ $1 == --against && $# -ge 2 && ! -d $2 ]]; then
      other="$(build_released "$2")"
      arguments+=("$other")
      shift
    fi
    shift
  done
  build_release daemon/holdfastd bindings/cli/lockctl python_package "${programs[@]}"
  HOLDFAST_BUILD="$release" exec "$root/tests/bench/run" "${arguments[@]}"
}
