#!/usr/bin/env bash
# All C code is formatted as .clang-format says. clang-format does not wrap comments, so the width of
# lines is checked separately, in the files that are not in released_files.txt.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/tidy/files.sh
rewritten='multicast/net/net\(_internal\)\?\.h' # of the first release too, though they are linted
later_files '*.c' '*.h' | grep -vx "$rewritten" | xargs awk '
    length > 100 { print "check_format: " FILENAME ":" FNR " is wider than 100 columns"; failed = 1 }
    END { exit failed }'
if ! command -v clang-format-22 >/dev/null; then
    echo "check_format: clang-format-22 is not installed" >&2
    exit 1
fi
project_files '*.c' '*.h' | xargs clang-format-22 --dry-run -Werror
echo "check_format: ok"
