#!/usr/bin/env bash
# build_released.sh VERSION DIR [CFLAGS]: builds the programs of a released version into DIR/bin, from
# the repository's history. Its source stays in DIR/released. A finished build is not repeated,
# and other checkouts take its programs from the cache.
# CFLAGS defaults to what compiles fastest. Exit status 77: this checkout lacks the commit.
set -euo pipefail

version="$1" directory="$2" flags="${3:--O0}"
case "$version" in
    0.1) commit=f6f075228515d70d116d5738944180775741dc8d targets=(kvd kvctl kvbench) ;;
    0.2) commit=b6bc14507df6be787cb5966cf779f41f73314c81 targets=(kvd kvctl kvbench kvgate kvcounter kv_static) ;;
    0.3) commit=f1eefcdc213d3e71c1dcf7408b665dc91f533bb2 targets=(kvd kvctl kvbench kvgate kvcounter kv_static) ;;
    0.4) commit=b0b7fe125bac5dfe1cf5303e11ff47582cec3fe4 targets=(kvd kvctl kvbench kvgate kvcounter kv_static) ;;
    0.5) commit=01991657e5a566aec3617aeda4aa4d1811a51c4c targets=(kvd kvctl kvbench kvgate kvcounter kv_static) ;;
    0.6) commit=c421bc9a3c8b8267b3878ed43d2138184a86d54b targets=(kvd kvctl kvbench kvgate kvcounter kv_static) ;;
    0.7) commit=31fa74fccc84bd8b39a256fec954a788537b3f80 targets=(kvd kvctl kvbench kvgate kvcounter kv_static) ;;
    0.8) commit=60643aceea936495ba036e0cc5ea2cf41c8b8a5c targets=(kvd kvctl kvbench kvgate kvcounter kv_static) ;;
    0.9) commit=4a61d63d0ee700c35172f7a2fc23a9685a1190c1 targets=(kvd kvctl kvbench kvgate kvcounter kv_static) ;;
    0.10) commit=76773870ee9908c2b56ec0b2d635483cd6a4a1a1 targets=(kvd kvctl kvbench kvgate kvcounter kv_static) ;;
    0.11) commit=8a57a600444be45aaa891a84c3949ae3188baf93 targets=(kvd kvctl kvbench kvgate kvcounter kv_static) ;;
    0.12) commit=90ef89d22843fadd17dd2f69b84615472da55c87 targets=(kvd kvctl kvbench kvgate kvcounter kv_static) ;;
    0.13) commit=5b483d3742bf9398b85cd497c6853e078817affd targets=(kvd kvctl kvbench kvgate kvcounter kv_static) ;;
    *) echo "unknown version '$version': the released ones are 0.1 to 0.13" >&2; exit 2 ;;
esac
[ "$(cat "$directory/built" 2>/dev/null)" = "$commit $flags ${targets[*]}" ] && exit 0

root="$(dirname "$0")/../.."
if ! git -C "$root" cat-file -e "$commit^{commit}"; then
    echo "cannot build version $version: commit $commit is not in this checkout." \
        "Use a full clone, or run 'git fetch --unshallow'." >&2
    exit 77
fi
mkdir -p "$directory/released"
rm -f "$directory/built"
git -C "$root" archive "$commit" | tar -x -C "$directory/released"

build() {
    # The releases look for msgpack-c under the name that it had until Debian 12.
    if ! pkg-config --exists msgpack; then
        mkdir -p pkgconfig
        printf '%s\n' "Name: msgpack" "Description: msgpack-c" "Version: 6" "Libs: -lmsgpack-c" >pkgconfig/msgpack.pc
        export PKG_CONFIG_PATH="$PWD/pkgconfig${PKG_CONFIG_PATH:+:$PKG_CONFIG_PATH}"
    fi
    # -w: a release cannot be corrected for the warnings of a later compiler.
    cmake -S released -B . -G Ninja -DCMAKE_BUILD_TYPE=Release -DKV_TESTS=OFF \
        -DCMAKE_C_FLAGS_RELEASE="$flags -DNDEBUG -w -Wno-incompatible-pointer-types" >/dev/null
    cmake --build . -j "$(nproc)" --target "${targets[@]}" >build.log || { cat build.log; exit 1; }
}

# Prints all that decides what the build makes.
inputs() {
    echo "$commit $flags ${targets[*]} ${CFLAGS:-} ${LDFLAGS:-}"
    declare -f build
    ${CC:-cc} -v 2>&1
    for library in libzmq gnutls libsodium libxxhash lmdb yaml-0.1 jansson libmicrohttpd hiredis libnghttp2; do
        pkg-config --modversion "$library" 2>/dev/null || echo none
    done
}

# The entry appears whole or not at all.
save() {
    local made=(bin)
    [ ! -f client/lib/libkv.a ] || made+=(client/lib/libkv.a)
    { tar -czf "$entry.$$" "${made[@]}" && mv "$entry.$$" "$entry"; } || rm -f "$entry.$$"
}

cache="$("$root/cmake/cache-directory.sh" releases || true)"
entry="$cache/$version-$(inputs | sha256sum | cut -c 1-32).tar.gz"
cd "$directory"
if [ -z "$cache" ]; then
    build
elif ! tar -xzf "$entry" 2>/dev/null; then
    rm -rf bin client/lib/libkv.a # of a damaged entry
    build
    save
fi
echo "$commit $flags ${targets[*]}" >built
