#!/usr/bin/env bash
# Cross-compiles for arm64, and runs the quick unit tests and a cluster under qemu-user. The libraries
# and the build stay in build/systems for the next run.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/portable/systems.sh
need clang-22 aarch64-linux-gnu-ld qemu-aarch64
bootstrap arm64 --variant=extract --architectures=arm64 \
    --include="libgcc-$(dpkg-query -Wf '${Version}' gcc | grep -oP ':\K\d+')-dev,$(cmake/install-dependencies.sh --quick --list | grep -oE '\S+-dev' | sort | paste -sd ,)" "$(this_suite)"
root="$systems/arm64" build="$systems/arm64-build"
find "$root" -lname '/*' | while read -r link; do ln -sfnr "$root$(readlink "$link")" "$link"; done

export QEMU_LD_PREFIX="$root" PKG_CONFIG_SYSROOT_DIR="$root"
export PKG_CONFIG_LIBDIR="$root/usr/lib/aarch64-linux-gnu/pkgconfig:$root/usr/share/pkgconfig"
KV_WERROR=OFF cmake -G Ninja -B "$build" -DCMAKE_SYSTEM_NAME=Linux -DCMAKE_SYSTEM_PROCESSOR=aarch64 -DCMAKE_SYSROOT="$root" \
    -DCMAKE_C_COMPILER=clang-22 -DCMAKE_C_COMPILER_TARGET=aarch64-linux-gnu \
    -DCMAKE_CROSSCOMPILING_EMULATOR=qemu-aarch64 -DKV_COMPLETE=ON \
    -DCMAKE_FIND_ROOT_PATH_MODE_PROGRAM=NEVER -DCMAKE_C_FLAGS_RELWITHDEBINFO="-O1 -DNDEBUG" >/dev/null
cmake --build "$build" -j "$(nproc)" --target kv_installed kv_unit_tests

bash tests/portable/arm64_cluster.sh "$build/bin"
# client_lib and calls_lua_calls start another arm64 program. qemu-user has no seccomp for
# file_sandbox, and cannot set the SO_BUF_LOCK of socket_buffer.
ctest --test-dir "$build" --output-on-failure --no-tests=error -j "$(nproc)" -L '^unit$' -L '^quick$' \
    -E '^unit\.(client_lib|calls_lua_calls|file_sandbox|socket_buffer)$'
