#!/bin/sh
# Copies the configuration and the PEM files beside it to /etc/holdfast, and restarts holdfastd.
# It changes nothing on a host that is configured already, or that has a node's data.
set -eu
cd -- "$(dirname -- "$0")"
etc=/etc/holdfast
socket=unix:/run/holdfast/holdfast.sock

refuse() {
  echo "install.sh: $1. Nothing was changed. See \"If a step fails\" in production.md." >&2
  exit 1
}

# Only a warning: behind NAT, a host doesn't have the address that its name means.
warn_of_another_host() {
  host=$(echo "$settings" | sed -En 's/^advertise = "\[?([^]]*)\]?:[0-9]+"$/\1/p')
  for address in $(getent ahosts "$host" | cut -d ' ' -f 1); do
    case $address in 127.* | ::1) return ;; esac
    case " $(hostname -I) " in *" $address "*) return ;; esac
  done
  echo "install.sh: warning: this folder is for $host, which is not an address of this host." \
    "If that is a mistake, see \"If a step fails\" in production.md." >&2
}

# A start completes only when the cell has a leader, which needs the other hosts. So this watches
# the new daemon for 3 s, and fails if it exits in that time.
restart_unit() {
  old=$(systemctl show --property InvocationID holdfastd)
  systemctl restart --no-block holdfastd || return
  tenths_left=30
  for _ in $(seq 1000); do
    state=$(systemctl show --property InvocationID,Job,SubState holdfastd | sort | tr '\n' ' ')
    case $state in
      *" Job= SubState=running " | *" Job= SubState=reload"*) break ;;
      *" Job= "*) return 1 ;;
      "$old "*) ;;    # the old daemon is still stopping
      *SubState=auto-restart*) return 1 ;;
      *) [ $((tenths_left -= 1)) -gt 0 ] || break ;;
    esac
    sleep 0.1
  done
}

report_failed_start() {
  echo "install.sh: the files are in $etc, but holdfastd failed to start. Fix the cause in" \
    "$etc/holdfastd.toml or on this host, and restart the service." >&2
  exit 1
}

[ "$(id -u)" = 0 ] || refuse "run it as root"
{ command -v holdfastd && command -v lockctl && getent group holdfast; } >/dev/null ||
  refuse "install the packages holdfastd and lockctl first"
holdfastd --config holdfastd.toml --check-config >/dev/null || refuse "holdfastd.toml is invalid"
# Then check what will be installed: only these files, and with the socket. Its directory is
# the package's. The folder names no such path, so it works anywhere.
draft=$(mktemp -d)
trap 'rm -r "$draft"' EXIT
cp -- *.crt *.key holdfastd.toml "$draft"
cd "$draft"
grep -q "^[^#]*$socket" holdfastd.toml || sed -Ei "s|^\s*listen\s*=\s*\[|&\"$socket\", |" ./*.toml
settings=$(holdfastd --config holdfastd.toml --check-config) ||
  refuse "holdfastd.toml refers to files other than this directory's *.crt and *.key"
if grep -Eqsv '^[[:space:]]*(#|log-level|log-format|$)' $etc/holdfastd.toml; then
  refuse "$etc/holdfastd.toml is configured already"
fi
for file in *.crt *.key; do
  [ ! -e "$etc/$file" ] || cmp -s -- "$file" "$etc/$file" || refuse "there is another $etc/$file"
done
if [ -e /var/lib/holdfast/log.db ] || [ -e /var/lib/holdfast/data-elsewhere ]; then
  refuse "/var/lib/holdfast has a node's data. To discard a single-node cell, stop the service \
and run \`holdfastd --give-up-cell\`"
fi
warn_of_another_host
echo "$settings" | grep -q "^listen.*\"$socket\"" || echo "install.sh: warning: lockctl --local" \
  "and the backup timer need the unix socket. Add \"$socket\" to listen, and restart." >&2

[ -d $etc ] || install -d $etc
install -m 640 -g holdfast ./*.key $etc
install -m 644 ./*.crt holdfastd.toml $etc
if [ ! -d /run/systemd/system ]; then
  service holdfastd restart || report_failed_start    # it prints the log's last lines
elif ! restart_unit; then
  journalctl --quiet --no-pager --lines 10 --unit holdfastd >&2 || true
  report_failed_start
fi
echo "install.sh: the files are in $etc, and holdfastd starts with them."
