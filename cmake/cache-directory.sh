#!/bin/sh
# cache-directory.sh NAME: print the folder NAME of the cache that all checkouts share.
# Exit status 1 if it cannot be written; the caller then works without a cache.
# Every entry is keyed by its content, so the cache may be deleted between any two runs.
directory="${KV_CACHE:-${XDG_CACHE_HOME:-${HOME:-/dev/null}/.cache}/kv-build}/$1"
[ -d "$directory" ] || mkdir -p "$directory" 2>/dev/null
[ -d "$directory" ] && [ -w "$directory" ] && echo "$directory"
