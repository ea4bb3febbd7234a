#!/usr/bin/env bash
# keep_logs.sh DIRECTORY: copies the logs of all nodes and gateways below it into KV_LOGS, as they
# are at a test's first failed check. Later calls do nothing, and so does one without KV_LOGS.
[ -n "${KV_LOGS:-}" ] && mkdir "$KV_LOGS" 2>/dev/null && cd "$1" || exit 0
find . -maxdepth 6 -name proc -prune -o -type f \( -name log -o -name '*.log' -o -name '*err' \) ! -path '*/wal/*' \
    -exec cp --parents --no-preserve=mode -t "$KV_LOGS" {} + 2>/dev/null
exit 0
