#!/usr/bin/env bash
# found.sh BUG TEST COMMAND...: the unit test passes, and fails once the bug is planted. The
# command, which replays the seed that first found the bug, passes too.
set -euo pipefail
"$2"
echo "with the bug $1:"
if env "KV_PLANTED_${1^^}=1" "$2"; then
    echo "$1: NOT FOUND"
    exit 1
fi
"${@:3}"
