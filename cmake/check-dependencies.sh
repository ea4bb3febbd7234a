#!/usr/bin/env bash
# For systems without apt: lists the tools and libraries that the build needs and does not find, and
# the command of dnf or pacman that installs them. CMake checks their versions.
# usage: check-dependencies.sh [--tests]     Exit status 1: something is missing that is not optional.
set -uo pipefail

if [[ "$OSTYPE" != linux* ]]; then
    echo "kv runs only on Linux. On this system, build its container with Docker or Podman:" >&2
    echo "  docker build -t kv -f cmake/packaging/container/Containerfile ." >&2
    echo "docs/operations/kubernetes.md says how to run it." >&2
    exit 1
fi

missing=() optional=() dnf=() pacman=()

# has program|module|header|file NAMES: one of the names, which "|" separates, is enough.
has() {
    local name names directory
    IFS='|' read -ra names <<<"$2"
    for name in "${names[@]}"; do
        case "$1" in
            program) command -v "$name" && return ;;
            module) pkg-config --exists "$name" && return ;;
            header) "${CC:-cc}" -E -include "$name" -x c /dev/null && return ;;
            file) for directory in /usr{,/local}/lib{,64,/*-linux-gnu}; do [ -e "$directory/$name" ] && return; done ;;
        esac
    done
    return 1
} >/dev/null 2>&1

# need KIND NAMES WHAT DNF PACMAN: the last two are packages, or "-" if there is none.
need() {
    has "$1" "$2" && return
    if [ -z "$only_for" ]; then
        missing+=("$3: the ${1/module/pkg-config module} ${2//|/ or }")
    else
        optional+=("$3, for $only_for")
    fi
    [ "$4" = - ] || dnf+=("$4")
    [ "$5" = - ] || pacman+=("$5")
}

only_for=""
need program "${CC:-cc}" "GCC 16 or Clang 22, or later" gcc gcc
need program cmake "CMake 4.4 or later" cmake cmake
need program ninja Ninja ninja-build ninja
need program pkg-config pkg-config pkgconf-pkg-config pkgconf
need module libzmq ZeroMQ zeromq-devel zeromq
need module lmdb LMDB lmdb-devel lmdb
need module libxxhash xxHash xxhash-devel xxhash
need module yaml-0.1 LibYAML libyaml-devel libyaml
need module jansson Jansson jansson-devel jansson
need module libmicrohttpd libmicrohttpd libmicrohttpd-devel libmicrohttpd
need module libedit libedit libedit-devel libedit
need module gnutls GnuTLS gnutls-devel gnutls
need module libsodium libsodium libsodium-devel libsodium
need module hiredis hiredis hiredis-devel hiredis
need module zlib zlib zlib-devel zlib
need header msgpack.h msgpack-c msgpack-devel msgpack-c
need header uthash.h uthash uthash-devel uthash
need header bsd/sys/tree.h libbsd libbsd-devel libbsd
if [ "${1:-}" = --tests ]; then
    need program python3 "Python 3.11 or later" python3 python
    need program jq jq jq jq
    need module cmocka cmocka libcmocka-devel cmocka
else
    only_for="make demo" need program jq jq jq jq
    only_for="make install" need program perl Perl perl-interpreter perl
    only_for="the gateway"
fi
need header ev.h libev libev-devel libev
need module libseccomp libseccomp libseccomp-devel libseccomp
need module "lua5.1|lua-5.1|lua51" "Lua 5.1" compat-lua-devel lua51
only_for="Lua procedures"
need module "lua5.4|lua-5.4|lua54|lua>=5.4" "Lua 5.4" lua-devel lua54
only_for="Redis scripts that use it"
need file lua/5.1/bit.so "Lua BitOp (luabitop in LuaRocks)" lua5.1-bitop -
need file lua/5.1/cjson.so "Lua CJSON (lua-cjson in LuaRocks)" - -

exec >&2
if [ "${#missing[@]}" -gt 0 ]; then
    echo "kv cannot be built, because this system has no apt and lacks the following."
    echo "Install each with its development files, and run make again:"
    printf '  %s\n' "${missing[@]}"
fi
if [ "${#optional[@]}" -gt 0 ]; then
    echo "These are missing, but optional:"
    printf '  %s\n' "${optional[@]}"
fi
if has program dnf && [ "${#dnf[@]}" -gt 0 ]; then
    echo "As root, try this untested command; RHEL also needs the repositories EPEL and CRB:"
    echo "  dnf install ${dnf[*]}"
elif has program pacman && [ "${#pacman[@]}" -gt 0 ]; then
    echo "As root, try this untested command:"
    echo "  pacman -S --needed ${pacman[*]}"
fi
[ "${#missing[@]}" = 0 ]
