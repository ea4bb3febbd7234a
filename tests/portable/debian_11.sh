#!/usr/bin/env bash
# The demo and the quick tests on Debian 11, whose libraries are the oldest that kv accepts, and then
# builds that lack some of them. GCC, CMake and the tests' tools are conda-forge's. The system stays
# in build/systems for the next run.
set -euo pipefail
cd "$(dirname "$0")/../.."

# Debian 11 has glibc 2.31, so kv does not support it. These stand in for what kv takes from 2.34.
extend_glibc() {
    export LDFLAGS="-pthread -Wl,--push-state,--no-as-needed,-ldl,-lrt,--pop-state"
    [ ! -f /usr/local/include/spawn.h ] || return 0
    cat >/usr/local/include/unistd.h <<'END'
#include_next <unistd.h>
#define SYS_epoll_pwait2 441
#define closefrom(first) for (int fd_ = (first); fd_ < 1024; fd_++) close(fd_)
END
    cat >/usr/local/include/string.h <<'END'
#include_next <string.h>
#define strerrordesc_np strerror
END
    cat >/usr/local/include/spawn.h <<'END'
#include_next <spawn.h>
#define posix_spawn_file_actions_addclosefrom_np(actions, first) \
    ({ for (int fd_ = (first); fd_ < 1024; fd_++) posix_spawn_file_actions_addclose(actions, fd_); 0; })
END
}

# without [PACKAGE...]: apt cannot install these, and CMake forgets what it has found.
without() {
    printf 'Package: none %s\nPin: version *\nPin-Priority: -1\n' "$*" >/etc/apt/preferences
    apt-get remove -y -qq "$@" >/dev/null
    cmake/install-dependencies.sh --demo
    rm -f build/CMakeCache.txt build/bin/kvgate
    cmake --preset release -DCMAKE_C_FLAGS_RELWITHDEBINFO="-O1 -DNDEBUG" >/dev/null
}

check_lua_modules() {
    local port
    # A module of other distributions has no soname.
    mkdir -p /usr/local/lib/lua/5.1
    cc -shared -u luaopen_bit -l:liblua5.1-bitop.a -o /usr/local/lib/lua/5.1/bit.so
    without lua-{cjson,bitop}{,-dev}
    make install PREFIX=/tmp/modules >/dev/null
    port="$(/tmp/modules/bin/kvctl cluster start --dir /tmp/cluster --timeout 60s | sed -n 's/^redis .*://p')"
    redis-cli -p "$port" eval 'return bit.bor(1, 2)' 0 | grep -x 3
    redis-cli -p "$port" eval 'return cjson.encode(1)' 0 | grep "built without the Lua module 'cjson'"
    /tmp/modules/bin/kvctl cluster destroy --dir /tmp/cluster
}

inside() {
    local status=0
    rm -rf /tmp/{cluster,modules,partial} /usr/local/lib/lua
    extend_glibc
    without
    cmake/install-dependencies.sh --quick
    ln -sf "$(command -v python3.11)" /usr/bin/python3
    KV_COMPLETE=ON make demo
    # The node simulator replaces stat, which has another name before glibc 2.33.
    KV_TARGET=kv_quick tests/run.sh build -L '^quick$' -E '^sim\.node_' || status=1
    check_lua_modules
    without libseccomp-dev libev-dev
    make demo | grep "this build has no gateway"
    make install PREFIX=/tmp/partial >/dev/null
    [ -z "$(find /tmp/partial -name 'kvgate*' ! -name '*.md')" ]
    exit $status
}

[ "${1:-}" != --inside ] || inside
. tests/portable/systems.sh
need micromamba
bootstrap debian-11 --variant=apt --include=make --dpkgopt=force-unsafe-io bullseye
use_tools debian-11 gcc_impl_linux-64=16 cmake=4.4 python=3.11 redis-py=4 jsonschema curl redis-server=7.0
root="$systems/debian-11" tools="${PATH%%/bin:*}"
cp -L /etc/hosts /etc/resolv.conf "$root/etc/"
mkdir -p "$root/kv" "$root$tools"
ln -sf "$tools"/bin/{cmake,ctest,python3.11,curl,redis-server,redis-cli} "$root/usr/local/bin"
printf '#!/bin/sh\nexec %s --sysroot=/ "$@"\n' "$tools/bin/x86_64-conda-linux-gnu-gcc" | install /dev/stdin "$root/usr/local/bin/cc"
find "$root/kv" -mindepth 1 -maxdepth 1 ! -name build -exec rm -rf {} +
tar --exclude=./build --exclude=./.git -c . | tar -C "$root/kv" --no-same-owner -x
# shellcheck disable=SC2016 # the inner shell expands
unshare -mpf --kill-child bash -ec 'mount --bind "$0" "$0"; mount --rbind /dev "$0/dev"; mount -t proc proc "$0/proc"
    mount --bind -r "$1" "$0$1"; exec chroot "$0" "${@:2}"' \
    "$root" "$tools" env -i HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin /kv/tests/portable/debian_11.sh --inside
echo "debian_11: ok"
