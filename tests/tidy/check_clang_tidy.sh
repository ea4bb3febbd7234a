#!/usr/bin/env bash
# Every C file and header that is not listed in released_files.txt passes the checks of .clang-tidy.
# usage: check_clang_tidy.sh [BUILD [FILE...]]     BUILD has compile_commands.json; default: build
# ANALYZER_NODES bounds the paths that are followed in a function; `make lint` takes clang's own bound, and some minutes more.
set -euo pipefail
cd "$(dirname "$0")/../.."
build="${1:-build}"
if ! command -v clang-tidy-22 >/dev/null; then
    echo "check_clang_tidy: clang-tidy-22 is not installed" >&2
    exit 1
fi

. tests/tidy/files.sh

headers="/($(later_files '*.h' | paste -sd '|'))\$"
if [ $# -gt 1 ]; then sources=("${@:2}"); else mapfile -t sources < <(later_files '*.c'); fi
# The build may be gcc's, with warnings that clang does not know.
printf '%s\n' "${sources[@]}" |
    /usr/bin/python3 -B tests/tidy/cached_clang_tidy.py "$build" "$headers" --quiet \
        --extra-arg={-Xclang,-analyzer-config,-Xclang,"max-nodes=${ANALYZER_NODES:-20000}"} --extra-arg=-Wno-unknown-warning-option
