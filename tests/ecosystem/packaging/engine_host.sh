#!/bin/bash
# Process 1 of an EngineHost (engine_host.py). It prepares the new namespaces, prints "ready", and
# exits when its standard input closes. Its working directory receives the host's files.
set -euo pipefail
[[ $$ -eq 1 ]] || { echo "$0 must run in new namespaces" >&2; exit 2; }
address=$1

hostname engine
ip link set lo up
ip link add engine0 up type bridge
ip address add "$address/24" dev engine0

# New mounts show only this namespace's interfaces and cgroups.
hierarchies=$(findmnt --raw --noheadings --types cgroup,cgroup2 --output TARGET,FSTYPE,FS-OPTIONS)
umount --recursive /sys/fs/cgroup
mount -t sysfs sysfs /sys
mount -t tmpfs tmpfs /sys/fs/cgroup
while read -r target type options; do
  mount --mkdir -t "$type" -o "$options" "$type" "$target"
done <<<"$hierarchies"

# Engines write to fixed paths in these directories.
mount -t tmpfs tmpfs /run
for path in /etc /opt; do
  mkdir -p "/run/overlay$path"/{upper,work}
  mount -t overlay overlay "$path" \
    -o "lowerdir=$path,upperdir=/run/overlay$path/upper,workdir=/run/overlay$path/work"
done
for path in /var/lib /var/log; do
  mkdir -p ".$path"
  mount --bind ".$path" "$path"
done
rm -f /etc/hosts /etc/resolv.conf
echo "127.0.0.1 localhost engine" >/etc/hosts
echo "nameserver $address" >/etc/resolv.conf

# No namespace covers these settings, so a write would affect the whole machine.
for path in /proc/sys/fs /proc/sys/kernel /proc/sys/vm /sys/module; do
  mount --bind --read-only "$path" "$path"
done
mount --make-rshared /

echo ready
exec tini -- cat
