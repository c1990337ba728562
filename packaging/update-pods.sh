#!/usr/bin/env bash
# Replaces the pods of statefulset.yaml one at a time, without costing the cell its quorum.
set -euo pipefail

usage() {
  cat <<'TEXT'
Usage: update-pods.sh [KUBECTL-OPTION...]

Replaces every pod of the StatefulSet holdfast, one at a time. Options, such as
--namespace, are passed to kubectl. Exits with status 1 if it gives up, or if a
command of kubectl holdfast is changing the cell.

Environment:
  STABLE_SECONDS  how long it must be safe to delete a pod before it is deleted (10)
  ATTEMPTS        how many failed checks, 1 s apart, end the wait for one pod (180)
TEXT
}

options=("$@")
stable_seconds=${STABLE_SECONDS:-10}
attempts=${ATTEMPTS:-180}

# Bash 3.2, which macOS has, treats an empty array as unset.
kube() { kubectl ${options[@]+"${options[@]}"} "$@"; }
field() { kube get "$1" -o "jsonpath=$2"; }
fail() { echo "$*" >&2; return 1; }

# are_ready POD...: a terminating pod may still report that it is ready.
are_ready() {
  local pod states
  local state='{.status.conditions[?(@.type=="Ready")].status}{.metadata.deletionTimestamp}'
  states=$(kube get pods -l app.kubernetes.io/name=holdfast \
    -o "jsonpath={range .items[*]} {.metadata.name}=$state {end}") || return
  for pod; do
    [[ $states == *" $pod=True "* ]] || fail "$pod is not ready" || return
  done
}

is_stopped() {
  local running
  running=$(field "pod/$1" '{.status.containerStatuses[?(@.name=="holdfastd")].state.running}') &&
    [[ -z $running ]]
}

has_no_leader() {
  kube exec "$1" -c holdfastd -- busybox timeout 5 wget -q -Y off -O - 127.0.0.1:7430/metrics |
    grep -x 'holdfast_has_leader 0'
}

has_spare_voter() {
  local status
  status=$(kube exec "$1" -c holdfastd -- lockctl -o json status) || true
  [[ $status == *'"mayFail":'* ]] || fail "can't get the cell's status from $1" || return
  [[ $status == *'"mayFail":'[1-9]* ]] ||
    fail "the cell can't spare a voter: run lockctl status in $1"
}

# Readiness doesn't decide this: the quorum may depend on a pod whether or not it is ready. But it
# doesn't depend on one that is stopped, or that has no leader while all the others have one.
may_delete() {
  local pod others=()
  for pod in "${pods[@]}"; do
    [[ $pod == "$1" ]] || others+=("$pod")
  done
  is_stopped "$1" && return
  are_ready "${others[@]}" || return
  has_spare_voter "$witness" || has_no_leader "$1" 2>/dev/null
}

is_healthy() { are_ready "${pods[@]}" && has_spare_voter "$witness"; }

# await CHECK...: faults take a few seconds to detect, so the check must pass repeatedly.
await() {
  local reason passed=0 failed=0
  while true; do
    if reason=$("$@" 2>&1); then
      passed=$((passed + 1))
      ((passed <= stable_seconds)) || return 0
    else
      passed=0 failed=$((failed + 1))
      ((failed < attempts)) || fail "the update stopped: $reason" || exit
    fi
    sleep 1
  done
}

# The script also works for a user who may not read ConfigMaps.
lease() { kube get configmap holdfast-lease --ignore-not-found -o "jsonpath=$1" || :; }
lease_state() { lease '{.data.token}{.data.renewals}'; }

# A killed command leaves its lease behind, which expires once it stops being renewed.
expired_lease=
wait_out_lease() {
  [[ -z ${HOLDFAST_PLUGIN_HOLDS_LEASE-} ]] || return 0
  expired_lease=$(lease_state)
  [[ -n $expired_lease ]] || return 0
  local seconds
  seconds=$(lease '{.data.seconds}')
  [[ $seconds =~ ^1?[0-9](\.[0-9]+)?$ ]] || seconds=20
  echo "waiting ${seconds}s to see whether a command of kubectl holdfast is still running"
  sleep "$seconds"
  confirm_lease
}

# `kubectl holdfast update` renews its lease before it responds, and can't respond if it was killed.
confirm_lease() {
  local response state
  if [[ -n ${HOLDFAST_PLUGIN_HOLDS_LEASE-} ]]; then
    echo "is the lease still held?"
    read -r response || :
    [[ $response == yes ]] || fail "the update stopped: the plugin has lost its lease"
  else
    state=$(lease_state)
    [[ -z $state || $state == "$expired_lease" ]] ||
      fail "the update stopped: $(lease '{.data.holder}') is running"
  fi
}

# A kuberc can make kubectl ask, and without an answer it deletes nothing and exits with 0. The flag
# against that comes second, because kubectl before 1.29 rejects it.
delete_pod() {
  local uid flag now
  uid=$(field "pod/$1" '{.metadata.uid}')
  for flag in '' --interactive=false; do
    confirm_lease
    # kubectl's own wait can miss the deletion, because the new pod has the same name.
    kube delete pod "$1" --wait=false ${flag:+"$flag"} </dev/null >/dev/null
    now=$(kube get pod "$1" --ignore-not-found \
      -o 'jsonpath={.metadata.uid}{.metadata.deletionTimestamp}')
    [[ $now == "$uid" ]] || { echo "deleted $1"; return; }
  done
  fail "the update stopped: kubectl didn't delete $1. Check your kuberc"
}

case ${1-} in -h | --help) usage; exit ;; esac
[[ "$stable_seconds $attempts" =~ ^[1-9][0-9]*\ [1-9][0-9]*$ ]] || { usage >&2; exit 2; }
replicas=$(field statefulset/holdfast '{.spec.replicas}')
((replicas >= 3)) || fail "a cell of $replicas pods can't be updated without an outage"
wait_out_lease

# Pods that aren't ready go first, because the update may be what repairs them.
pods=()
for ((index = replicas - 1; index >= 0; index--)); do
  if are_ready "holdfast-$index" 2>/dev/null; then
    pods+=("holdfast-$index")
  else
    pods=("holdfast-$index" ${pods[@]+"${pods[@]}"})
  fi
done

# The status comes from the pod that was replaced last, so a setting that breaks lockctl there stops
# the update too.
witness=${pods[replicas - 1]}
for next in "${pods[@]}"; do
  echo "waiting until it is safe to replace $next"
  await may_delete "$next"
  delete_pod "$next"
  witness=$next
done
await is_healthy
echo "replaced all $replicas pods"
