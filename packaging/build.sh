#!/usr/bin/env bash
# npm run package -- [ARCHIVE...]
#
# Builds a .deb and a .tar.gz in build/ for each ARCHIVE, which is an official Node.js release, such as
# node-v26.15.0-linux-arm64.tar.xz, with its SHASUMS256.txt beside it. Without one, the script downloads the latest
# release for x64 from NODEJS_ORG_MIRROR.
set -euo pipefail
shopt -s nullglob
umask 022
caller=${INIT_CWD:-$PWD}
cd "$(dirname "$0")/.."

readonly NODE_MAJOR=26
# The first release with the security fixes that SECURITY.md names.
readonly FIXED_NODE=26.15.0
readonly RELEASES_URL=${NODEJS_ORG_MIRROR:-https://nodejs.org/dist}
readonly OUTPUT=${PACKAGE_DIR:-build}
# Debian policy requires an email address. The project has none, so the builder of a package supplies it.
readonly MAINTAINER=${DEBFULLNAME:-paxosd contributors}
declare -rA DEBIAN_ARCH=([x64]=amd64 [arm64]=arm64)

fail() {
  echo "cannot build the packages: $*" >&2
  exit 1
}

require() {
  command -v "$1" >/dev/null || fail "$1 is not installed. $2"
}

# Appends the text of a licence to the file that `licenses` names.
add_license() {
  printf '\n======== %s ========\n\n' "$1"
  cat "${@:2}" </dev/null
} >>"$licenses"

# Prints the checksum that a list in the format of sha256sum has for a file name.
listed_checksum() {
  [ ! -f "$1" ] || awk -v name="$2" '$2 == name { print $1; exit }' "$1"
}

# Compares an archive with the SHASUMS256.txt beside it.
verify_archive() {
  local name=${1##*/} list=${1%/*}/SHASUMS256.txt expected actual
  [ -f "$1" ] || fail "$1 does not exist."
  expected=$(listed_checksum "$list" "$name")
  [ -n "$expected" ] || fail "$name has no checksum in $list." \
    "Keep the archive's original name, and put the SHASUMS256.txt of its release beside it, after verifying that file's signature."
  actual=$(sha256sum <"$1")
  [ "${actual%% *}" = "$expected" ] || fail "$name does not match its checksum in $list. Download it again."
}

# require_fixed ARCH PREFIX: fails if the Node.js that is installed in PREFIX has known vulnerabilities.
require_fixed() {
  local release
  release=$(sed -nE 's/^#define NODE_(MAJOR|MINOR|PATCH)_VERSION //p' "$2/include/node/node_version.h" | paste -sd .)
  printf '%s\n' "$FIXED_NODE" "$release" | sort --version-sort --check=quiet ||
    fail "Node.js $release for $1 lacks the security fixes of $FIXED_NODE. Pass an official archive of the latest release."
}

# Unpacks an official archive as the runtime of its architecture.
unpack_runtime() {
  local archive=$1 unpacked arch major
  [[ $archive == /* ]] || archive=$caller/$archive
  verify_archive "$archive"
  local remedy="Pass the file node-v$NODE_MAJOR.*-linux-x64.tar.xz or node-v$NODE_MAJOR.*-linux-arm64.tar.xz of a Node.js release."
  unpacked=$(mktemp -d -p "$work")
  tar --extract --file "$archive" --directory "$unpacked" --strip-components=1 --no-same-owner --wildcards \
    --no-wildcards-match-slash '*/bin/node' '*/LICENSE' '*/include/node/node_version.h' ||
    fail "$1 is not a Node.js archive. $remedy"
  case $(LC_ALL=C readelf --program-headers "$unpacked/bin/node" 2>&1) in
    */ld-linux-x86-64.so*) arch=x64 ;;
    */ld-linux-aarch64.so*) arch=arm64 ;;
    *) fail "$1 is not for Linux with glibc on x64 or arm64. $remedy" ;;
  esac
  major=$(sed -n 's/^#define NODE_MAJOR_VERSION //p' "$unpacked/include/node/node_version.h")
  [ "$major" = "$NODE_MAJOR" ] || fail "$1 contains Node.js $major. $remedy"
  [ ! -e "$work/$arch" ] || fail "$1 is the second archive for $arch. Pass one for each architecture."
  require_fixed "$arch" "$unpacked"
  install -D "$unpacked/bin/node" "$work/$arch/runtime/bin/node"
  licenses=$work/$arch/licenses add_license "Node.js, from ${archive##*/}" "$unpacked/LICENSE"
}

download() {
  curl --fail --silent --show-error --location --create-dirs --output "$work/download/${1##*/}" "$RELEASES_URL/$1" ||
    fail "cannot download $RELEASES_URL/$1. Retry, or pass an official Node.js archive."
}

# Unpacks the latest official release for x64 as the runtime.
download_runtime() {
  local name
  require curl 'Install it, or pass an official Node.js archive.'
  download "latest-v$NODE_MAJOR.x/SHASUMS256.txt"
  name=$(awk '$2 ~ /^node-v[0-9.]+-linux-x64\.tar\.xz$/ { print $2; exit }' "$work/download/SHASUMS256.txt")
  [ -n "$name" ] || fail "the latest release in $RELEASES_URL has no archive for x64. Pass an official Node.js archive."
  download "latest-v$NODE_MAJOR.x/$name"
  unpack_runtime "$work/download/$name"
}

# Makes a script run with the bundled runtime, wherever the package is unpacked. The second line is a command for the
# shell and a comment for Node.js. PATH is unchanged, so a replicated program never sees this runtime. It
# is not searched either, because it may be that program's and lack the system's directories.
link_command() {
  local name=$1 script=$2 root=$3
  {
    echo '#!/bin/sh'
    # shellcheck disable=SC2016 # expanded when the command runs
    echo '":" //; self=$(command -p readlink -f "$0"); exec "${self%/dist/*}/runtime/bin/node" -- "$0" "$@"'
    tail --lines=+2 "$script"
  } | install -D /dev/stdin "$root/lib/paxosd/$script"
  ln -s "../lib/paxosd/$script" "$root/bin/$name"
}

# Lays out the files that both packages share, relative to /usr or /usr/local.
lay_out() {
  local arch=$1 root=$2 lib=$2/lib/paxosd name script file
  mkdir -p "$lib" "$root"/{bin,share/doc/paxosd,share/man/man1}
  tar --extract --file "$work/paxosd-$version.tgz" --directory "$lib" --strip-components=1 --no-same-owner
  mv "$work/$arch/runtime" "$lib"
  find "$lib/dist/native" -name '*.node' ! -name "linux_$arch.node" -delete
  find "$lib/node_modules" -path '*/prebuilds/*' -prune ! -name "linux-$arch" -exec rm -r {} +
  while read -r name script; do
    link_command "$name" "$script" "$root"
  done < <(node -p 'Object.entries(require("./package.json").bin).map((pair) => pair.join(" ")).join("\n")')

  install -D --mode=644 --target-directory="$root/lib/systemd/system" docs/deploy/*.service
  gzip --best --no-name <dist/paxosd.1 >"$root/share/man/man1/paxosd.1.gz"
  for file in bash:bash-completion/completions/paxosd zsh:zsh/site-functions/_paxosd fish:fish/vendor_completions.d/paxosd.fish; do
    node dist/src/cli/paxosd.js completion "${file%:*}" | install -D --mode=644 /dev/stdin "$root/share/${file#*:}"
  done
  gzip --best --no-name <CHANGELOG.md >"$root/share/doc/paxosd/NEWS.gz"
  ln -s ../../../lib/paxosd/docs "$root/share/doc/paxosd/manual"

  local licenses=$root/share/doc/paxosd/copyright
  add_license paxosd LICENSE
  add_license koffi dist/native/LICENSE.txt
  add_license preact node_modules/preact/LICENSE
  while read -r file; do
    add_license "$(dirname "${file##*/node_modules/}")" "$file"
  done < <(find "$lib/node_modules" -type f \( -iname 'licen[cs]e*' -o -name 'NOTICE*' \) | sort)
  cat "$work/$arch/licenses" >>"$licenses"
}

