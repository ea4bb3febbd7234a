#!/usr/bin/env bash
# Groups with the same voters share a leader, and no client notices when leaders spread or gather.
# [leaders.md]
. "$(dirname "$0")/lib.sh"
unset KV_SPREAD_LEADERS

leaders_are() { status_is "[.groups[].leader] == [$1]"; }
transfers() { cat "$KV_CLUSTER"/node-*/log | grep -c 'transfers the leadership'; }

# count: increments keys of all partitions until the file `busy` is gone.
count() {
    while [ -e "$work/busy" ]; do
        printf '{"op":"incr","key":"count%d"}\n' {1..12}
        echo >>"$work/rounds"
        sleep 0.05
    done | kvctl pipe --timeout 60s >/dev/null
}

say "a new cluster begins with one leader"
start --nodes 3 --partitions 3
await 60 leaders_are 1,1,1,1
if is_timed; then
    say "a write that waits for a lock is no load"
    token="$(kvctl lock held --ttl 1h)"
    kvctl put held 1 --timeout 6s 2>/dev/null
    expect 0 kvctl unlock "$token"
    same "transfers" 0 "$(transfers)"
fi

touch "$work/busy"
count &
counter=$!

say "one saturated node spreads the leaders, and its load is forgotten with it"
KV_SPREAD_LEADERS=1 expect 0 kvctl cluster restart 3 --timeout 60s
await 90 leaders_are 1,2,3,1
# [LT3] Leaders gather only when the load has fallen to half, so it needs a peak.
expect 0 kvbench counter --clients 64 --seconds 2 --timeout 60s
expect 0 kvctl cluster kill 3
await 90 leaders_are 1,1,1,1

say "a preference comes first, and moves only its own group"
expect 0 kvctl leader prefer 2 --group 0
await 60 leaders_are 2,1,1,1

rm "$work/busy"
expect 0 wait "$counter"
same "every increment counts once" "$(wc -l <"$work/rounds")" "$(for i in {1..12}; do kvctl get "count$i"; done | sort -u)"
done_
