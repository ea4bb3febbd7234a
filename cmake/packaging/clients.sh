#!/usr/bin/env bash
# clients.sh FOLDER: builds the client packages there: a wheel, an npm tarball, and in go/ the files
# of a module proxy. It works on copies, so the checkout stays clean. It needs the network only if
# TypeScript is not yet installed.
set -euo pipefail
root="$(realpath "$(dirname "$0")/../..")"
mkdir -p "$1"
out="$(realpath "$1")"
version="$(sed -n 's/^project(kv VERSION \([0-9.]*\) .*/\1/p' "$root/CMakeLists.txt")"
modules="$("$root/cmake/javascript-tools.sh")"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cd "$work"

# copy LANGUAGE FOLDER
copy() {
    mkdir -p "$2"
    cp -r "$root/client/$1/." "$root/LICENSE" "$2"
}

for file in python/pyproject.toml javascript/package.json; do
    grep -qE "version(\":| =) \"$version\"" "$root/client/$file" || {
        echo "clients: client/$file does not have the version $version of CMakeLists.txt; change it" >&2
        exit 1
    }
done

copy python python
/usr/bin/python3 -m pip wheel --quiet --no-index --no-build-isolation --no-cache-dir --wheel-dir "$out" ./python

copy javascript package
"$modules/.bin/tsc" --project package --typeRoots "$modules/@types" --skipLibCheck
tar -czf "$out/kvclient-$version.tgz" --owner=0 --group=0 package/{package.json,README.md,LICENSE,src}

module="$(sed -n 's/^module //p' "$root/client/go/go.mod")"
proxy="$out/go/$module/@v"
copy go "$module@v$version"
mkdir -p "$proxy"
# Go refuses a zip file that has entries for folders.
/usr/bin/python3 -c 'import sys, zipfile
with zipfile.ZipFile(sys.argv[1], "w", zipfile.ZIP_DEFLATED, strict_timestamps=False) as archive:
    for name in sys.argv[2:]:
        archive.write(name)' "$proxy/v$version.zip" "$module@v$version"/*
cp "$root/client/go/go.mod" "$proxy/v$version.mod"
echo "{\"Version\": \"v$version\"}" >"$proxy/v$version.info"
echo "v$version" >"$proxy/list"

ls -d "$out"/*
