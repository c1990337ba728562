# Part of ./dev: takes the compiler, the libraries and Python from conda-forge, without root.
# shellcheck shell=bash disable=SC2154,SC2034  # ./dev sets the variables that its parts share

# A link to the environment. Once a clone has it, all its trees are built with that one.
conda="$root/build/conda"
environment_file="$root/packaging/environment.yml"

uses_conda() { [[ -L $conda ]]; }
has_micromamba() { command -v micromamba >/dev/null; }

# is_glibc_below VERSION: false if the system doesn't tell.
is_glibc_below() {
  local found
  found="$(getconf GNU_LIBC_VERSION 2>/dev/null)" || return 1
  [[ $found =~ \ 2\.([0-9]+) && ${BASH_REMATCH[1]} -lt ${1#2.} ]]
}

# create_environment DIR MICROMAMBA-ARGUMENT...: once, also if several clones ask.
create_environment() {
  local dir=$1
  [[ ! -e $dir/complete ]] || return 0
  say "installing from conda-forge into $dir"
  rm -rf "$dir"
  mkdir -p "${dir%/*}"
  logged "$dir.log" micromamba create --yes --prefix "$dir" --override-channels \
    --channel conda-forge "${@:2}" || die "micromamba failed"
  touch "$dir/complete"
}

# Prints where the environment of this name lies. That is outside the clone: clones then share it
# and ccache's objects, and conda's compiler can't work below a path with a space.
environment_dir() { echo "${XDG_CACHE_HOME:-$HOME/.cache}/holdfast-conda/$1"; }

# use_conda REASON: makes or updates the environment, and enters it.
use_conda() {
  local dir sum tree
  sum="$(grep -v '^ *#' "$environment_file" | sha256sum)"
  dir="$(environment_dir "build-${sum:0:8}")"
  if [[ ! -e $dir/complete ]]; then
    if [[ $HOSTTYPE != x86_64 ]] || is_glibc_below 2.34; then
      die "$1, and the build with conda-forge needs x86-64 and glibc 2.34"
    fi
    has_micromamba || die "$1.
Put micromamba on the PATH and try again: it is one file, and ./dev then takes the compiler and the
libraries from conda-forge, without root. Or install those that docs/install.md lists."
    say "$1"
    create_environment "$dir" --file "$environment_file"
  fi
  if [[ $(readlink "$conda") != "$dir" ]]; then
    # Meson keeps a tree's compiler and libraries for good.
    for tree in release quick asan tsan second releases; do rm -rf "${root:?}/build/$tree"; done
    mkdir -p "$root/build"
    ln -sfn "$dir" "$conda"
  fi
  enter_conda
}

enter_conda() {
  local dir
  dir="$(readlink "$conda")"
  python=$dir/bin/python3
  [[ $PATH == "$dir/bin:"* ]] || PATH=$dir/bin:$PATH
  export PKG_CONFIG_LIBDIR=$dir/lib/pkgconfig:$dir/share/pkgconfig PYTHONNOUSERSITE=1
  # These would name the system's compiler and libraries, or another environment's.
  unset CC CXX CPPFLAGS CXXFLAGS LDFLAGS PKG_CONFIG_PATH
  # This Python looks for installed packages only below its own prefix.
  release_options=(-Doptimization=2 -Ddebug=false -Dwerror=false -Dprefix="$dir")
  werror=false
}

# Makes a folder of the tools that a user of this build needs, and prints it. The environment's own
# would hide the system's mount, su and more. Through a link, pkg-config wouldn't find its files.
wrap_conda_tools() {
  local tool dir=$root/build/conda-tools
  mkdir -p "$dir"
  for tool in c++ curl g++ jq pkg-config python3; do    # CMake asks for c++
    printf '#!/usr/bin/env bash\nexec %q "$@"\n' "$(readlink "$conda")/bin/$tool" >"$dir/new.$$"
    chmod +x "$dir/new.$$"
    mv -f "$dir/new.$$" "$dir/$tool"
  done
  echo "$dir"
}
