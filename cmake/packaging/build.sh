#!/usr/bin/env bash
# build.sh BUILD OUT: Debian packages of a finished build, in OUT.
# Their version is the programs', and the time of the last commit, so that a later build is an upgrade; or $KV_DEB_VERSION.
set -euo pipefail
here="$(dirname "$(realpath "$0")")"
mkdir -p "$2"
out="$(realpath "$2")" work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
KV_BUILD="$(realpath "$1")"
export KV_BUILD DEB_BUILD_OPTIONS=noautodbgsym DEB_RULES_REQUIRES_ROOT=no
time="@${SOURCE_DATE_EPOCH:-$(git -C "$here" log -1 --format=%ct 2>/dev/null || date +%s)}"
version="${KV_DEB_VERSION:-$("$KV_BUILD/bin/kvd" --version | cut -d ' ' -f 2)+$(date -ud "$time" +%Y%m%d.%H%M%S)}"

umask 022
mkdir "$work/kv"
cd "$work/kv"
cp -r "$here/debian" .
cat >debian/changelog <<END
kv ($version) unstable; urgency=medium

  * See /usr/share/doc/kv-client/CHANGELOG.md.

 -- $(sed -n 's/^Maintainer: //p' debian/control)  $(date -Rud "$time")
END
debian/rules binary >../log 2>&1 || { cat ../log >&2; exit 1; }
for package in ../*.deb; do
    name="${package#../}"
    rm -f "$out/${name%%_*}"_*.deb
    mv "$package" "$out"
    echo "$out/$name"
done
