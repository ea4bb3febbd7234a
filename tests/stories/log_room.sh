#!/usr/bin/env bash
# Nodes whose disk fills faster than they look at it answer NO_SPACE, stay up, and lose nothing.
. "$(dirname "$0")/../system/lib.sh"

mkdir -p "$KV_CLUSTER"
mount -t tmpfs -o size=100m kv-test "$KV_CLUSTER" 2>/dev/null || { echo "skipped: cannot mount a small file system"; exit 77; }
trap 'mount -o remount,size=400m "$KV_CLUSTER"; finish 2>/dev/null; umount -l "$KV_CLUSTER"; rm -rf "$work"' EXIT
export KVD_OPTIONS="--reserve-mib 8 --checkpoint-mib 8 --segment-mib 4"

value="$(head -c 100000 /dev/zero | tr '\0' v)"
load() { # PREFIX COUNT
    for i in $(seq "$2"); do echo "{\"id\":\"$1$i\",\"op\":\"put\",\"key\":\"$1$i\",\"value\":\"$value\"}"; done |
        kvctl pipe --timeout 100ms >>"$work/answers" 2>/dev/null
}
all_up() { status_is '[.nodes[].reachable] == [true, true, true]'; }
start
expect 0 kvctl put first 1

say "checkpoints use up the reserve"
fills() { # a slow machine needs several attempts
    kvbench run -w put -n 400 --value-bytes 100000 -c 24 --load-only --timeout 500ms
    exits 8 kvctl put refused 1 --timeout 500ms
}
await 90 fills
await 30 all_up
expect 0 kvctl get first --timeout 30s

say "another program takes the last byte while writes are under way"
mount -o remount,size=400m "$KV_CLUSTER"
await 30 kvctl put again 1
load b 100 &
cat /dev/zero >"$KV_CLUSTER/filler" 2>/dev/null
wait $!
stays_full() { # the nodes may have given room back since
    cat /dev/zero >>"$KV_CLUSTER/filler" 2>/dev/null
    exits 8 kvctl put full 1 --timeout 500ms
}
await 30 stays_full
await 30 all_up

say "and an election needs no more room than the log has kept"
lead 1
expect 0 kvctl get first --timeout 30s

say "with room again, every acknowledged write is there"
rm "$KV_CLUSTER/filler"
await 60 kvctl status
jq -r 'select(.status == "ok").id' "$work/answers" | sort >"$work/acknowledged"
same "lost" "" "$(kvctl scan --timeout 30s | cut -f 1 | sort | comm -13 - "$work/acknowledged")"
done_
