#!/usr/bin/env bash
# Disk space comes back, by kvctl compact and automatically, and neither a crash nor a full disk
# during a compaction loses a key.
. "$(dirname "$0")/../system/lib.sh"
eager="--checkpoint-mib 1 --checkpoint-seconds 1 --write-buffer-mib 2"
keys=20000

# is_below GROUP KIB: the size of its files on disk.
is_below() { [ "$(du -sk "$KV_CLUSTER/node-1/data/state/$1" | cut -f 1)" -lt "$2" ]; }
content() { kvctl scan --prefix user --limit 100000 --timeout 60s | cksum; }
has_exited() { ! grep -qs "^State:.[^Z]" "/proc/$(cat "$KV_CLUSTER/node-1/pid")/status"; }
restart() { expect 0 kvctl cluster restart 1 --timeout 60s; }

KVD_OPTIONS="$eager" start --nodes 1 --partitions 2
expect 0 kvbench run -w put -n "$keys" -c 64 --load-only --timeout 60s
wanted="$(content)"

say "a packed row of 123 bytes takes less than 200"
expect 0 kvctl compact -o json
same "a row for the node" '[1]' "$(jq -c '.result | map(.node)' <<<"$out")"
expect 0 is_below 1 $((keys * 200 / 2 / 1024))
same "content" "$wanted" "$(content)"
expect 2 kvctl compact 2
expect 2 kvctl compact all

say "while it serves"
kvbench run -w a -n "$keys" --no-load -c 8 --operations 5000 --timeout 60s -o json >"$work/bench" &
bench=$!
for _ in 1 2 3; do expect 0 kvctl compact; done
expect 0 wait "$bench"
same "failed operations" 0 "$(jq .run.failed "$work/bench")"
expect 0 kvctl compact
wanted="$(content)"

for point in state.after_make state.before_commit state.between_renames; do
    say "a full disk at $point"
    KV_FAILPOINTS="$point=nospace@1+" restart
    expect 8 kvctl compact
    has "the message" "no room for a copy" "$err"
    same "nothing is left behind" "0 1 2" "$(cd "$KV_CLUSTER/node-1/data/state" && echo *)"
    same "content" "$wanted" "$(content)"
done

for point in state.after_make state.between_renames; do
    say "a crash at $point"
    KV_FAILPOINTS="$point=kill@2" restart
    expect 0 kvctl put "$point" 1 --timeout 60s
    kvctl compact >/dev/null 2>&1 &
    await 60 has_exited
    kill -KILL $! 2>/dev/null
    wait $! 2>/dev/null
    restart
    same "content" "$wanted" "$(content)"
    expect 0 kvctl get "$point" --timeout 60s
done

say "a retired partition gives its space back automatically"
KVD_OPTIONS="$eager" restart
expect 0 kvctl partition retire 1 --timeout 120s
await 120 is_below 1 500
same "content" "$wanted" "$(content)"
done_
