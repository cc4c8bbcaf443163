#!/usr/bin/env bash
# add-system.sh ROOT DEBIAN_ARCH
#
# Makes the tree of a .tar.gz self-contained when it is mounted or copied as /paxosd. It adds the C library, BusyBox, tini
# and script(1) from the distribution's packages, whose signatures apt verifies, and the wrappers in packaging/system.
set -euo pipefail
root=$1
arch=$2
system=$root/lib/paxosd/system
sources=$(dirname "$0")/system

readonly PACKAGES=(libc6 libatomic1 libgcc-s1 libstdc++6 busybox-static tini bsdutils)
readonly LIBRARIES=(libc.so.6 libm.so.6 libdl.so.2 libpthread.so.0 librt.so.1 libresolv.so.2 libutil.so.1 libatomic.so.1 libgcc_s.so.1 libstdc++.so.6)
readonly APPLETS=(sh env grep id mkfifo nsenter stty sync tr unshare)
# From this release on, glibc resolves host names without loading modules.
readonly MIN_GLIBC=2.34

fail() {
  echo "cannot build the packages: $*" >&2
  exit 1
}

download() {
  local options=(--quiet=2 --option "APT::Sandbox::User=$(id --user --name)")
  if [ "$arch" != "$(dpkg --print-architecture)" ]; then
    mkdir -p "$work/lists/partial"
    options+=(--option "APT::Architecture=$arch" --option "APT::Architectures=$arch")
    options+=(--option "Dir::State::Lists=$work/lists" --option Dir::State::Status=/dev/null --option "Dir::Cache=$work")
    apt-get "${options[@]}" update
  fi
  (cd "$work" && apt-get "${options[@]}" download "${PACKAGES[@]}")
}

# copy PATTERN TARGET: copies a file of the packages. Its directory differs between distributions.
copy() {
  local file
  file=$(find "$work/files" -path "$1" -print -quit)
  [ -n "$file" ] || fail "${PACKAGES[*]} contain no $1. Build on Debian 12."
  install -D "$file" "$system/$2"
}

# The loader would look for a missing library in the image, which works only in some images.
check_libraries() {
  local name
  for name in $(LC_ALL=C readelf --dynamic "$@" | sed -n 's/.*(NEEDED).*\[\(lib.*\)\]/\1/p' | sort --unique); do
    [ -e "$system/lib/$name" ] || fail "$name is not bundled. Build on Debian 12."
  done
}

print_licenses() {
  local package name
  for package in "$work"/*.deb; do
    # shellcheck disable=SC2016 # dpkg-deb expands the fields
    dpkg-deb --show --showformat '\n======== ${Package}, from the source package ${source:Package} ${source:Version} ========\n\n' "$package"
    name=$(dpkg-deb --field "$package" Package)
    # The packages of GCC's libraries only link to a shared file.
    cat "$work/files/usr/share/doc/$name/copyright" 2>/dev/null || cat "/usr/share/doc/$name/copyright"
  done
  for name in GPL-2 GPL-3 LGPL-2.1; do
    printf '\n======== %s ========\n\n' "$name"
    cat "/usr/share/common-licenses/$name"
  done
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

download || fail "apt-get could not download ${PACKAGES[*]} for $arch. Run \"apt-get update\", and retry."
dpkg --compare-versions "$(dpkg-deb --field "$work"/libc6_*.deb Version)" ge "$MIN_GLIBC" ||
  fail "this distribution's glibc is older than $MIN_GLIBC. Build on Debian 12."
for package in "$work"/*.deb; do dpkg-deb --extract "$package" "$work/files"; done

# The name of the loader becomes the name of the processes.
copy '*-linux-gnu/ld-linux-*' lib/paxosd
for name in "${LIBRARIES[@]}"; do
  copy "*-linux-gnu/$name" "lib/$name"
done
copy '*/bin/script' lib/script
copy '*/bin/tini-static' bin/tini
copy '*/bin/busybox' bin/busybox
for name in "${APPLETS[@]}"; do ln -s busybox "$system/bin/$name"; done
mapfile -t binaries < <(find "$system/lib" "$system/../runtime" -type f && find "$root" -name '*.node')
check_libraries "${binaries[@]}"

for name in node script script-shell; do install "$sources/$name.sh" "$system/bin/$name"; done
install --mode=644 "$sources/isolate.sh" "$sources/preload.cjs" "$system"
install "$sources/paxosd.sh" "$root/paxosd"
ln -s lib/paxosd/system/bin/busybox "$root/busybox"
print_licenses >>"$root/share/doc/paxosd/copyright"
