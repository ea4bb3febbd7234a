#!/usr/bin/env bash
# damaged_rows.sh PART: a flipped bit in a checkpoint costs only what it damages,
# also after the log has been pruned.
# Tests SG3 and SG4 of salvage_gather.c. Tests SR1 and SR2 of salvage_rows.c.
# shellcheck disable=SC2317 # await and expect call the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"
export KVD_OPTIONS="--segment-mib 1 --election-ms 300 --unsafe-no-sync"
alarms_expected=1
old="$KV_CLUSTER"

data() { echo "$old/node-$1/data"; }
file() { echo "$(data "$1")/state/1/data.mdb"; }
pipe() { kvctl pipe --timeout 60s | jq -r 'select(.status != "ok") | .error'; }
is_pruned() { ! compgen -G "$old/node-*/data/wal/00000001.seg"; }
prune() {
    seq 30 | jq -c '{op: "put", id: ., key: "filler", value: ("x" * 100000)}' | pipe
    kvctl delete filler --timeout 60s && kvctl checkpoint --timeout 60s && is_pruned
}
agree() { kvctl status && status_is '[.groups[1].members[].digest] | unique | length == 1'; }

# fill NODES: a cluster with 2000 rows in its checkpoints.
fill() {
    start --nodes "$1" --replicas "$1" --partitions 1
    same "failed puts" "" "$(seq 1000 2999 | jq -c '{op: "put", id: ., key: "k\(.)", value: "value-\(.)"}' | pipe)"
    expect 0 kvctl put k2000 value-2000 --ttl 1h --timeout 60s
    await 60 prune
    await 60 agree
    expect 0 kvctl checkpoint --timeout 60s
    kvctl scan --limit 5000 --timeout 60s >"$work/expected"
}

# flip FILE OFFSET [MASK]
flip() {
    local byte
    byte="$(od -An -tu1 -j "$2" -N 1 "$1")"
    printf '%b' "\\0$(printf %o $((byte ^ ${3:-1})))" | dd of="$1" bs=1 seek="$2" conv=notrunc status=none
}
# places NODE NUMBER: where that row's value is, in free pages too.
places() { grep -abo "value-$2" "$(file "$1")" | cut -d: -f1; }
flip_value() { for place in $(places "$@"); do flip "$(file "$1")" "$place"; done; }

differences() { kvctl scan --limit 5000 --timeout 60s | diff - "$work/expected" | grep '^[<>]' | xargs; }
# restores FILE DIFFERENCES
restores() {
    KV_CLUSTER="$work/new"
    expect 0 kvctl restore "$1" --nodes 1 --timeout 60s
    same "rows that differ" "$2" "$(differences)"
    expect 0 kvctl cluster destroy
    KV_CLUSTER="$old"
}
serves_all() {
    start --timeout 60s
    await 60 agree
    same "rows that differ" "" "$(differences)"
    expect 0 kvctl put last 1 --timeout 60s
}

alone() {
    fill 1
    expect 0 kvctl backup "$work/backup"
    expect 0 kvctl put later 1 --timeout 60s
    kvctl scan --limit 5000 --timeout 60s >"$work/expected"
    flip_value 1 2000
    kvctl get k2000 --timeout 1s >/dev/null 2>&1
    await 60 grep -q "use 'kvd repair'" "$old/node-1/log"
    kvctl cluster stop >/dev/null 2>&1
    await 60 exits 65 kvd check "$(data 1)"

    say "salvage keeps every other row, and names the gap"
    expect 0 kvctl salvage "$work/gap" "$(data 1)" <<<"lose data of group 1"
    has "the gap" "gap in table rows: all keys after 'k1999' before 'k2001'" "$out"
    restores "$work/gap" "> k2000 value-2000"

    say "the backup has the row"
    expect 0 kvctl salvage "$work/filled" "$(data 1)" --fill-from "$work/backup" </dev/null
    restores "$work/filled" ""

    say "a repair accepts no gap, and needs no new cluster"
    expect 1 kvd repair "$(data 1)"
    expect 0 kvd repair "$(data 1)" --fill-from "$work/backup"
    serves_all
}

three() {
    fill 3
    expect 0 kvctl cluster stop
    for node in 1 2 3; do flip_value "$node" "200$node"; done
    say "each replica has another bad row"
    expect 0 kvctl salvage "$work/saved" "$old"/node-*/data </dev/null
    has "the verdict" "group 1: majority present, nothing lost" "$out"
    restores "$work/saved" ""
    for node in 1 2; do expect 0 kvd repair "$(data "$node")" "$(data 3)"; done
    serves_all
}

