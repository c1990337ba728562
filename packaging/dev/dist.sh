# Part of ./dev: makes what a release offers for download, for systems other than this one too.
# shellcheck shell=bash disable=SC2154  # ./dev sets the variables that its parts share

# Its trees have the options of build/release, and lie as deep. So ccache knows their objects.
bundled_options=(-Dbundled=true -Dstatic_lockctl=enabled)
other_pythons=(3.12 3.13 3.14)
staged="$root/build/staged"    # the artefacts' folders, and in `done` the artefacts

# portable SCRIPT ARGUMENT...
portable() {
  PYTHONPATH="$root/packaging/wheel" "$python" -B "$root/packaging/portable/$1" "${@:2}" ||
    die "$1 failed"
}

dist_archive() {
  local tree="$root/build/bundled" name version
  configure "$tree" "${release_options[@]}" "${bundled_options[@]}" -Dtests=disabled \
    -Dpython=false --prefix=/usr
  build "$tree"
  say "making the archive"
  meson install -C "$tree" --quiet --no-rebuild --destdir "$staged/installed"
  read -r _ version _ < <("$tree/daemon/holdfastd" --version)
  name="holdfast-$version-linux-$(uname -m)"
  portable make_archive.py "$version" "$tree" "$staged/installed" "$staged/$name"
  tar -C "$staged" --sort=name --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX,a-s \
    -czf "$staged/done/$name.tar.gz" "$name"
}

# build_extension VERSION: for that Python of conda-forge. Adds its tree and its Python to `others`.
build_extension() {
  local dir tree="$root/build/python-$1"
  dir="$(environment_dir "python-$1")"
  # Debian 12's Meson asks a Python for distutils, which only setuptools still has.
  create_environment "$dir" "python=$1" "python_abi=$1=*_cp${1/./}" pybind11=3.1 setuptools
  configure_for_python "$tree" "$dir/bin/python3" -Ddaemon=false -Dclients=false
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
  local version others=()
  build_wheel "$staged/wheel" "${bundled_options[@]}"
  if has_micromamba; then
    for version in "${other_pythons[@]}"; do build_extension "$version"; done
  fi
  say "making the manylinux wheels"
  portable make_wheels.py "$staged"/wheel/*.whl "$root/build/wheel" "$staged/done" "${others[@]}"
  if has_micromamba; then audit_wheels; else
    say "without micromamba there is no wheel for Python ${other_pythons[*]}, and no auditwheel"
  fi
}

dist_packages() {
  say "making the npm package and the jar"
  cp -R "$root/bindings/node" "$root/bindings/java" "$staged"
  rm -rf "$staged/java/target"
  cp "$root/LICENSE" "$staged/node"
  install -D -m 644 -t "$staged/java/target/classes/META-INF" "$root/LICENSE"
  logged "$staged/npm.log" env -C "$staged/node" npm pack --offline --no-update-notifier --silent \
    --pack-destination "$staged/done" || die "npm pack failed"
  logged "$staged/maven.log" env -C "$staged/java" mvn --offline --batch-mode --quiet \
    -Dmaven.repo.local=/usr/share/maven-repo compiler:compile jar:jar || die "Maven failed"
  cp "$staged"/java/target/*.jar "$staged/done"
}

cmd_dist() {
  [[ $# -eq 0 ]] || { usage >&2; exit 2; }
  if ! uses_apt || ! grep -qs '^12\.' /etc/debian_version; then
    die "dist needs Debian 12 and its packages: a newer system's libraries need a newer glibc"
  fi
  install_packages build wheel dist
  command -v npm >/dev/null || install_packages npm
  umask 022
  rm -rf "$staged" "$root/build/portable"
  mkdir -p "$staged/done"
  dist_archive
  dist_wheels
  dist_packages
  (cd "$staged/done" && sha256sum -- * >../SHA256SUMS && mv ../SHA256SUMS .)
  mv "$staged/done" "$root/build/portable"
  rm -rf "$staged"
  printf '%s\n' "$root"/build/portable/*
}
