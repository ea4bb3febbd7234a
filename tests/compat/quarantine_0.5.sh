#!/usr/bin/env bash
# All replicas of version 0.5 have given up an intact checkpoint. Salvage gets every acknowledged
# write back from what they left, and says "nothing lost" only if a majority vouches for that.
# shellcheck disable=SC2317 # await and expect call the functions
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=tests/operate/manual.sh
. "$(dirname "$0")/../operate/manual.sh"
export KVD_OPTIONS="--segment-mib 1 --election-ms 300"
cd "$work" || exit 1

old() { PATH="$KV_RELEASED/bin:$PATH" "$@"; }
# put BYTES KEY...
put() {
    printf '%s\n' "${@:2}" | jq -Rc --argjson size "$1" '{op: "put", key: ., value: ("x" * $size)}' >puts
    expect 0 old kvctl pipe --timeout 60s <puts
}
contents() { kvctl export -q --timeout 60s | sort | cksum; }
is_pruned() {
    put 100000 filler{1..15}
    old kvctl checkpoint --timeout 60s && ! compgen -G "$KV_CLUSTER/node-*/data/wal/00000001.seg"
}
# begin: three nodes whose log is pruned, and whose partition has an empty checkpoint.
begin() {
    old start --nodes 3 --partitions 1
    await 60 status_is '.level == 19'
    put 1 filler1
    expect 0 old kvctl checkpoint --timeout 60s
    for node in 1 2 3; do cp -aT "$KV_CLUSTER/node-$node/data/state/1" "outdated-$node"; done
    await 60 is_pruned
    expect 0 old kvctl delete filler{1..15} --timeout 30s
    expect 0 old kvctl checkpoint --timeout 60s
}
has_voided() { grep -q "group $1: rebuilding this replica" "$KV_CLUSTER/node-$2/log"; }
all_have_voided() { for node in 1 2 3; do has_voided 0 "$node" && has_voided 1 "$node" || return 1; done; }
fails_alone() { has_voided 1 "$1" || { old kvctl checkpoint "$1" --timeout 2s; has_voided 1 "$1"; }; }
kill_all() { for node in 1 2 3; do old kvctl cluster kill $node -q; done; }
launch() { old kvctl cluster restart 1 2 3 -q --timeout 1ms 2>/dev/null; }
# keep NAME: copies of the data directories, as NAME/1 to NAME/3.
keep() { mkdir "$1" && for node in 1 2 3; do cp -a "$KV_CLUSTER/node-$node/data" "$1/$node"; done; }
# restores FILE: it has what the cluster had. Sets $report to the output of the last command.
restores() {
    local -x KV_CLUSTER="$work/restored"
    report="$out"
    expect 0 kvctl restore "$1" --nodes 1 --timeout 60s
    same "the rows of $1" "$expected" "$(contents)"
    expect 0 kvctl put after 1
    expect 0 kvctl cluster destroy
}

say "LMDB refuses a write on all replicas"
begin
mapfile -t long < <(printf 'a%0229d\n' {10..170..10})
put 1500 "${long[@]}" z{a..x}
expect 0 old kvctl checkpoint --timeout 60s
kill_all # or a repeated request for that checkpoint may start the next one early
old start --timeout 60s
put 1500 "${long[4]}"000000000{1..3}
expected="$(contents)"
await 60 status_is '[.groups[1].members[].digest] | length == 3 and (unique | length == 1)'
expect 0 old kvctl cluster pause 1 2 3 # each fails alone, so that no leader changes the voters meanwhile
for node in 1 2 3; do
    expect 0 old kvctl cluster resume $node
    await 60 fails_alone $node
    expect 0 old kvctl cluster kill $node
done
keep survivors
expect 0 old kvctl cluster destroy
[ "$failures" = 0 ] || done_
expect 4 old kvctl salvage nothing.kvb survivors/* </dev/null
expect 0 kvd check survivors/1
has "kvd check" good "$(grep state/1.damaged-1: <<<"$out")"
manual salvage-quarantined
restores saved.kvb
has "the verdict" "group 1: majority present, nothing lost" "$report"
has "the directory" "/state/1.damaged-1" "$report"

say "one of them has everything too, but cannot know that"
expect 4 kvctl salvage one.kvb survivors/2 </dev/null
has "the warning" "group 1: 1 of 3 replicas left" "$out"

say "nodes that were found to be old copies do not count"
touch survivors/{1,2}/state/1.damaged-1/entries
expect 4 kvctl salvage one.kvb survivors/* </dev/null
rm survivors/{1,2}/state/1.damaged-1/entries

say "a quarantined checkpoint that is damaged is passed over, and does not count"
damage() { dd if=/dev/zero of="survivors/$1/state/1.damaged-1/data.mdb" bs=4096 seek=2 count=4000 conv=notrunc status=none; }
damage 1
expect 0 kvd check survivors/1
expect 0 kvctl salvage two.kvb survivors/* </dev/null
restores two.kvb
has "the damaged one" "skipping survivors/1/state/1.damaged-1" "$report"
damage 2
expect 4 kvctl salvage one.kvb survivors/* </dev/null
has "the warning" "group 1: 1 of 3 replicas left (node 3" "$out"

say "checkpoints of long ago, which no log continues, do not count, and a newer backup replaces them"
damage 3
for node in 1 2 3; do mv "outdated-$node" "survivors/$node/state/1.damaged-3"; done
expect 4 kvctl salvage one.kvb survivors/* </dev/null
has "the warning" "group 1: 0 of 3 replicas left" "$out"
expect 0 kvctl salvage filled.kvb survivors/* --fill-from saved.kvb <<<"lose data of group 1"
restores filled.kvb

say "all nodes start once without data/state, which is then put back"
begin
put 100 checkpointed{1..50}
expect 0 old kvctl checkpoint --timeout 60s
expect 0 old kvctl user add logged --role reader --timeout 30s
put 100 logged{1..50}
expected="$(contents)"
kill_all
for node in 1 2 3; do mv "$KV_CLUSTER/node-$node/data/state" "volume-$node"; done
launch
await 60 all_have_voided
kill_all
for node in 1 2 3; do
    rm -r "$KV_CLUSTER/node-$node/data/state"
    mv "volume-$node" "$KV_CLUSTER/node-$node/data/state"
    : >"$KV_CLUSTER/node-$node/log"
done
keep put-back
launch
await 60 all_have_voided
kill_all
keep restarted
for copies in put-back restarted; do
    expect 0 kvctl salvage $copies.kvb $copies/* </dev/null
    restores $copies.kvb
    same "$copies: groups that lose nothing" 2 "$(grep -c "nothing lost" <<<"$report")"
done
expect 0 kvctl cluster destroy
expect 0 kvctl restore restarted.kvb --nodes 1 --timeout 60s
has "the oracle's log" logged "$(kvctl user list)"
done_
