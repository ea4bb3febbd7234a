#!/usr/bin/env bash
# leads.sh KVSIM_NODE_PLANTED CPU_SECONDS [BUG...]: chooses the leads of these planted bugs, or of
# all, and stores each in leads.inc at once. CPU_SECONDS limits each search for a better scenario.
set -euo pipefail
program="$1" seconds="$2" bugs=("${@:3}")
file="$(dirname "$0")/leads.inc"
((${#bugs[@]} > 0)) || mapfile -t bugs < <("$program" --help | awk '/^      [a-z]/ { print $1 }')
status=0
for bug in "${bugs[@]}"; do
    output="$("$program" --all-planted --planted "$bug" --first 1 --choose-leads \
        --cpu-seconds "$seconds")" || status=1
    echo "$output"
    row="$(grep '^{' <<<"$output")" || continue
    rows="$({ sed "/^{/!d; /^{\"$bug\"/d" "$file" && echo "$row"; } | LC_ALL=C sort)"
    heading="$(grep -v '^{' "$file")"
    printf '%s\n' "$heading" "$rows" >"$file"
done
exit "$status"