debian_changelog() {
  printf 'paxosd (%s) unstable; urgency=medium\n\n  * See NEWS.gz for the changes in each release.\n\n -- %s <%s>  %s\n' \
    "$version" "$MAINTAINER" "${DEBEMAIL:-}" "$(date --rfc-email --utc --reference=CHANGELOG.md)"
}

build() {
  local arch=$1 name=paxosd-$version-linux-$1 deb=$work/$1/deb
  lay_out "$arch" "$work/$name"
  mkdir -p "$deb/DEBIAN"
  cp --archive "$work/$name" "$deb/usr"

  packaging/add-system.sh "$work/$name" "${DEBIAN_ARCH[$arch]}"
  tar --create --gzip --file "$OUTPUT/$name.tar.gz" --directory "$work" --sort=name --owner=0 --group=0 "$name"
  echo "$OUTPUT/$name.tar.gz"

  mv "$deb"/usr/share/zsh/{site-functions,vendor-completions}
  debian_changelog | gzip --best --no-name >"$deb/usr/share/doc/paxosd/changelog.gz"
  sed "s/@VERSION@/$version/; s/@ARCH@/${DEBIAN_ARCH[$arch]}/; s/@SIZE@/$(du -sk "$deb/usr" | cut -f1)/" packaging/control \
    >"$deb/DEBIAN/control"
  echo "Maintainer: $MAINTAINER${DEBEMAIL:+ <$DEBEMAIL>}" >>"$deb/DEBIAN/control"
  (cd "$deb" && find usr -type f -exec md5sum {} +) >"$deb/DEBIAN/md5sums"
  install packaging/prerm.sh "$deb/DEBIAN/prerm"
  install packaging/reload-units.sh "$deb/DEBIAN/postinst"
  install packaging/reload-units.sh "$deb/DEBIAN/postrm"
  name=paxosd_${version}_${DEBIAN_ARCH[$arch]}.deb
  dpkg-deb --root-owner-group -Zgzip -z6 --build "$deb" "$OUTPUT/$name" >/dev/null
  echo "$OUTPUT/$name"
}

require dpkg-deb 'Build on Debian or Ubuntu.'
require readelf 'Install binutils.'
version=$(node -p 'require("./package.json").version')
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

if [ "$#" -eq 0 ]; then download_runtime; fi
for archive in "$@"; do unpack_runtime "$archive"; done
npm pack --loglevel=error --ignore-scripts --pack-destination "$work" >/dev/null
mkdir -p "$OUTPUT"
for arch in x64 arm64; do
  if [ -e "$work/$arch" ]; then
    build "$arch"
  else
    echo "skipped $arch, which has no archive. Run: npm run package -- node-v$NODE_MAJOR.*-linux-$arch.tar.xz" >&2
  fi
done
