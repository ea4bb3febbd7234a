#!/usr/bin/env bash
# A kernel without an optional system call, or without /proc and /sys, costs tuning, never service.
# shellcheck source=tests/system/own_network.sh
. "$(dirname "$0")/own_network.sh"
[ -f "$KV_BIN/libhint_shim.so" ] || skip "a build with a sanitizer cannot preload a library"
cd "$work" || exit
jq -nc 'range(50) | {op: "put", key: "k\(.)", value: ("x" * 20000)}' >puts
export KV_ENDPOINTS=127.0.0.1:7400 KV_MEMORY_MIB=512
trap 'jobs -p | xargs -r kill; wait; finish' EXIT

serve() {
    "${without[@]}" kvd --dev --dir data --monitor 127.0.0.1:7480 2>log &
    node=$!
    await 20 kvctl ready 127.0.0.1:7480 || done_
}

for missing in /proc /sys madvise mincore fadvise64 fallocate sync_file_range timer_create getrandom \
    epoll_pwait2 sched_getaffinity fstatfs statfs getrusage prctl close_range; do
    say "without $missing"
    without=(env "HINT_SHIM=$missing" "LD_LIBRARY_PATH=$KV_BIN" LD_PRELOAD=libhint_shim.so)
    [[ "$missing" != /* ]] || without=(unshare -m sh -c "mount -t tmpfs none $missing && exec \"\$@\"" sh)
    serve
    expect 0 "${without[@]}" kvctl pipe --strict --timeout 30s <puts
    expect 0 "${without[@]}" kvctl lock k0 -- kvctl put k0 small
    expect 0 kvctl checkpoint
    expect 0 "${without[@]}" kvctl backup saved.kvb
    kill "$node"
    expect 0 wait "$node"

    # The pages of the checkpoint must now come from the disk.
    for file in data/state/*/data.mdb; do dd if="$file" iflag=nocache count=0 status=none; done
    serve
    expect 0 kvctl append k7 y
    expect 0 kvctl compact
    expect 0 curl -fsS --noproxy '*' http://127.0.0.1:7480/metrics
    "${without[@]}" kvgate >/dev/null &
    await 20 kvctl ready 127.0.0.1:7380
    same "a value" 20000 "$(redis-cli strlen k9)"
    # Confining Lua is no hint, and needs prctl.
    [ "$missing" = prctl ] || same "a script" small "$(redis-cli eval 'return redis.call("get", KEYS[1])' 1 k0)"
    kill $! "$node"
    wait
    rm -r data
done
done_
