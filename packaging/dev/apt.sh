# Part of ./dev: installs Debian's packages. It removes none, and installs no service.
# shellcheck shell=bash disable=SC2154  # ./dev sets the variables that its parts share

tools="$root/build/tools"    # servers, unpacked: their packages would start them as services
apt_wait_left=900            # seconds, for all calls; a new VM's automatic updates take minutes

# apt_as_root ARGUMENT...: shows a line of apt-get's output now and then, and retries while another
# process holds one of apt's locks. DPkg::Lock::Timeout is not enough: it covers neither the lock of
# the package lists nor that of the downloads, and in a pipe apt-get waits without a message.
apt_as_root() {
  local log sudo=() status=1 pause=1
  [[ $EUID -eq 0 ]] || sudo=(sudo)
  log="$(mktemp)"
  while :; do
    logged "$log" "${sudo[@]}" env LC_ALL=C DEBIAN_FRONTEND=noninteractive apt-get -q "$@" &&
      { status=0; break; }
    grep -q '^E: Could not get lock' "$log" || break
    [[ $apt_wait_left -gt 0 ]] || { say "apt's lock is still held; giving up"; break; }
    say "waiting for another process to release apt's lock, for up to" \
      "$(((apt_wait_left + 59) / 60)) min"
    sleep "$pause"
    apt_wait_left=$((apt_wait_left - pause))
    pause=$((pause < 15 ? pause * 2 : 30))
  done
  rm -f "$log"
  return "$status"
}

# Tries sudo only once, so that a user whom it refuses isn't asked for a password again.
may_be_root() {
  [[ $EUID -ne 0 ]] || return 0
  if [[ -z ${why_not_root+known} ]]; then
    why_not_root=''
    if ! command -v sudo >/dev/null; then
      why_not_root="not root and no sudo"
    elif ! sudo env >/dev/null; then
      why_not_root="not root and sudo refused"
    fi
  fi
  [[ -z $why_not_root ]]
}

# One dead source fails the update, although the lists of all others have arrived.
update_lists() {
  [[ -z ${is_updated-} ]] || return 0
  is_updated=1
  apt_as_root update || say "apt-get update failed; going on with the package lists that there are"
}

# Prints the packages of the groups given.
packages_of() {
  awk -v wanted=" $* " '
    { sub(/#.*/, ""); gsub(/[ \t]/, "") }
    /^\[/ { on = index(wanted, " " substr($0, 2, length($0) - 2) " "); next }
    on && NF' "$root/packaging/debian-packages.txt"
}

# A system whose glibc is older than Debian 12's has libraries that are too old as well.
uses_apt() { command -v apt-get >/dev/null && ! uses_conda && ! is_glibc_below 2.36; }

install_packages() {
  uses_apt || return 0
  # shellcheck disable=SC2046  # a package's name has no space
  install_missing $(packages_of "$@")
}

# Prints those of the packages that aren't installed. One that provides it will do, as
# busybox-static does for busybox.
missing_of() {
  local package present
  present="$(dpkg-query -W -f '${db:Status-Status} ${Package}, ${Provides},\n' |
    awk '$1 == "installed"')"
  for package; do
    [[ $present == *" $package"[,\ ]* ]] || echo "$package"
  done
}

# try_install PACKAGE...: if it fails, apt_command is what root would have to run.
try_install() {
  local missing
  mapfile -t missing < <(missing_of "$@")
  [[ ${#missing[@]} -gt 0 ]] || return 0
  local install=(install -y --no-remove --no-install-recommends "${missing[@]}")
  if may_be_root; then
    say "installing ${missing[*]}"
    update_lists
    apt_as_root "${install[@]}" && return
  fi
  apt_command="apt-get update; apt-get ${install[*]}"
  return 1
}

die_with_apt_command() {
  die "${why_not_root:-apt-get failed}; run this as root, and then try again:
  $apt_command"
}

install_missing() { try_install "$@" || die_with_apt_command; }

# unpack PACKAGE...: puts their files into build/tools, and installs only the libraries they need.
unpack() {
  uses_apt || return 0
  local package
  mkdir -p "$tools"
  for package; do
    [[ ! -e $tools/$package.unpacked ]] || continue
    # The lists may be missing, or name a version that the mirror has replaced.
    download "$package" || { may_be_root && update_lists && download "$package"; } ||
      die "can't download $package; run this as root, and then try again: apt-get update"
    say "unpacking $package into build/tools"
    # shellcheck disable=SC2046  # a package's name has no space
    install_missing $(dpkg-deb --field "$tools/$package"_*.deb Depends |
      awk -v RS=, '$1 ~ /^(lib|python3-)/ { print $1 }')
    dpkg-deb --extract "$tools/$package"_*.deb "$tools"
    rm "$tools/$package"_*.deb
    touch "$tools/$package.unpacked"
  done
}

# unpack_unstable DIR PACKAGE: extracts a package of Debian unstable with all its dependencies. It
# uses the mirror and the download settings of this machine's apt.
unpack_unstable() {
  local dir=$1 package=$2 source link
  say "unpacking $package of Debian unstable into $dir"
  update_lists
  # shellcheck disable=SC2016  # apt-get expands the field
  source="$(apt-get indextargets --format 'deb $(REPO_URI) sid main' 'Label: Debian' | sed -n 1p)"
  [[ -n $source ]] || die "$package needs a Debian mirror among apt's sources"
  rm -rf "$dir"
  mkdir -p "$dir"
  apt-config dump | sed -nE '/^Acquire::(Check-|http)/Ip' >"$dir.conf"
  logged "$dir.log" mmdebstrap --variant=extract --aptopt="$dir.conf" --include="$package" \
    sid "$dir" "$source" || die "mmdebstrap failed; its output is in $dir.log"
  while IFS= read -rd '' link; do
    ln -sfn "$dir$(readlink "$link")" "$link"
  done < <(find "$dir/usr" -lname '/etc/*' -print0)
}

download() { env -C "$tools" apt-get -q download "$1" >/dev/null; }
