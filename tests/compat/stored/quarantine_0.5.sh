# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# All replicas have given up an intact checkpoint. Salvage gets every acknowledged write back from
# what they left, and says "nothing lost" only if a majority vouches for that. In the variant
# 'refused', LMDB refused a write on all replicas. In 'unmounted', all nodes started once without
# data/state, which was then put back.
# Tests SG1 and SG2 of salvage_gather.c.
KVD_OPTIONS+=" --election-ms 300"

# put BYTES KEY...
put() {
    printf '%s\n' "${@:2}" | jq -Rc --argjson size "$1" '{op: "put", key: ., value: ("x" * $size)}' >puts
    expect 0 ctl pipe <puts
}
rows() { ctl scan --limit 9999; }
is_pruned() {
    put 100000 filler{1..15}
    ctl checkpoint && ! compgen -G "$KV_CLUSTER/node-*/data/wal/00000001.seg"
}
has_voided() { grep -q "group $1: rebuilding this replica" "$KV_CLUSTER/node-$2/log"; }
all_have_voided() { for node in 1 2 3; do has_voided 0 "$node" && has_voided 1 "$node" || return 1; done; }
fails_alone() { has_voided 1 "$1" || { kvctl checkpoint "$1" --timeout 2s; has_voided 1 "$1"; }; }
kill_all() { for node in 1 2 3; do kvctl cluster kill $node -q; done; }
launch() { kvctl cluster restart 1 2 3 -q --timeout 1ms 2>/dev/null; }
# keep NAME: copies of the data directories, as NAME/1 to NAME/3.
keep() { mkdir "$1" && for node in 1 2 3; do cp -a "$KV_CLUSTER/node-$node/data" "$1/$node"; done; }

# The log is pruned first, and the partition gets an empty checkpoint.
write() {
    # shellcheck disable=SC2034 # check_alarms reads it
    alarms_expected=1
    start --nodes 3 --partitions 1
    await 60 status_is '.level == 19'
    put 1 filler1
    expect 0 ctl checkpoint
    for node in 1 2 3; do cp -aT "$KV_CLUSTER/node-$node/data/state/1" "outdated-$node"; done
    await 60 is_pruned
    expect 0 ctl delete filler{1..15}
    expect 0 ctl checkpoint
    "write_$variant"
}

write_refused() {
    mapfile -t long < <(printf 'a%0229d\n' {10..170..10})
    put 1500 "${long[@]}" z{a..x}
    expect 0 ctl checkpoint
    kill_all # or a repeated request for that checkpoint may start the next one early
    start --timeout 60s
    put 1500 "${long[4]}"000000000{1..3}
    record rows rows
    await 60 status_is '[.groups[1].members[].digest] | length == 3 and (unique | length == 1)'
    expect 0 kvctl cluster pause 1 2 3 # each fails alone, so that no leader changes the voters meanwhile
    for node in 1 2 3; do
        expect 0 kvctl cluster resume $node
        await 60 fails_alone $node
        expect 0 kvctl cluster kill $node
    done
    keep survivors
    expect 4 kvctl salvage nothing.kvb survivors/* </dev/null
    store survivors outdated-?
}

write_unmounted() {
    put 100 checkpointed{1..50}
    expect 0 ctl checkpoint
    expect 0 ctl user add logged --role reader
    put 100 logged{1..50}
    record rows rows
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
    store put-back restarted
}

# restores FILE: it has what the cluster had. Sets $report to the output of the last command.
restores() {
    report="$out"
    restore "$1"
    matches rows rows
    expect 0 ctl put after 1
}
damage() { dd if=/dev/zero of="survivors/$1/state/1.damaged-1/data.mdb" bs=4096 seek=2 count=4000 conv=notrunc status=none; }

check() { "check_$variant"; }

check_refused() {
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
}

check_unmounted() {
    for copies in put-back restarted; do
        expect 0 kvctl salvage $copies.kvb $copies/* </dev/null
        restores $copies.kvb
        same "$copies: groups that lose nothing" 2 "$(grep -c "nothing lost" <<<"$report")"
    done
    has "the oracle's log" logged "$(ctl user list)"
}
