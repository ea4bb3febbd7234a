#!/usr/bin/env bash
# The clients of a release keep working while a bucket migrates in parts.
if [ ! -e "${KV_RELEASED:?}/built" ]; then
    echo "skipped: $KV_RELEASED is not built; that needs a clone with history"
    exit 77
fi
exec bash "$(dirname "$0")/../stories/large_buckets.sh"
