#!/usr/bin/env bash
# A kernel that does not report or tune its TCP connections costs tuning, never service.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"
[ -f "$KV_BIN/libhint_shim.so" ] || skip "a build with a sanitizer cannot preload a library"
jq -nc 'range(50) | {op: "put", key: "k\(.)", value: ("x" * 20000)}' >"$work/puts"
without() { HINT_SHIM="$missing" LD_LIBRARY_PATH="$KV_BIN" LD_PRELOAD=libhint_shim.so "$@"; }

for missing in ioctl getsockopt setsockopt "ioctl getsockopt setsockopt"; do
    say "without $missing, a megabyte passes each connection"
    without start --nodes 2 --partitions 1
    expect 0 without kvctl pipe --timeout 30s <"$work/puts"
    same "puts" 50 "$(grep -c '"ok"' <<<"$out")"
    expect 0 redis-cli -u "redis://$(sed -n 's/^redis //p' "$KV_CLUSTER/gate/addresses")" < <(seq -f 'get k%g' 0 49)
    same "bytes through the gateway" $((50 * 20001)) "$(wc -c <<<"$out")"
    expect 0 kvctl cluster destroy
    [ "$failures" = 0 ] || break
done
done_
