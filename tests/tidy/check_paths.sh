#!/usr/bin/env bash
# Each page of the manual that a message, unit, comment or script names exists. Each page that a
# released program prints exists too, as a short page that leads to the new one if it has moved.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/tidy/files.sh
status=0
complain() { echo "check_paths: $*"; status=1; }

# What releases 0.1 to 0.5 print, below docs/. Add the pages that each new release prints.
released=(client cluster-file compatibility gate gate-http kvctl links log operations problems procedures security services
    storage operations/{install,kubernetes,recovery,scaling,troubleshooting})
for page in "${released[@]}"; do
    [ -s "docs/$page.md" ] || complain "docs/$page.md is missing, but a released program prints that path"
done

# A path begins with docs/, with the directory of the installed manual, or with one of its folders.
folders='use|clients|operations|reference|bench|internals'
while IFS=: read -r file line path; do
    path="${path#docs/}" path="docs/${path#kv-client/}"
    if [ ! -f "$path" ]; then
        [ -f "${path#docs/}" ] || complain "$file:$line names $path, which does not exist"
    elif is_short_page "$path"; then
        complain "$file:$line names $path, which has moved"
    fi
done < <(project_files '*' | grep -vE '\.md$|^tests/tidy/check_paths' |
    xargs grep -nHIoP "\b(docs|kv-client)/[\w/-]+\.md\b|(?<![\w/])($folders)/[\w/-]+\.md\b")

[ "$status" = 0 ] && echo "check_paths: ok"
exit "$status"
