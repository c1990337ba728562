# Part of ./dev: makes what a release offers for download, for systems other than this one too.
# shellcheck shell=bash disable=SC2154  # ./dev sets the variables that its parts share

other_pythons=(3.12 3.13 3.14 3.15)
staged="$root/build/staged"    # the artefacts' folders, and in `done` the artefacts

# portable SCRIPT ARGUMENT...
portable() {
  PYTHONPATH="$root/packaging/wheel" "$python" -B "$root/packaging/portable/$1" "${@:2}" ||
    die "$1 failed"
}

# Sets `sysroot`, and `bundled_options` for the trees that are built against it.
prepare_sysroot() {
  local kind=native
  [[ $1 == "$(dpkg --print-architecture)" ]] || kind=cross
  sysroot="$root/build/sysroot-$1"
  say "updating the libraries to bundle (log: build/sysroot-$1.log)"
  apt-get indextargets 'Origin: Debian' | grep bookworm-security >/dev/null || ! may_be_root ||
    update_lists
  logged "$sysroot.log" portable sysroot.py "$1" "$sysroot" "$(count_jobs)" || exit
  # CI doesn't compile with these flags or for arm64, so it can't keep them free of warnings.
  bundled_options=("--$kind-file=$sysroot/meson.ini" -Dbundled=true -Dstatic_lockctl=enabled
    -Ddistribution_gcc=true -Dwerror=false)
}

# pack_directory NAME: of $staged. Only the files' names and contents reach the tarball.
pack_directory() {
  tar -C "$staged" --format=gnu --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 \
    --numeric-owner --mode=u=rwX,go=rX,a-s -cf - "$1" | gzip -n >"$staged/done/$1.tar.gz"
}

# dist_archive ARCHITECTURE MACHINE
dist_archive() {
  local tree="$root/build/bundled-$1" name="holdfast-$version-linux-$2"
  # Every tree starts empty, and relies on ccache. An updated package's headers may be older than
  # the objects, so Ninja would keep those.
  rm -rf "$tree"
  configure "$tree" "${release_options[@]}" "${bundled_options[@]}" -Dtests=disabled \
    -Dpython=false --prefix=/usr --libdir=lib
  build "$tree"
  say "making the archive"
  meson install -C "$tree" --quiet --no-rebuild --destdir "$staged/installed"
  portable make_archive.py "$version" "$sysroot" "$tree" "$staged/installed" "$staged/$name"
  pack_directory "$name"
}

# build_extension VERSION: for that Python of conda-forge. Adds its tree and its Python to `others`.
build_extension() {
  local dir tree="$root/build/python-$1"
  dir="$(environment_dir "python-$1")"
  # Debian 12's Meson asks a Python for distutils, which only setuptools still has.
  create_environment "$dir" "python=$1" "python_abi=$1=*_cp${1/./}" pybind11=3.1 setuptools
  rm -rf "$tree"
  configure_for_python "$tree" "$dir/bin/python3" "${bundled_options[@]}" -Ddaemon=false \
    -Dclients=false
  build "$tree" python_package
  others+=("$tree" "$dir/bin/python3")
}

audit_wheels() {
  local dir wheel said
  dir="$(environment_dir auditwheel)"
  create_environment "$dir" 'auditwheel>=6'
  say "checking the wheels with auditwheel"
  for wheel in "$staged"/done/*.whl; do
    said="$("$dir/bin/python3" -I -m auditwheel show "$wheel" | tr '\n' ' ')"
    [[ $said == *'consistent with the following platform tag: "manylinux_2_34_'* ]] ||
      die "auditwheel refuses ${wheel##*/}: $said"
  done
}

