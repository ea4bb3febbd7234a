#!/usr/bin/env bash
# Each page of the manual that a message, unit, comment or script names exists. Each page that a
# released program prints exists too: if it has moved, the installation makes a short page for it.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/tidy/files.sh
status=0
complain() { echo "check_paths: $*"; status=1; }

generated="$(mktemp -d)"
trap 'rm -r "$generated"' EXIT
cmake/packaging/old_pages.sh "$generated"
for page in "$generated"/*; do
    [ ! -e "docs/${page##*/}" ] || complain "docs/${page##*/} exists, but the index lists it among the old names"
done

# What releases 0.1 to 0.11 print, below docs/. Add the pages that each new release prints.
released=(client cluster-file compatibility gate gate-http kvctl links log operations problems procedures security services
    storage bench/{data,order-entry,size} clients/{http,packages} internals/{log,storage,transports} use/{procedures,retries}
    operations/{README,balancing,clocks,install,kubernetes,mirror,network,overload,recovery,scaling,security,services,troubleshooting,upgrade}
    reference/{compatibility,permissions,problems})
for page in "${released[@]}"; do
    [ -s "docs/$page.md" ] || [ -s "$generated/$page.md" ] ||
        complain "docs/$page.md is missing, but a released program prints that path; add it to the old names in docs/README.md"
done

# A path begins with docs/, with the directory of the installed manual, or with one of its folders.
folders='use|clients|operations|reference|bench|internals'
while IFS=: read -r file line path; do
    path="${path#docs/}" path="docs/${path#kv-client/}"
    [ -f "$path" ] || [ -f "${path#docs/}" ] || complain "$file:$line names $path, which does not exist"
done < <(project_files '*' | grep -vE '\.md$|^tests/tidy/check_paths' |
    xargs grep -nHIoP "\b(docs|kv-client)/[\w/-]+\.md\b|(?<![\w/])($folders)/[\w/-]+\.md\b")

[ "$status" = 0 ] && echo "check_paths: ok"
exit "$status"
