#!/bin/sh
# compile-cached.sh COMPILER ARGUMENT...: compile through ccache if it is installed and the cache
# can be written. Paths are made relative to the checkout, so that all clones share their objects.
if command -v ccache >/dev/null && cache="$("${0%/*}/cache-directory.sh" objects)"; then
    # In the list of an object's headers, ccache leaves a path absolute if it has an escaped
    # character. Another checkout would then watch this one's headers, so this one shares nothing.
    # The namespace hides such entries that version 0.7 has made.
    top="${0%/cmake/*}"
    case "$top" in *[!A-Za-z0-9/._+@-]*) top="" ;; esac
    # Only with CCACHE_DEPEND does ccache notice a change of a file that #embed includes.
    # Builds with and without -Werror share an object only if the compiler had nothing to say.
    said="$(CCACHE_DIR="$cache" CCACHE_BASEDIR="$top" CCACHE_NAMESPACE=2 CCACHE_DEPEND=1 \
        CCACHE_COMPILERCHECK=content CCACHE_IGNOREOPTIONS=-Werror ccache "$@" 2>&1)" &&
        [ -z "$said" ] && exit
fi
exec "$@"