dist_wheels() {
  local each others=()
  build_wheel "$staged/wheel" "${bundled_options[@]@Q}"
  if has_conda_program; then
    for each in "${other_pythons[@]}"; do build_extension "$each"; done
  fi
  say "making the manylinux wheels"
  portable make_wheels.py "$staged"/wheel/*.whl "$sysroot" "$root/build/wheel" "$staged/done" \
    "${others[@]}"
  if has_conda_program; then audit_wheels; else
    say "without micromamba, mamba or conda there is no wheel for Python ${other_pythons[*]}," \
      "and no auditwheel"
  fi
}

dist_packages() {
  say "making the Go module, the npm package and the jars"
  install -D -m 644 -t "$staged/holdfast-go-$version" "$root"/bindings/go/{*.go,go.mod,README.md} \
    "$root/LICENSE"
  pack_directory "holdfast-go-$version"
  cp -R "$root/bindings/node" "$root/bindings/java" "$staged"
  rm -rf "$staged/java/target"
  cp "$root/LICENSE" "$staged/node"
  install -D -m 644 -t "$staged/java/target/classes/META-INF" "$root/LICENSE"
  chmod -R u=rwX,go=rX "$staged/node" "$staged/java"
  logged "$staged/npm.log" env -C "$staged/node" npm pack --offline --no-update-notifier --silent \
    --pack-destination "$staged/done" || die "npm pack failed"
  logged "$staged/maven.log" env -C "$staged/java" mvn --offline --batch-mode --quiet \
    -Dmaven.repo.local=/usr/share/maven-repo -Dproject.build.outputTimestamp="$SOURCE_DATE_EPOCH" \
    compiler:compile jar:jar || die "Maven failed"
  cp "$staged"/java/target/*.jar "$staged/done"
  local sources="$staged/java/src/main/java"
  install -D -m 644 -t "$sources/META-INF" "$root/LICENSE"
  find "$sources" -type f -printf '%P\n' | LC_ALL=C sort >"$staged/sources.list"
  env -C "$sources" jar --create --no-manifest --file "$staged/done/holdfast-$version-sources.jar" \
    --date "$(date --utc --date="@$SOURCE_DATE_EPOCH" +%FT%TZ)" "@$staged/sources.list"
}

dist_source() {
  local name="holdfast-$version-source"
  say "making the source tarball"
  mkdir "$staged/$name"
  # An untracked file may be private, such as a key from `lockctl init`.
  source_files --tracked | tar -C "$root" --null -T - --hard-dereference -cf - |
    tar -C "$staged/$name" -xf -
  pack_directory "$name"
}

# Prints the time of the commit, or of the release if the tree has no git.
source_date() {
  if [[ -e $root/.git ]]; then
    git -C "$root" log -1 --no-show-signature --format=%ct
  else
    dpkg-parsechangelog --file "$root/debian/changelog" --show-field Timestamp
  fi
}

# Moves the new files to build/portable, where those of other architectures stay if they are of the
# same version and commit.
publish() {
  local out="$root/build/portable" origin
  origin="$version $("$root/packaging/commit.sh" || true)"
  grep -qsxFe "$origin" "$out.origin" || rm -rf "$out"
  mkdir -p "$out"
  echo "$origin" >"$out.origin"
  mv "$staged"/done/* "$out"
  portable make_index.py "$version" "$out"
  rm -rf "$staged"
  printf '%s\n' "$out"/*
}

cmd_dist() {
  [[ ${1-} != --arch=* ]] || set -- --arch "${1#*=}" "${@:2}"
  [[ $# -eq 0 || $# -eq 2 && $1 == --arch ]] || { usage >&2; exit 2; }
  local architecture machine version sysroot bundled_options
  case ${2-$HOSTTYPE} in
    amd64 | x86_64 | x86-64) architecture=amd64 machine=x86_64 ;;
    arm64 | aarch64) architecture=arm64 machine=aarch64 ;;
    *) echo "dev: dist builds for amd64 and arm64, not for '${2-$HOSTTYPE}'" >&2; exit 2 ;;
  esac
  if ! uses_apt || ! grep -qs '^12\.' /etc/debian_version; then
    die "dist needs Debian 12 and its packages: a newer system's libraries need a newer glibc"
  fi
  if [[ $machine == "$HOSTTYPE" ]]; then
    install_packages build wheel dist
    command -v npm >/dev/null || install_packages npm
  else
    [[ $architecture == arm64 ]] || die "dist cross-builds only for arm64"
    install_packages build dist-arm64
  fi
  version="$(sed -n "s/^  version: '\(.*\)',$/\1/p" "$root/meson.build")"
  SOURCE_DATE_EPOCH="${SOURCE_DATE_EPOCH:-$(source_date)}"
  export SOURCE_DATE_EPOCH
  # The release files must not depend on the environment of whoever builds them.
  unset CFLAGS CPPFLAGS CXXFLAGS LDFLAGS CPATH C_INCLUDE_PATH CPLUS_INCLUDE_PATH LIBRARY_PATH \
    LD_LIBRARY_PATH LD_RUN_PATH PKG_CONFIG_PATH CMAKE_PREFIX_PATH GZIP TAR_OPTIONS
  umask 022
  rm -rf "$staged"
  mkdir -p "$staged/done"
  prepare_sysroot "$architecture"
  dist_archive "$architecture" "$machine"
  if [[ $machine == "$HOSTTYPE" ]]; then
    dist_wheels
    dist_packages
    dist_source
  fi
  publish
}