two() {
    fill 2
    expect 0 kvctl cluster stop
    say "one of two checkpoints is beyond repair"
    dd if=/dev/zero of="$(file 1)" bs=4096 count=4 conv=notrunc status=none
    expect 0 kvctl salvage "$work/saved" "$old"/node-*/data </dev/null
    has "the verdict" "group 1: majority present, nothing lost" "$out"
    expect 4 kvctl salvage "$work/half" "$(data 2)" </dev/null
    expect 0 kvd repair "$(data 1)" "$(data 2)"
    has "the source" "group 1: repaired from $(data 2)/state/1" "$out"
    serves_all
    expect 1 kvd repair "$(data 1)" "$(data 2)"
    has "the cause" "is in use" "$err"
}

witness() {
    fill 2
    expect 0 kvctl cluster stop
    cp -a "$(data 2)" "$work/older"
    start --timeout 60s
    expect 0 kvctl put later 1 --timeout 60s
    kvctl scan --limit 5000 --timeout 60s >"$work/expected"
    expect 0 kvctl cluster stop
    say "only the log of the damaged replica has the last write"
    flip_value 1 2500
    expect 0 kvctl salvage "$work/row" "$(data 1)" "$work/older" </dev/null
    restores "$work/row" ""
    dd if=/dev/zero of="$(file 1)" bs=4096 count=4 conv=notrunc status=none
    expect 0 kvctl salvage "$work/whole" "$(data 1)" "$work/older" </dev/null
    restores "$work/whole" ""
}

lagging() {
    fill 3
    expect 0 kvctl cluster kill 3
    expect 0 kvctl put k2500 value-new --timeout 60s
    kvctl scan --limit 5000 --timeout 60s >"$work/expected"
    is_saved() {
        kvctl checkpoint --timeout 1s
        grep -q value-new "$(file 1)" && grep -q value-new "$(file 2)"
    }
    await 60 is_saved
    expect 0 kvctl cluster stop
    say "no checkpoint has the row, but two logs continue the oldest one"
    for node in 1 2; do flip_value "$node" new; done
    expect 0 kvctl salvage "$work/saved" "$old"/node-*/data </dev/null
    restores "$work/saved" ""
}

# The cases of offline() each work on a fresh copy of the directory.
copy="$work/copy"
fresh() { rm -rf "$copy" && cp -a "$(data 1)" "$copy"; }
rows_in() { kvd check "$1" | grep 'state/1:' | grep -o 'rows [0-9]*'; }

