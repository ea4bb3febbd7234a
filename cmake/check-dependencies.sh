#!/usr/bin/env bash
# For systems without apt: lists the tools and libraries that the build needs and does not find.
# usage: check-dependencies.sh [--tests]     Exit status 1: something is missing.
set -uo pipefail

missing=()
has_program() { command -v "$1" >/dev/null; }
has_module() { pkg-config --exists "$1"; }
has_header() { "${CC:-cc}" -E -include "$1" -x c /dev/null >/dev/null 2>&1; }

# need program|module|header NAME WHAT
need() {
    case "$1" in
        program) has_program "$2" || missing+=("$3: the program $2") ;;
        module) has_module "$2" || missing+=("$3: the pkg-config module $2") ;;
        header) has_header "$2" || missing+=("$3: the header $2") ;;
    esac
}

need program "${CC:-cc}" "a C compiler"
need program cmake "CMake 3.22 or later"
need program ninja Ninja
[ "${1:-}" != --tests ] || need program python3 "Python 3.11 or later"
[ "${1:-}" != --tests ] || need program jq jq
need program pkg-config pkg-config
if has_program pkg-config; then
    need module libzmq ZeroMQ
    need module lmdb LMDB
    need module libxxhash xxHash
    need module yaml-0.1 LibYAML
    need module jansson Jansson
    need module libmicrohttpd libmicrohttpd
    need module libedit libedit
    need module gnutls GnuTLS
    need module libsodium libsodium
    need module libseccomp libseccomp
    need module hiredis hiredis
    need module zlib zlib
    need module lua5.1 "Lua 5.1"
    need module lua5.1-cjson "Lua CJSON, as a library"
    need module lua5.1-bitop "Lua BitOp, as a library"
    [ "${1:-}" != --tests ] || need module cmocka cmocka
fi
if has_program "${CC:-cc}"; then
    need header msgpack.h msgpack-c
    need header ev.h libev
    need header uthash.h uthash
    need header bsd/sys/tree.h libbsd
fi
[ "${#missing[@]}" -gt 0 ] || exit 0

echo "kv cannot be built, because this system has no apt and lacks the following." >&2
echo "Install each with its development files, and run make again:" >&2
printf '  %s\n' "${missing[@]}" >&2
exit 1
