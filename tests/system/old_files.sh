# shellcheck shell=bash
# Sourced in place of lib.sh: a cluster whose checkpoint files have unpadded keys, so that LMDB can
# refuse to split a page. No program creates such files any more, so they come from stored data.

# Stored clusters name their ports, so they get a network of their own, also without root.
if [ -z "${KV_OWN_NETWORK:-}" ] && [ "$EUID" != 0 ] && PATH="$PATH:/usr/sbin:/sbin" unshare -rn ip link set lo up 2>/dev/null; then
    exec unshare -r bash "$0" "$@"
fi
# shellcheck source=tests/system/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

# start_stored FIXTURE: starts the cluster of that archive, and deletes its keys. The arrays `short`,
# `long` and `between` then have keys of partition 1: the last ones force the split after the others.
# shellcheck disable=SC2034 # for the caller
start_stored() {
    local release="${1##*_}" stem
    [ -n "${KV_OWN_NETWORK:-}" ] || skip "it needs a network of its own"
    tar -xJf "$(dirname "${BASH_SOURCE[0]}")/../compat/stored/archives/$release/$1.tar.xz" -C "$work" --no-same-owner || exit 1
    grep -rlIZ @WORK@ "$work" | xargs -0r sed -i "s|@WORK@|$work|g"
    unset KV_SECURE
    start --timeout 60s
    [ ! -e "$work/expected/token" ] || expect 0 kvctl unlock "$(cat "$work/expected/token")" --timeout 60s
    expect 0 kvctl txn --timeout 60s <<<delete-all
    stem="$(printf '%0227d' 0)"
    mapfile -t short < <(in_first 24 z{a..z} y{a..z} x{a..z} w{a..z})
    mapfile -t long < <(in_first 17 "$stem"{100..199})
    mapfile -t between < <(in_first 3 "${long[5]}"00000000{10..49})
}

# in_first COUNT KEY...: the first of these keys whose home is partition 1.
in_first() { kvctl where "${@:2}" --timeout 60s | awk -v count="$1" '$2 == 1 && count-- > 0 { print $1 }'; }
