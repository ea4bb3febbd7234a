#!/usr/bin/env bash
# Each page of the manual that a message, unit, comment or script names exists.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/tidy/files.sh
status=0
complain() { echo "check_paths: $*"; status=1; }

# A path begins with docs/, with the directory of the installed manual, or with one of its folders.
folders='use|clients|operations|reference|bench|internals'
while IFS=: read -r file line path; do
    path="${path#docs/}" path="docs/${path#kv-client/}"
    [ -f "$path" ] || [ -f "${path#docs/}" ] || complain "$file:$line names $path, which does not exist"
done < <(project_files '*' | grep -vE '\.md$|^tests/tidy/check_paths' |
    xargs grep -nHIoP "\b(docs|kv-client)/[\w/-]+\.md\b|(?<![\w/])($folders)/[\w/-]+\.md\b")

[ "$status" = 0 ] && echo "check_paths: ok"
exit "$status"
