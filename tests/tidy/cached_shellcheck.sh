#!/usr/bin/env bash
# cached_shellcheck.sh SCRIPT...: checks each script, from the top of the tree. A clean result is kept
# in the cache as an empty file. Its name is a hash of the checker's version and rules, of the script,
# and of every file that any of the scripts may source. A finding is never kept.
set -euo pipefail
cache="$("$(dirname "$0")/../../cmake/cache-directory.sh" shellcheck || true)"
inputs=(-name .shellcheckrc)
while read -r name; do
    inputs+=(-o -name "$name")
done < <(grep -hE '(^|[ ;(])(\. |source[ =])' "$@" | grep -oE '[A-Za-z0-9_.-]+\.sh' | sort -u)
common="$(shellcheck --version && find . \( -path ./build -o -name .git \) -prune -o -type f \( "${inputs[@]}" \) -exec sha256sum {} + | sort)"

status=0
for script; do
    entry="$cache/$(cat - "$script" <<<"$common ${SHELLCHECK_OPTS:-} $script" | sha256sum | cut -c 1-64)"
    if [ -n "$cache" ] && [ -e "$entry" ]; then
        continue
    elif ! shellcheck "$script"; then
        status=1
    elif [ -n "$cache" ]; then
        touch "$entry"
    fi
done
exit "$status"
