#!/bin/sh
# Installs this folder on a host, as the Debian packages would. It also upgrades, and goes back.
#
# usage: setup.sh node      lockctl, holdfastd, its user and its units; (re)starts the daemon
#        setup.sh client    only lockctl
#
# The files go to a folder of their own in /opt/holdfast. Links lead there from the packages' paths,
# so the manual holds for both. Earlier folders stay, because running programs still need them.
set -eu
umask 022
cd -- "$(dirname -- "$(readlink -f -- "$0")")"
top=/opt/holdfast
units=/usr/lib/systemd/system

refuse() {
  echo "setup.sh: $1. Nothing was changed." >&2
  exit 1
}

is_ours() { case $(readlink "$1") in "$top"/*) ;; *) false ;; esac; }

# Prints where the system looks for one of our files. Every zsh looks below /usr/local.
place_of() { case $1 in share/zsh/*) echo "/usr/local/$1" ;; *) echo "/usr/$1" ;; esac; }

# is_this_one PROGRAM: it leads to the installed program of that name, or to this archive's.
is_this_one() {
  case $(readlink -m -- "$1") in
    "$(readlink -m "/usr/bin/${1##*/}")" | "$(pwd -P)/bin/${1##*/}") ;;
    *) false ;;
  esac
}

# refuse_if_shadowed NAME: by a program that comes before /usr/bin in this PATH or the usual one.
refuse_if_shadowed() {
  rest=/usr/local/sbin:/usr/local/bin:$PATH:/usr/bin:
  while directory=${rest%%:*} rest=${rest#*:} && [ "${directory%/}" != /usr/bin ]; do
    other=$directory/$1
    [ ! -f "$other" ] || [ ! -x "$other" ] || is_this_one "$other" ||
      refuse "$other is of another installation, and would shadow /usr/bin/$1"
  done
}

# A unit or a drop-in in these directories overrides ours. That is fine if it starts our daemon.
refuse_if_unit_is_shadowed() {
  setting=$(for file in /usr/local/lib/systemd/system/holdfastd.service \
    /run/systemd/system/holdfastd.service /etc/systemd/system/holdfastd.service \
    /etc/systemd/system/holdfastd.service.d/*.conf; do
    grep -sH '^ExecStart *=.' "$file" || true
  done | tail -n 1)
  other=$(echo "${setting#*=}" | tr -d '"' | tr ' ' '\n' | grep -m 1 '^/.*/holdfastd$') || return 0
  [ -d "$other" ] || is_this_one "$other" ||
    refuse "${setting%%:*} starts $other, which is of another installation"
}

copy_folder() {
  # Only the archive's own files: a trial may have left data or keys beside them.
  set -- BUNDLED LICENSE README.md bin include lib licenses setup.sh share
  # Two builds of one version get two folders.
  name=$version-$(find "$@" -type f -exec sha256sum {} + | LC_ALL=C sort | sha256sum | cut -c 1-8)
  if [ ! -d "$top/$name" ]; then
    rm -rf $top/unfinished
    mkdir -p $top/unfinished
    cp -R "$@" $top/unfinished
    chmod -R u=rwX,go=rX $top/unfinished
    sync -f $top
    mv $top/unfinished "$top/$name"
  fi
  ln -sfn "$name" $top/next
  mv -T $top/next $top/current
}

# Fails if the daemon fails at once.
start_service() {
  systemctl daemon-reload || return
  # The timer fails when its file is removed, and stays so.
  ! systemctl --quiet is-enabled holdfast-backup.timer || systemctl start holdfast-backup.timer
  case $(systemctl show --value --property ActiveState holdfastd) in
    active | activating | reloading) ;;
    *) systemctl --quiet is-enabled holdfastd || return 0 ;;
  esac
  old=$(systemctl show --property InvocationID holdfastd)
  # A start ends only when the cell has a leader, and that may need other hosts.
  systemctl --no-block restart holdfastd || return
  # In tenths of a second: long enough to see the daemon reject its settings or data.
  patience=30
  for _ in $(seq 1000); do
    state=$(systemctl show --property InvocationID,Job,SubState holdfastd | sort | tr '\n' ' ')
    case $state in
      *" Job= SubState=running " | *" Job= SubState=reload"*) break ;;
      # A node that isn't configured yet exits with success, and starts no cell.
      *" Job= "*) [ "$(systemctl show --value --property Result holdfastd)" = success ]; return ;;
      "$old "*) ;;    # the old daemon is still stopping
      *SubState=auto-restart*) return 1 ;;
      *) [ $((patience -= 1)) -gt 0 ] || break ;;
    esac
    sleep 0.1
  done
}

linked="bin/lockctl share/doc/holdfast share/man/man1/* share/bash-completion/*/* share/fish/*/*
  share/zsh/*/*"
is_node=false
! is_ours /usr/bin/holdfastd || is_node=true
role=$*
case $role in
  node)
    linked="$linked bin/holdfastd lib/sysusers.d/* share/holdfast share/man/man[58]/*"
    { command -v systemctl && command -v systemd-sysusers; } >/dev/null ||
      refuse "a node's service needs systemd. Without it, start bin/holdfastd yourself" ;;
  client) [ $is_node = false ] || refuse "this host is a node, so run: setup.sh node" ;;
  *) echo "usage: setup.sh node | client" >&2; exit 2 ;;
esac
[ "$(id -u)" = 0 ] || refuse "run it as root"
version=$(bin/holdfastd --version) || refuse "the programs don't run here: they need glibc 2.34 \
and GCC 11's libstdc++, and a file system that allows programs. This host needs the archive for \
$(uname -m)"
version=$(echo "$version" | cut -d ' ' -f 2)
for file in $linked bin/holdfastd; do
  place=$(place_of "$file")
  [ ! -e "$place" ] || is_ours "$place" || refuse "$place is of another installation"
done
refuse_if_shadowed lockctl
if [ "$role" = node ]; then
  refuse_if_shadowed holdfastd
  refuse_if_unit_is_shadowed
fi

copy_folder
if [ "$role" = node ]; then
  systemd-sysusers - <lib/sysusers.d/holdfast.conf
  [ -e /etc/holdfast/holdfastd.toml ] ||
    install -D -m 644 -t /etc/holdfast share/doc/holdfast/examples/holdfastd.toml
  install -D -m 644 -t $units lib/systemd/system/*
  [ $is_node = true ] || systemctl --quiet enable holdfastd
fi
for file in $linked; do
  place=$(place_of "$file")
  mkdir -p "${place%/*}"
  is_ours "$place" || ln -sfn "$top/current/$file" "$place"
done
if [ "$role" = node ] && [ -d /run/systemd/system ] && ! start_service; then
  journalctl --quiet --no-pager --lines 10 --unit holdfastd >&2 || true
  echo "setup.sh: Holdfast $version is installed in $top/$name, but holdfastd failed to start." \
    "Fix the cause (see journalctl -u holdfastd), and run this script again." >&2
  exit 1
fi
echo "setup.sh: this host now has Holdfast $version as a $role, in $top/$name."
if [ "$role" = node ] && [ ! -e /var/lib/holdfast/log.db ] &&
  [ ! -e /var/lib/holdfast/data-elsewhere ] &&
  ! grep -Eqs '^[[:space:]]*"?(cluster|join)"?[[:space:]]*=' /etc/holdfast/holdfastd.toml; then
  echo "setup.sh: no cell is running yet. To create one, run 'lockctl init HOST...': see" \
    "production.md in /usr/share/doc/holdfast/manual. For a single node, see install.md."
fi
