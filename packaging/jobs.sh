#!/bin/sh
# Prints how many jobs may run at once: two more than there are processors, but no more than fit
# into the free memory. The limits of each cgroup around this process count too. At least one.
#
# usage: jobs.sh [--per-cpu N] [MIB [ROOT]]
#   N: so many for each processor; MIB: what one job needs; ROOT: where proc and sys are, for tests
set -eu
per_cpu=1 spare=2
if [ "${1-}" = --per-cpu ]; then
  per_cpu=$2 spare=0
  shift 2
fi
each=${1:-1500}    # a little more than the compiler needs for the largest unit
root=${2-}
jobs=$(($(nproc) * per_cpu + spare))

at_most() { [ "$1" -ge "$jobs" ] || jobs=$1; }

# fit FREE-MIB
fit() { at_most $(($1 / each)); }

# fit_quota FILE...: together they have a quota and its period. A part of a processor counts as one.
fit_quota() {
  [ -r "$1" ] || return 0
  # shellcheck disable=SC2046  # two words
  set -- $(cat "$@")
  case $1 in max | -1) return ;; esac
  cpus=$((($1 + $2 - 1) / $2))
  at_most $((cpus * per_cpu + spare))
}

# fit_cgroup DIR LIMIT-FILE USAGE-FILE STAT-PREFIX: cached files don't count, since they give way.
fit_cgroup() {
  [ -r "$1/$2" ] && [ -r "$1/$3" ] && [ -r "$1/memory.stat" ] || return 0
  read -r limit <"$1/$2"
  read -r used <"$1/$3"
  [ "$limit" != max ] || return 0
  while read -r name bytes; do
    case $name in "$4"active_file | "$4"inactive_file) used=$((used - bytes)) ;; esac
  done <"$1/memory.stat"
  fit $((limit / 1048576 - used / 1048576))
}

if [ -r "$root/proc/meminfo" ]; then
  while read -r name kib _; do
    [ "$name" != MemAvailable: ] || fit $((kib / 1024))
  done <"$root/proc/meminfo"
fi

# A container may see only its own cgroup, at the top. So the folders on the way may be missing.
if [ -r "$root/proc/self/cgroup" ]; then
  while IFS=: read -r _ controllers path; do
    while :; do
      case ,$controllers, in
        ,,) fit_cgroup "$root/sys/fs/cgroup$path" memory.max memory.current ''
            fit_cgroup "$root/sys/fs/cgroup$path" memory.high memory.current ''
            fit_quota "$root/sys/fs/cgroup$path/cpu.max" ;;
        *,cpu,*) fit_quota "$root/sys/fs/cgroup/cpu$path/cpu.cfs_quota_us" \
                   "$root/sys/fs/cgroup/cpu$path/cpu.cfs_period_us" ;;
        *,memory,*) fit_cgroup "$root/sys/fs/cgroup/memory$path" memory.limit_in_bytes \
                      memory.usage_in_bytes total_ ;;
      esac
      case $path in /*) path=${path%/*} ;; *) break ;; esac
    done
  done <"$root/proc/self/cgroup"
fi

echo $((jobs > 1 ? jobs : 1))
