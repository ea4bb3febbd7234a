#!/usr/bin/env bash
# old_pages.sh DIRECTORY: released programs print the paths of pages that have since moved. This writes
# a short page into DIRECTORY for each row of the table "Old names" in the manual's index.
set -euo pipefail
# shellcheck disable=SC2016 # the backticks are Markdown
sed -n '/^## Old names$/,$s/^| `\(.*\.md\)` | \(.*\) |$/\1 \2/p' "$(dirname "$0")/../../docs/README.md" |
    while read -r name links; do
        printf '# This page has moved\n\nSee %s.\n' "$links" >"$1/$name"
    done
