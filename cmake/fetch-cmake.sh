#!/usr/bin/env bash
# fetch-cmake.sh DIRECTORY: puts cmake and ctest into DIRECTORY/bin, from the backports of Debian 13 at
# this system's mirror. They get their own copy of that release's libraries, so they run on Debian 12
# too. This needs no root, and changes neither the system's packages nor its sources.
set -euo pipefail
root="$1/cmake" state="$(mktemp -d)"
trap 'rm -rf "$state"' EXIT
# shellcheck disable=SC2016 # apt expands it
mirror="$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)"
[ -n "$mirror" ]

mkdir -p "$state"/{lists,archives}/partial
touch "$state/status"
printf 'deb %s %s main\n' "$mirror" trixie "$mirror" trixie-backports >"$state/sources.list"
apt=(apt-get -qq -o Dir::State="$state" -o Dir::State::status="$state/status" -o Dir::Cache="$state"
    -o Dir::Etc::SourceList="$state/sources.list" -o Dir::Etc::SourceParts=- -o APT::Sandbox::User="$(id -un)")
"${apt[@]}" update
"${apt[@]}" install -y --download-only --no-install-recommends -t trixie-backports cmake

rm -rf "$root"
mkdir -p "$root" "$1/bin"
for package in "$state"/archives/*.deb; do dpkg-deb -x "$package" "$root"; done
loader=("$root"/usr/lib/*-linux-gnu/ld-linux*)
for program in cmake ctest; do
    patchelf --set-interpreter "${loader[0]}" --force-rpath --set-rpath "${loader[0]%/*}" "$root/usr/bin/$program"
    ln -sf "$root/usr/bin/$program" "$1/bin"
done
