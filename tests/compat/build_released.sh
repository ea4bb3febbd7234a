#!/usr/bin/env bash
# build_released.sh DIR: the programs of the released version (commit f6f0752) in DIR/bin, its source in DIR/released. Once.
# The archive is `git archive --prefix=released/ f6f0752 | xz -9e`: a checkout may have no history.
set -euo pipefail

mkdir -p "$1"
[ -e "$1/built" ] && exit 0
archive="$(realpath "$(dirname "$0")/released.tar.xz")"
cd "$1"
cmake -E tar xf "$archive"
cmake -S released -B . -G Ninja -DCMAKE_BUILD_TYPE=RelWithDebInfo -DKV_TESTS=OFF >/dev/null
cmake --build . --target kvd kvctl kvbench >build.log || { cat build.log; exit 1; }
touch built
