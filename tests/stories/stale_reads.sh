#!/usr/bin/env bash
# A replica that is empty or replaying leaves stale reads to the others, and one that restarts
# without a majority answers them from its checkpoint.
# shellcheck disable=SC2317 # await and expect call the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KV_LINK_FAULTS="$work/faults" KVD_OPTIONS="--keep-leaders"

misses() { for _ in {1..20}; do kvctl get "$1" --stale --endpoints "$third" --timeout 30s >/dev/null 2>&1 || echo; done | wc -l; }
fill() { for i in {1..20}; do printf '{"op":"put","key":"k%s","value":"%0100000d"}\n' "$i" 0; done | kvctl pipe --strict --timeout 60s; }
return_slowly() {
    echo "3 bytes_per_second=200000" >"$KV_LINK_FAULTS"
    kvctl cluster restart 3 --timeout 1s >/dev/null 2>&1
    await 60 status_is 'any(.findings[]; .kind == "catching_up" and .done_bytes > 100000) or .groups[1].members[2].keys == 21'
    same "stale reads that miss an old key" 0 "$(misses old)"
    rm "$KV_LINK_FAULTS"
    await 60 kvctl status
}

start --nodes 3 --partitions 1
third="$(status_of '.nodes[2].endpoint')"

say "a replica that replays"
expect 0 kvctl cluster kill 3
expect 0 fill
expect 0 kvctl put old 1 --timeout 30s
return_slowly

say "a replica that is rebuilt"
expect 0 kvctl cluster kill 3
rm -r "$KV_CLUSTER/node-3/data"
return_slowly

say "a replica that is alone"
expect 0 kvctl checkpoint 3 --timeout 60s
expect 0 kvctl cluster kill 1 2 3
kvctl cluster restart 3 --timeout 1s >/dev/null 2>&1
expect 0 kvctl get old --stale --timeout 60s
done_
