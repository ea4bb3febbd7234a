#!/usr/bin/env bash
# fresh_debian.sh SUITE [TARGET...]: what a new user does, on a minimal Debian that has only make.
# It runs `make demo` and `make install`, then the README's C program against the installed library,
# and then any further make targets. It needs root and Debian's mirror, and leaves nothing behind.
# If the cache can be written, the system also has ccache, and shares the cache.
set -euo pipefail
suite="$1"
project="$(realpath "$(dirname "$0")/../..")"

# In the new system, in the copy of the project.
as_new_user() {
    nice make # the first half of make demo; other tests may be running
    make demo
    make install
    ldconfig
    # shellcheck disable=SC2016 # the backquotes are Markdown
    sed -n '/^```c$/,/^```$/{/^```$/q; /^```/d; p}' README.md >/tmp/hello.c
    # shellcheck disable=SC2046 # as in the README
    cc /tmp/hello.c $(pkg-config --cflags --libs libkv) -o /tmp/hello
    export KV_CLUSTER=/tmp/cluster
    kvctl cluster start --timeout 60s
    /tmp/hello "$(kvctl status -o json --timeout 30s | jq -r '.nodes[0].endpoint | ltrimstr("tcp://")')"
    [ "$(kvctl get alice) $(kvctl get bob)" = "70 30" ]
    kvctl cluster destroy
    [ $# = 0 ] || make "$@"
}

if [ "$suite" = --inside ]; then
    as_new_user "${@:2}"
    exit
fi
if [ "$(id -u)" != 0 ]; then
    echo "fresh_debian: making a Debian system needs root; run it with sudo" >&2
    exit 77
fi

root="$(mktemp -d)"
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"
cache="$("$project/cmake/cache-directory.sh" objects || true)"
nice unshare -m mmdebstrap --quiet --variant=apt --include="make${cache:+,ccache}" --dpkgopt=force-unsafe-io "$suite" "$root"
cp -L /etc/hosts /etc/resolv.conf "$root/etc/"
mkdir -p "$root/root/kv" "$root/root/.cache/kv-build/objects"
tar -C "$project" --exclude=./build -c . | tar -C "$root/root/kv" --no-same-owner -x
# The namespaces end all mounts and processes with the command.
# shellcheck disable=SC2016 # the inner shell expands
unshare -mpf --kill-child bash -ec 'mount --bind "$0" "$0"; mount --rbind /dev "$0/dev"; mount -t proc proc "$0/proc"
    [ -z "$1" ] || mount --bind "$1" "$0/root/.cache/kv-build/objects"; exec chroot "$0" "${@:2}"' \
    "$root" "$cache" env -i -C /root/kv HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin ${KV_WERROR:+"KV_WERROR=$KV_WERROR"} \
    tests/operate/fresh_debian.sh --inside "${@:2}"
echo "fresh_debian: ok on $suite"
