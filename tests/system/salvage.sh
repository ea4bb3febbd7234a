#!/usr/bin/env bash
# What is left of a cluster becomes a backup, and what is lost is said. [elastic.md, "Salvage"]
. "$(dirname "$0")/lib.sh"

old="$KV_CLUSTER"
data() { echo "$old/node-$1/data"; }
agreeing() { echo "lose data of group $1" | kvctl salvage "${@:2}"; }
sum() { kvctl scan --prefix counter: | awk '{ sum += $2 } END { print sum + 0 }'; }
has_counted() { [ "$(sum)" -gt 2000 ]; }
restored() { export KV_CLUSTER="$work/of-$1" && expect 0 kvctl restore "$work/$1" --dir "$KV_CLUSTER" --nodes 1 --timeout 60s; }

start
expect 0 kvctl mput a 1 b 2 c 3 d 4
expect 0 kvctl checkpoint
expect 0 kvctl partition add --yes --timeout 120s
expect 0 kvctl move a b --to 3
expect 1 kvctl salvage "$work/early" "$(data 1)"
has "a node that runs" "stop all nodes" "$err"

say "the power goes while pairs are counted"
kvbench counter --multi 100 --clients 64 --seconds 600 >/dev/null 2>&1 &
await 60 has_counted
expect 0 kvctl cluster kill 3
expect 0 kvctl put late 5 --timeout 30s
seen="$(sum)"
for node in 1 2; do expect 0 kvctl cluster kill $node; done
kill -9 $! && wait $! 2>/dev/null

say "with a majority nothing is lost, and nothing is done in part"
expect 0 kvctl salvage "$work/whole" "$(data 3)" "$(data 1)" </dev/null
same "groups" 4 "$(grep -c 'nothing lost' <<<"$out")"
restored whole
same "what one of them had" 5 "$(kvctl get late)"
expect 0 test "$(sum)" -ge "$seen"
same "pairs" 0 $(($(sum) % 2))
expect 0 kvctl cluster destroy

say "two of three disks are gone"
rm -r "$(data 1)" "$(data 2)"
expect 1 kvctl salvage "$work/whole" "$(data 3)"
expect 1 kvctl salvage "$work/rest" "$(data 3)" "$(data 3)"
expect 1 kvctl salvage "$work/rest" "$(data 2)"
expect 4 agreeing 1 "$work/rest" "$(data 3)"
has "the loss" "group 1: 1 of 3 replicas left (node 3," "$out"
same "files" "" "$(compgen -G "$work/rest*")"
expect 0 agreeing "0 1 2 3" "$work/rest" "$(data 3)"
restored rest
same "values" "1 2 3 4" "$(kvctl mget a b c d | cut -f2 | xargs)"
expect 3 kvctl get late
expect 0 kvbench counter --multi 50 --seconds 1
expect 0 kvctl cluster destroy

say "groups of different moments: each key ends with one owner"
export KV_CLUSTER="$work/apart" && old="$KV_CLUSTER"
expect 0 kvctl cluster start --nodes 3 --replicas 1 --partitions 2
expect 0 kvctl mput leaves old comes old
expect 0 kvctl move leaves --to 1
expect 0 kvctl move comes --to 2
expect 0 kvctl put leaves old # partition 1 now has the votes on both moves in its log
for node in 1 2 3; do [ -d "$(data $node)/state/1" ] && first=$node; done
expect 0 kvctl cluster kill "$first"
cp -r "$(data "$first")" "$work/earlier"
expect 0 kvctl cluster start
expect 0 kvctl move leaves --to 2
expect 0 kvctl move comes --to 1
expect 0 kvctl put leaves new
expect 0 kvctl checkpoint
expect 0 kvctl cluster stop
rm -r "$(data "$first")"
expect 0 kvctl salvage "$work/mixed" "$old"/*/data "$work/earlier" </dev/null
has "two owners" "newer version is kept): 1;" "$out"
restored mixed
same "rows" "leaves new" "$(kvctl scan | xargs)"
expect 3 kvctl get comes
expect 0 kvctl mput leaves 1 comes 2
expect 0 kvctl cluster destroy

say "nobody is left of a group"
expect 0 agreeing 1 "$work/without" "$old"/*/data
has "the loss" "group 1: no replica is left" "$out"
has "its buckets" "group 1: no survivor owns 2048 of its buckets" "$out"
restored without
same "rows" "leaves new" "$(kvctl scan | xargs)"
expect 0 kvbench counter --multi 50 --seconds 1
done_
