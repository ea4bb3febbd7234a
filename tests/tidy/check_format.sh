#!/usr/bin/env bash
# All C code is formatted as .clang-format says.
set -euo pipefail
cd "$(dirname "$0")/../.."
if ! command -v clang-format >/dev/null; then
    echo "check_format: clang-format is not installed" >&2
    exit 1
fi
if [[ "$(clang-format --version)" != *"version 14."* ]]; then
    echo "check_format: skipped; the format is that of clang-format 14, and other versions differ in details"
    exit 77
fi
. tests/tidy/files.sh
project_files '*.c' '*.h' | xargs clang-format --dry-run -Werror
echo "check_format: ok"
