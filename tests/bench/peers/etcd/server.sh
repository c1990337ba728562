#!/bin/bash
# The first etcd in PATH: server.sh start N | stop | wipe | pids
#
# $PEERS_CERTS names a folder with ca.crt, and a .crt and a .key for each of node, root and bench.
# Then all connections use mTLS, and the user bench may write below l/ alone.
# $PEERS_DATA names another folder for the data of the nodes.
state=${PEERS:-build/peers}/data/etcd
mkdir -p "$state"
state=$(cd "$state" && pwd)
data=${PEERS_DATA:-$state}
certs=${PEERS_CERTS-}
url=http${certs:+s}://127.0.0.1

start_node() {
  local i=$1 cluster=$2 tls=() side
  if [[ -n ${certs} ]]; then
    for side in -- --peer-; do
      tls+=("${side}client-cert-auth" "${side}trusted-ca-file=$certs/ca.crt"
        "${side}cert-file=$certs/node.crt" "${side}key-file=$certs/node.key")
    done
    # On a TLS port that it shares with HTTP, gRPC goes through Go's slower HTTP server.
    ! etcd --help 2>&1 | grep -q listen-client-http-urls ||
      tls+=("--listen-client-http-urls=$url:2378$i")
  fi
  setsid etcd --name "n$i" --data-dir "$data/n$i" --initial-cluster "$cluster" \
    --listen-client-urls "$url:2379$i" --advertise-client-urls "$url:2379$i" \
    --listen-peer-urls "$url:2380$i" --initial-advertise-peer-urls "$url:2380$i" \
    --initial-cluster-token "$state" --log-level warn --logger zap "${tls[@]}" \
    >>"$state/log.$i" 2>&1 </dev/null &
  echo $! >"$state/pid.$i"
}

ctl() {
  etcdctl --endpoints "$(cat "$state/eps")" \
    ${certs:+--cacert "$certs/ca.crt" --cert "$certs/root.crt" --key "$certs/root.key"} "$@"
}

enable_rules() {
  local user
  for user in root bench; do
    ctl user add $user --no-password && ctl role add $user && ctl user grant-role $user $user ||
      return
  done
  ctl role grant-permission bench --prefix readwrite l/ && ctl auth enable
}

start() {
  local i cluster='' until=$((SECONDS + 30))
  for i in $(seq "$1"); do cluster+="${cluster:+,}n$i=$url:2380$i"; done
  for i in $(seq "$1"); do start_node "$i" "$cluster"; done
  seq -s, -f '127.0.0.1:2379%g' "$1" >"$state/eps"
  until sleep .3 && ctl endpoint health >&2; do
    ((SECONDS < until)) || { tail -n 3 "$state/log.1" >&2; return 1; }
  done
  ctl -w json endpoint status >"$state/status.json" || return
  [[ -z ${certs} ]] || enable_rules >&2
}

stop() {
  local file pid
  for file in "$state"/pid.*; do
    [[ -f $file ]] || continue
    pid=$(cat "$file")
    rm "$file"
    # A stale file's number may be another process's by now.
    while grep -qsF "$state" "/proc/$pid/cmdline" && kill -9 "$pid"; do sleep .1; done
  done
}

case $1 in
  start) start "$2" ;;
  stop) stop ;;
  wipe) rm -rf "$data"/n? "$state"/log.* ;;
  pids) cat "$state"/pid.* | paste -sd, ;;
esac
