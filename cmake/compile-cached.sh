#!/bin/sh
# compile-cached.sh COMPILER ARGUMENT...: compile through ccache if it is installed and the cache
# can be written. Paths are made relative to the checkout, so that all clones share their objects.
if command -v ccache >/dev/null && cache="$("${0%/*}/cache-directory.sh" objects)"; then
    CCACHE_DIR="$cache" CCACHE_BASEDIR="${0%/cmake/*}" CCACHE_COMPILERCHECK=content \
        CCACHE_DEPEND=1 exec ccache "$@"
fi
exec "$@"
