# Part of ./dev: makes the Debian packages, the wheel, the image and the manual's site.
# shellcheck shell=bash disable=SC2154  # ./dev sets the variables that its parts share

debs="$root/build/deb"    # the packages, and the copy of the tree that made them

# source_files [--tracked]: prints the names of the tree's files, each ended by a zero byte. The
# source tarball and an sdist have no git to ask.
# shellcheck disable=SC2120  # dist.sh passes the option
source_files() {
  local file untracked=(--others --exclude-standard)
  [[ ${1-} != --tracked ]] || untracked=()
  if [[ -e $root/.git ]]; then
    git -C "$root" ls-files -z --cached "${untracked[@]}"
  else
    env -C "$root" find . \( -path ./build -o -name __pycache__ -o -name .pytest_cache \) -prune \
      -o ! -type d -printf '%P\0'
  fi | sort -z | while IFS= read -rd '' file; do
    [[ ! -f $root/$file ]] || printf '%s\0' "$file"
  done
}

# Prints what is added to the version of a commit that is no release, so that apt sees an upgrade.
snapshot_suffix() {
  [[ -e $root/.git && -z $(git -C "$root" tag --points-at HEAD --list 'v*') ]] || return 0
  TZ=UTC git -C "$root" log -1 --date=format-local:%Y%m%d%H%M%S --format='+git%cd.%h'
}

# Builds the packages, unless they are of these sources already. It works on a copy, because
# debhelper's cleaning deletes files such as *.orig and *.bak.
build_debs() {
  install_packages build deb
  local stamp source="$debs/source"
  stamp="$(cd "$root" && { source_files | xargs -0 sha256sum; snapshot_suffix
                           env | grep -E '^(DEB_|CXX=)' | sort || true; } | sha256sum)"
  if [[ $(cat "$debs/stamp" 2>/dev/null) == "$stamp" ]]; then
    say "the packages in build/deb are up to date"
    return
  fi
  say "building Debian packages (log: build/deb/build.log)"
  rm -rf "$debs"
  mkdir -p "$source"
  source_files | tar -C "$root" --null -T - -cf - | tar -C "$source" -xf -
  sed -i "1s/)/$(snapshot_suffix))/" "$source/debian/changelog"
  # Without debug information, which a plain dpkg-buildpackage puts into packages of its own.
  # debhelper gives the build a new home directory, and ccache would begin anew there each time.
  logged "$debs/build.log" env -C "$source" DEB_CXXFLAGS_STRIP=-g \
    HOLDFAST_COMMIT="$("$root/packaging/commit.sh" || true)" \
    CCACHE_DIR="$(ccache --get-config cache_dir)" \
    DEB_BUILD_OPTIONS="noautodbgsym ${DEB_BUILD_OPTIONS-}" dpkg-buildpackage -b -uc -us ||
    die "dpkg-buildpackage failed"
  echo "$stamp" >"$debs/stamp"
}

cmd_deb() {
  [[ $# -eq 0 ]] || { usage >&2; exit 2; }
  build_debs
  say "checking them with lintian"
  lintian --allow-root --fail-on error "$debs"/*.changes >&2 || die "lintian found errors"
  printf '%s\n' "$debs"/*.deb
}

# build_wheel DIR MESON-OPTION...: into that folder, by the tree build/wheel.
build_wheel() {
  say "building a wheel (log: ${1#"$root"/}/build.log)"
  rm -rf "$1" "$root/build/wheel"
  mkdir -p "$1"
  # At the depth of build/release, ccache reuses its objects if the compiler and options match.
  logged "$1/build.log" env -C "$root" "$python" -B -m pip wheel --verbose \
    --no-index --no-deps --wheel-dir "$1" --config-settings builddir=build/wheel \
    --config-settings setup-args="${release_options[*]} ${*:2}" . || die "pip wheel failed"
}

cmd_wheel() {
  [[ $# -eq 0 ]] || { usage >&2; exit 2; }
  install_packages build wheel
  if uses_apt; then
    # What GCC 16 compiles needs a newer C++ runtime than Debian 12's.
    CXX='ccache /usr/bin/g++' build_wheel "$root/build/dist" -Ddistribution_gcc=true -Dwerror=false
  else
    build_wheel "$root/build/dist"
  fi
  printf '%s\n' "$root"/build/dist/*.whl
}

# link_debian_runtime DIR: to the files of Debian's C++ runtime. The loader may prefer those of a
# newer compiler, which have no package to give their licence and version.
link_debian_runtime() {
  local files
  files="$(dpkg-query --listfiles {libgcc-s1,libstdc++6}:"$(dpkg --print-architecture)")"
  mkdir "$1"
  ln -s "$(grep '/libgcc_s\.so\.1$' <<<"$files")" "$1/libgcc_s.so.1"
  ln -s "$(grep '/libstdc++\.so\.6\.[0-9.]*$' <<<"$files")" "$1/libstdc++.so.6"
}

cmd_image() {
  [[ $# -eq 0 ]] || { usage >&2; exit 2; }
  install_packages build deb image
  build_debs
  say "making the image"
  local package image="$root/build/image"
  rm -rf "$image"
  mkdir -p "$image"
  for package in "$debs"/*.deb; do dpkg-deb --extract "$package" "$image/installed"; done
  link_debian_runtime "$image/runtime"
  LD_LIBRARY_PATH="$image/runtime" "$python" -B "$root/packaging/make_image.py" \
    "$image/installed" "$image/holdfast.tar"
  rm -rf "$image/installed" "$image/runtime"
  echo "$image/holdfast.tar"
}

cmd_docs() {
  [[ $# -eq 0 ]] || { usage >&2; exit 2; }
  install_packages docs
  say "building build/docs"
  rm -rf "$root/build/docs"
  "$python" -B "$root/packaging/site/make_site.py" "$root/build/docs" ||
    die "the manual has the errors above"
  echo "$root/build/docs/index.html"
}
