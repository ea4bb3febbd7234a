#!/usr/bin/env bash
# run.sh BUILD [OPTION...]: builds the CMake target KV_TARGET, by default all, and runs the tests that
# the options select (runner/main.py), by default the quick ones.
# The last line is "N passed, N failed, N skipped". Exit status 1 if any failed.
set -uo pipefail
build="${1:-build}"
[ $# -gt 1 ] || set -- "$build" -L '^quick$'

# At a terminal, Ninja rewrites one line. A log gets every hundredth step, and all messages.
compile() {
    local command=(cmake --build "$build" -j "${JOBS:-$(nproc)}" --target "${KV_TARGET:-all}")
    if [ -t 1 ]; then
        "${command[@]}"
    else
        "${command[@]}" | sed -uE '/^\[[0-9]+00\//b; /^\[[0-9]+\/[0-9]+\] /d'
    fi
}

echo "Building the programs and tests."
if ! { cmake --preset release -B "$build" >/dev/null && compile; }; then
    echo "0 passed, 1 failed, 0 skipped"
    exit 1
fi
echo "The build took $SECONDS s."
exec env -u KV_TARGET python3 -B "$(dirname "$0")/runner/main.py" "$@"