offline() {
    fill 1
    expect 0 kvctl cluster stop
    expect 0 kvd repair --help
    has "the help" "kvd repair DIR" "$out"

    say "the magic, version, page size and last page of each meta page"
    local page place
    page="$(od -An -tu4 -j 40 -N 4 "$(file 1)")"
    for place in {0,$((page))}+{16,20,41,141}; do
        fresh
        flip "$copy/state/1/data.mdb" $((place))
        expect 0 kvd repair "$copy"
        expect 0 kvd check "$copy"
        same "rows after a flip at $place" "$(rows_in "$(data 1)")" "$(rows_in "$copy")"
    done

    say "a crash between the two renames of a swap"
    fresh
    cp -a "$copy/state/1" "$copy/state/1.next"
    mv "$copy/state/1" "$copy/state/1.old"
    expect 0 kvd repair "$copy"

    say "a quarantined checkpoint that verifies may have diverged"
    fresh
    mv "$copy/state/1" "$copy/state/1.damaged-1"
    expect 1 kvd repair "$copy"
    has "the cause" "may have diverged" "$out"
    expect 0 kvctl salvage "$work/kept" "$copy" </dev/null
    expect 1 test -e "$copy/state/1"

    say "a key keeps its expiry after a gap in the table ends"
    fresh
    for place in $(python3 -c 'import re, sys
for found in re.finditer(b"(?s)[TU].{18}k2000", sys.stdin.buffer.read()):
    print(found.end() - 1)' <"$(file 1)"); do flip "$copy/state/1/data.mdb" "$place"; done
    expect 0 kvctl salvage "$work/ends" "$copy" <<<"lose data of group 1"
    has "the gap" "gap in table ends" "$out"
    KV_CLUSTER="$work/new"
    expect 0 kvctl restore "$work/ends" --nodes 1 --timeout 60s
    expect 0 kvctl cluster stop
    same "rows of all tables" "$(rows_in "$(data 1)")" "$(rows_in "$KV_CLUSTER/node-1/data")"
    KV_CLUSTER="$old"
}

is_rebuilt() { [ -e "$(data "$1")/state/1.damaged-1" ] && agree; }

peers() {
    fill 3
    say "a bit in a leaf's header, which only a write would meet"
    for place in $(places 2 1500); do flip "$(file 2)" $((place / 4096 * 4096 + 15)) 128; done
    expect 0 kvctl put k1500 value-1500 --timeout 60s
    kvctl checkpoint --timeout 5s >/dev/null 2>&1
    await 60 is_rebuilt 2

    say "a bit of the page size in the second meta page"
    expect 0 kvctl cluster kill 3
    flip "$(file 3)" $((4096 + 43)) 16
    expect 65 kvd check "$(data 3)"
    serves_all
    await 60 is_rebuilt 3
}

# spoil PATTERN: a fresh copy with a flipped bit at the end of each match, in all generations.
spoil() {
    fresh
    for place in $(python3 -c 'import re, sys
for found in re.finditer(sys.argv[1].encode(), sys.stdin.buffer.read(), re.S):
    print(found.end() - 1)' "$1" <"$(file 1)"); do flip "$copy/state/1/data.mdb" "$place"; done
}

bookkeeping() {
    fill 1
    expect 0 kvctl checkpoint --timeout 60s
    expect 0 kvctl put later 1 --timeout 60s
    kvctl scan --limit 5000 --timeout 60s >"$work/expected"
    expect 0 kvctl cluster stop
    for blob in KVH3 'mark\0.{30}' 'KVH3|mark\0.{30}|KVSTHEAD'; do
        say "a flipped bit in $blob costs no row, and no entry of the log"
        spoil "$blob"
        expect 1 kvd repair "$copy"
        expect 0 kvctl salvage "$work/saved" "$copy" <<<"lose data of group 1"
        has "what is lost" "bookkeeping is lost, but not its rows" "$out"
        restores "$work/saved" ""
        rm "$work/saved"
    done

    say "the engine's sums vouch for the rows of a checkpoint without a head"
    spoil KVSTHEAD
    expect 0 kvd repair "$copy"
    same "rows" "$(rows_in "$(data 1)")" "$(rows_in "$copy")"

    say "without the list of tables, the log continues the generation before"
    start --timeout 60s
    expect 0 kvctl checkpoint --timeout 60s
    expect 0 kvctl cluster stop
    python3 -c 'import struct, sys
with open(sys.argv[1], "r+b") as file:
    data = file.read()
    page = struct.unpack_from("I", data, 40)[0]
    file.seek(page * max(struct.unpack_from("3Q", data, at + 128)[::-1] for at in (0, page))[2])
    file.write(bytes(page))' "$(file 1)"
    expect 65 kvd check "$(data 1)"
    expect 0 kvd repair "$(data 1)"
    serves_all
}

replays() {
    start --nodes 3 --partitions 1
    expect 0 kvctl put k2000 value-2000 --timeout 60s
    await 60 agree
    expect 0 kvctl checkpoint --timeout 60s
    expect 0 kvctl cluster stop
    say "all replicas replay their logs, and are killed six segments later, before a checkpoint"
    for node in 1 2 3; do
        flip_value "$node" 2000
        mv "$(data "$node")"/state/1{,.damaged-1}
    done
    KV_FAILPOINTS="state.before_commit=delay:600000@1+" start --timeout 60s
    same "failed puts" "" "$(seq 70 | jq -c '{op: "put", id: ., key: "filler", value: ("x" * 100000)}' | pipe)"
    kvctl scan --limit 5000 --timeout 60s >"$work/expected"
    expect 0 kvctl cluster kill 1 2 3
    expect 0 kvctl salvage "$work/saved" "$old"/node-*/data </dev/null
    restores "$work/saved" ""
    expect 0 kvd repair "$(data 1)"
    serves_all
}

# write_with NODE VALUE: only node 1 can win the election, so both histories get the same term.
write_with() {
    KVD_OPTIONS="--election-ms 3000 --keep-leaders" kvctl cluster restart "$1" --timeout 1ms >/dev/null 2>&1
    kvctl cluster restart 1 --timeout 1ms >/dev/null 2>&1
    expect 0 kvctl put "$2" "$2" --timeout 60s
}

diverges() {
    KVD_OPTIONS="--election-ms 300 --keep-leaders"
    start --nodes 3 --partitions 1
    expect 0 kvctl cluster kill gate
    await 60 agree
    expect 0 kvctl cluster kill 1 2 3
    cp -a "$(data 1)" "$work/older"
    write_with 2 precious
    expect 0 kvctl cluster kill 1 2
    rm -r "$(data 1)" && mv "$work/older" "$(data 1)"
    write_with 3 other
    say "node 2 has other entries with the same terms and indexes"
    kvctl cluster restart 2 --timeout 1ms >/dev/null 2>&1
    await 30 grep "differs from the majority" "$old/node-2/log"
    await 30 grep -r precious "$(data 2)/state/1.damaged-1"
    expect_soon 9 "acknowledged writes may be lost" kvctl status
    rm "$old"/node-*/data/ALARM
    await 60 agree
}

"$1"
done_
