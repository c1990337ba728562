# Part of ./dev: takes the compiler, the libraries and Python from conda-forge, without root.
# shellcheck shell=bash disable=SC2154,SC2034  # ./dev sets the variables that its parts share

# A link to the environment. Once a clone has it, all its trees are built with that one.
conda="$root/build/conda"
environment_file="$root/packaging/environment.yml"

uses_conda() { [[ -L $conda ]]; }

# Prints the path of the program that creates environments, preferring the faster ones. The shell
# setup of each defines a function, which a script doesn't inherit, and exports the path.
conda_program() {
  local program
  for program in micromamba mamba "${MAMBA_EXE-}" conda "${CONDA_EXE-}"; do
    type -P -- "$program" && return
  done
  return 1
}

has_conda_program() { conda_program >/dev/null; }

fits_conda() { [[ $HOSTTYPE == x86_64 ]] && ! is_glibc_below 2.34; }

# is_glibc_below VERSION: false if the system doesn't tell.
is_glibc_below() {
  local found
  found="$(getconf GNU_LIBC_VERSION 2>/dev/null)" || return 1
  [[ $found =~ \ 2\.([0-9]+) && ${BASH_REMATCH[1]} -lt ${1#2.} ]]
}

# create_environment DIR PACKAGE...: once, also if several clones ask. The three programs agree on
# these options. With --override-channels they ignore the user's channels, including `defaults`.
create_environment() {
  local dir=$1 program
  [[ ! -e $dir/complete ]] || return 0
  program="$(conda_program)" || die "this needs micromamba, mamba or conda on the PATH"
  say "installing from conda-forge into $dir, with ${program##*/}"
  rm -rf "$dir"
  mkdir -p "${dir%/*}"
  logged "$dir.log" "$program" create --yes --prefix "$dir" --override-channels \
    --channel conda-forge "${@:2}" || die "${program##*/} failed; its output is in $dir.log"
  touch "$dir/complete"
}

# Prints the packages of environment.yml. The `create` of mamba 1 and of older versions of conda
# can't read that format, and their `env create` has no --override-channels.
conda_packages() {
  awk '/^[a-z]/ { on = $1 == "dependencies:" } on && $1 == "-" { print $2 }' "$environment_file"
}

# Prints where the environment of this name lies. That is outside the clone: clones then share it
# and ccache's objects, and conda's compiler can't work below a path with a space.
environment_dir() { echo "${XDG_CACHE_HOME:-$HOME/.cache}/holdfast-conda/$1"; }

build_environment_dir() {
  local sum
  sum="$(grep -v '^ *#' "$environment_file" | sha256sum)"
  environment_dir "build-${sum:0:8}"
}

# Another clone may have created the environment already.
can_use_conda() {
  [[ -e $(build_environment_dir)/complete ]] || { fits_conda && has_conda_program; }
}

# Prints how to build without the system's packages.
other_ways() {
  if fits_conda; then
    echo "Put micromamba on the PATH, or mamba or conda, and try again: ./dev then takes its
compiler, libraries and test tools from conda-forge, without root. micromamba is a single file:
  https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html"
  else
    echo "The build with conda-forge needs x86-64 and glibc 2.34."
  fi
  echo "Or run ./dev in a container:
  $container_command"
}

# use_conda REASON: makes or updates the environment, and enters it.
use_conda() {
  local dir packages tree
  can_use_conda || die "$1.
$(other_ways)
Or install the compiler and the libraries that docs/install.md lists."
  dir="$(build_environment_dir)"
  [[ -e $dir/complete && $(readlink "$conda") == "$dir" ]] || say "$1; building with conda-forge"
  mapfile -t packages < <(conda_packages)
  create_environment "$dir" "${packages[@]}"
  if [[ $(readlink "$conda") != "$dir" ]]; then
    # Meson keeps a tree's compiler and libraries for good.
    [[ ! -e $release/build.ninja ]] || say "the compiler changes, so everything is built again"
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
  unset AR CC CXX CMAKE_PREFIX_PATH CPPFLAGS CXXFLAGS LDFLAGS PKG_CONFIG_PATH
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
