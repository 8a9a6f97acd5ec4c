# shellcheck shell=bash
# What the scripts of a release share. They source it first. CONTRIBUTING.md, "Make a release", has the procedure.
set -eu -o pipefail
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)

# The version that the program reports. A release's version is this one, with a suffix unless the release is final.
source_version=$(sed -n 's/^project(bellhop VERSION \([0-9.]*\) .*/\1/p' "$ROOT/CMakeLists.txt")
pre_release_pattern='(alpha|beta|rc)\.(0|[1-9][0-9]*)'
architectures=(amd64 arm64)
debians=(12 13)

# fail MESSAGE [STATUS]
fail() {
  echo "deploy/release/${0##*/}: $1" >&2
  exit "${2:-1}"
}

# The comment at the top of the script.
if [[ ${1:-} == -h || ${1:-} == --help ]]; then
  sed -n '2,/^$/s/^# \{0,1\}//p' "$0"
  exit 0
fi

# name_release OWNER/REPOSITORY VERSION: checks both, and sets `repository`, `version` and `image`.
# shellcheck disable=SC2034
name_release() {
  [[ $1 =~ ^[A-Za-z0-9-]+/[A-Za-z0-9._-]+$ ]] || fail "'$1' is not a GitHub repository, such as acme/bellhop" 2
  [[ $2 =~ ^"$source_version"(-($pre_release_pattern|rehearsal))?$ ]] ||
    fail "the version is '$2', but CMakeLists.txt allows $source_version, or a pre-release like $source_version-rc.1" 2
  repository=$1 version=$2
  image=ghcr.io/${1,,}  # a registry allows no capitals
}

# The files' names have no tilde, because GitHub would rename them, and SHA256SUMS would no longer fit.
package_file() { echo "bellhop_${version}_$1_debian$2.deb"; }
archive_file() { echo "bellhop-$version-linux-$1.tar.gz"; }
image_file() { echo "bellhop_${version}_$1_image.tar"; }
# symbols_file FILE: where the debug symbols of one of those are.
symbols_file() {
  case $1 in
    *.deb) echo "bellhop-dbgsym_${1#bellhop_}" ;;
    *) echo "${1%.tar*}.debug" ;;
  esac
}

# The files that deploy/release/build makes, on all machines together.
built_files() {
  local architecture debian file
  for architecture in "${architectures[@]}"; do
    for debian in "${debians[@]}"; do package_file "$architecture" "$debian"; done
    archive_file "$architecture"
    image_file "$architecture"
  done | while read -r file; do
    echo "$file"
    symbols_file "$file"
  done
}
