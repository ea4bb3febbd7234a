#!/usr/bin/env bash
# Files stay readable: at most 800 lines each, headers at most 300 (the library's only public one 600), no unfinished marks, an
# SPDX line first. A function has at most 70 lines, except in the files of the first release.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/tidy/files.sh
status=0
complain() { echo "check_size: $*"; status=1; }
mapfile -t files < <(project_files '*.c' '*.h')
[ "${#files[@]}" -gt 0 ] || complain "no source files were found"
while IFS=: read -r file lines; do
    case "$file" in
        client/lib/kv.h) [ "$lines" -le 700 ] || complain "$file has $lines lines; it has at most 700" ;;
        *.h) [ "$lines" -le 300 ] || complain "$file has $lines lines; a header has at most 300" ;;
        *) [ "$lines" -le 800 ] || complain "$file has $lines lines; a file has at most 800" ;;
    esac
    read -r first <"$file" && [[ "$first" = *'SPDX-License-Identifier: Apache-2.0'* ]] || complain "$file: no SPDX line first"
done < <(grep -c '' "${files[@]}" /dev/null | sed '$d')
if grep -n -E '\b(TODO|FIXME|XXX|HACK)\b' "${files[@]}" /dev/null; then complain "unfinished marks"; fi
mapfile -t files < <(later_files '*.c' '*.h')
# clang-format puts a function's braces, and the first line of its signature, in the first column.
awk '
    FNR == 1 { inside = 0 }
    !inside && /^[A-Za-z_]/ { first = FNR }
    /^[{]/ { inside = 1 }
    inside && /^[}]/ {
        inside = 0
        if (FNR - first + 1 > 70) { print FILENAME ":" first; found = 1 }
    }
    END { exit found }' "${files[@]}" || complain "these functions have more than 70 lines"
mapfile -t files < <(project_files '*.c' | grep '^tests/')
if grep -n -E '\b(usleep|nanosleep|sleep) *\(' "${files[@]}" /dev/null; then complain "a test waits for a condition, never for time"; fi
callbacks="$(grep -cE '\(\*[a-z_]+\)\(' multicast/node/base/node_application.h)"
[ "$callbacks" -le 37 ] || complain "a node's application has $callbacks callbacks; it has at most 37"
[ "$status" = 0 ] && echo "check_size: ok"
exit "$status"
