#!/usr/bin/env bash
# Pruning keeps the data of a store that was lost; restore takes a directory or a pipe; salvage names
# the buckets that it cannot save.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"

series="$work/backups"
export TMPDIR="$work/tmp"
mkdir "$TMPDIR"
kept() { find "$series" -name '*.kvb' -printf '%f\n' | sort | sed -E 's/^0*([0-9]+)-.*\.(.).*\.kvb/\1\2/' | xargs; }
file() { compgen -G "$series/$(printf %06d "$1")-*"; }
back_up() { for _ in $(seq "$1"); do expect 0 kvctl backup --keep 2 "$series"; done; }
lose_store() { expect 0 kvctl cluster destroy -q; }
restores() {
    lose_store
    expect 0 kvctl restore "$2" --nodes 1 --timeout 60s
    same "the value from $2" "$1" "$(kvctl get money)"
}

say "a store is lost twice, and comes back empty under its name"
start --nodes 1 --partitions 1
for money in 1 2 3; do
    expect 0 kvctl put money $money
    back_up 1
done
lose_store
start --nodes 1 --partitions 1
back_up 4
same "files" "1f 2i 3f 6f 7i" "$(kept)"
has "the note" "keeping $(file 3)" "$err"
has "its reason" "another cluster id" "$err"
restores 3 "$(file 3)"
back_up 4
same "no id displaces the backups of another" "1f 2i 3f 6f 7i 10f 11i" "$(kept)"

say "a directory stands for its newest backup, unless it has those of several clusters"
expect 0 kvctl put money 12
back_up 1
expect 2 kvctl restore "$series" --dir "$work/other"
for last in 3 7 12; do has "a candidate" "$(file $last)" "$err"; done
mkdir "$work/one"
cp "$(file 10)" "$(file 11)" "$(file 12)" "$work/one"
restores 12 "$work/one"
has "which one" "$(basename "$(file 12)")" "$err"

say "a damaged last chain does not stand in for a sound one"
truncate -s -1 "$(file 12)"
cp "$(file 12)" "$work/one"
expect 1 kvctl restore "$work/one" --dir "$work/other"
has "the way out" "name it: $work/one/$(basename "$(file 11)")" "$err"
back_up 4
same "files" "1f 2i 3f 6f 7i 10f 11i 12f 15f 16i" "$(kept)"
mkdir "$work/named"
expect 1 kvctl restore "$work/named" --dir "$work/other"
cp "$(file 15)" "$work/named/friday.kvb"
restores 12 "$work/named"
cp "$(file 3)" "$work/named/monday.kvb"
expect 2 kvctl restore "$work/named" --dir "$work/other"

say "pipes"
expect 1 kvctl restore - --dir "$work/other" < <(head -c 100 "$(file 3)")
has "a cut stream" "restore: standard input" "$err"
expect 1 kvctl restore - --dir "$work/other" <"$(file 16)"
has "an increment" "is an incremental backup" "$err"
restores 3 - < <(cat "$(file 3)")
restores 12 <(cat "$(file 15)")
same "copies that are left" "" "$(ls -A "$TMPDIR")"

say "salvage: the only survivor of a partition is from before it took its buckets"
lose_store
KVD_OPTIONS=--unsafe-no-sync start --nodes 3 --replicas 1 --partitions 2
taker="$(leader_of 2)"
expect 0 kvctl cluster kill "$taker"
cp -r "$KV_CLUSTER/node-$taker/data" "$work/earlier"
KVD_OPTIONS=--unsafe-no-sync start
expect 0 kvctl partition retire 1 --timeout 120s
expect 0 kvctl cluster stop
rm -r "$KV_CLUSTER/node-$taker/data"
expect 4 kvctl salvage "$work/salvaged" "$KV_CLUSTER"/node-*/data "$work/earlier" </dev/null
has "the loss" "group 2: no survivor owns 2048 of its buckets" "$out"
done_
