# Checkpoints, a pruned log, restarts from them, and a member that lacks what the others have pruned. Small files, so that all of
# it happens within seconds.
source "$(dirname "$0")/lib.sh"

export KVD_OPTIONS="--checkpoint-mib 1 --segment-mib 1"

# puts PREFIX FROM TO: about a KiB each.
puts() {
    seq "$2" "$3" | awk -v p="$1" 'BEGIN { v = sprintf("%01000d", 0) }
        { printf "{\"id\":%d,\"op\":\"put\",\"key\":\"%s%d\",\"value\":\"%d %s\"}\n", $1, p, $1, $1, v }' |
        kvctl pipe --timeout 60s | jq -r 'select(.status != "ok") | .error' | sort | uniq -c
}

is_pruned() { [ ! -e "$KV_CLUSTER/node-$1/data/wal/00000001.seg" ]; }
said() { grep -c "$2" "$KV_CLUSTER/node-$1/log"; }

# All members of each group have the same state.
agree() {
    local groups states
    groups="$(kvctl status -o json 2>/dev/null | jq '.groups | length')"
    states="$(kvctl status -o json 2>/dev/null |
        strict_jq -r '.groups[] | .group as $g | .members[] | "\($g) \(.delivered) \(.digest)"' | sort -u | wc -l)"
    [ "$groups" = 3 ] && [ "$states" = 3 ] && kvctl status
}

start --nodes 3 --partitions 2

say "the log is pruned behind checkpoints while commands go on"
same "puts that failed" "" "$(puts a 1 12000)"
for node in 1 2 3; do
    await 20 is_pruned "$node"
done
await 30 agree

say "kvctl checkpoint: every member has one of what it had"
expect 0 kvctl checkpoint
has "what it says" "OK" "$out"
same "members with a checkpoint of all they have" 9 "$(status_of '[.groups[].members[] | select(.checkpoint >= .applied - 1)] | length')"
expect 2 kvctl checkpoint nine

say "kill -9 of all nodes: they go on from checkpoints and what is left of the log"
for node in 1 2 3; do expect 0 kvctl cluster kill $node; done
expect 0 kvctl cluster start
await 30 agree
expect 0 kvctl get a1
has "a value" "1 0000" "$out"
same "a late key" "12000 000" "$(kvctl get a12000 | cut -c1-9)"

say "a member that was away gets an image of the state, also if it dies while it receives"
expect 0 kvctl cluster kill 3
same "puts that failed" "" "$(puts b 1 12000)"
expect 0 kvctl put a1 other
expect 0 kvctl delete a2
for life in 1 2 3; do
    expect 0 kvctl cluster start
    await 20 grep -q "receiving a snapshot" "$KV_CLUSTER/node-3/log"
    kvctl cluster kill 3 >/dev/null 2>&1
done
expect 0 kvctl cluster start
await 60 agree
checks=$((checks + 1))
[ "$(said 3 'installed a snapshot')" -ge 1 ] || complain "node 3 has taken no image"

say "it has everything: the others may go"
expect 0 kvctl cluster kill 1
await 20 kvctl get a1
same "a value that changed meanwhile" other "$(kvctl get a1)"
expect 3 kvctl get a2
same "one that is new" "12000 000" "$(kvctl get b12000 | cut -c1-9)"
expect 0 kvctl cluster start
await 30 agree

say "and after a restart it still has"
expect 0 kvctl cluster kill 3
expect 0 kvctl cluster start
await 30 agree
expect 0 kvctl cluster stop

say "kvd check finds all checkpoints good, and a flipped byte bad"
for node in 1 2 3; do
    expect 0 kvd check "$KV_CLUSTER/node-$node/data"
    same "checkpoints of node $node that are good" 3 "$(grep -c "state/[0-2]: generation .* good" <<<"$out")"
done
state="$KV_CLUSTER/node-1/data/state/1/data.mdb"
LC_ALL=C sed -i 's/000000000000/00000x000000/' "$state" # some pages are not in use: those that are, too
expect 65 kvd check "$KV_CLUSTER/node-1/data"
has "which" "table rows is damaged" "$out"
done_
