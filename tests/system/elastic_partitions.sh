#!/usr/bin/env bash
# Partitions come and go under scans, a watch, a lock and a session; and a backup keeps what they have become. [elastic.md, B1-B11, F1-F7]
. "$(dirname "$0")/lib.sh"

column() { kvctl partition list -o json | jq -c ".result | map(.$1)"; }
column_is() { [ "$(column "$1")" = "$2" ]; }
watched() { [ "$(grep -c 'w[0-9]' "$work/watched")" = "$1" ]; }
# shellcheck disable=SC2046
put_all() { kvctl mput $(seq -f "$1%g v" "$2") "${@:3}"; }

start
expect 0 put_all k 900
head -c 1048576 /dev/urandom >"$work/large"
for i in $(seq 12); do expect 0 kvctl put --read-files "large$i" "@$work/large"; done
home="$(kvctl where -q k1)"
expect 0 kvctl move k1 --to $((3 - home))
session="$(kvctl session open --ttl 1h)"
expect 0 put_all s 30 --session "$session"
expect 0 put_all t 30 --ttl 1h
kvctl watch w >"$work/watched" 2>/dev/null &
watcher=$!
while [ -d "$work" ] && [ ! -e "$work/over" ]; do kvctl scan --prefix k --timeout 30s | wc -l; done >"$work/scans" &
scanner=$!

say "two operators add a partition at once"
kvctl partition add --yes --timeout 300s >/dev/null 2>&1 &
expect 0 kvctl partition add --yes --timeout 300s
wait $!
same "the other operator" 0 $?
await 30 column_is buckets "[1366,1365,1365]"
same "what was placed stays" $((3 - home)) "$(kvctl where -q k1)"
for i in $(seq 12); do expect 0 cmp "$work/large" <(kvctl get --raw "large$i"); done
for i in $(seq 30); do same "a ttl travels" true "$(kvctl ttl "t$i" -o json | jq '[.. | numbers] | any(. > 3000000 and . < 3700000)')"; done
same "keys of a session" 30 "$(kvctl scan --prefix s | wc -l)"
expect 0 kvctl session end "$session"
# shellcheck disable=SC2016 # the inner shell expands
await 30 bash -c '[ -z "$(kvctl scan --prefix s)" ]'
expect 0 put_all w 50
await 30 watched 50
kill "$watcher"

say "a retirement that is taken back moves nothing that has not left"
mapfile -t staying < <(kvctl where --prefix k | awk '$2 == 2 && $1 != "k1" { print $1 }' | head -n 30)
token="$(kvctl lock "${staying[@]}" --ttl 1h)"
expect 0 kvctl partition retire 2 --timeout 300s
expect 0 kvctl partition add --yes --timeout 300s
expect 0 kvctl unlock "$token"
expect 0 kvctl partition even --by count --timeout 300s
await 30 column_is buckets "[1366,1365,1365]"
same "the keys that had not left" 2 "$(kvctl where "${staying[@]}" | cut -f2 | sort -u)"

say "a partition retires, but for what is locked"
expect 4 kvctl partition retire 1 2 3
expect 2 kvctl partition retire 4
expect 0 kvctl move k2 k3 k4 k5 k6 k7 --to 1
locked="$(for i in $(seq 10 60); do [ "$(kvctl where -q "k$i")" = 1 ] && echo "k$i"; done | head -n 1)"
token="$(kvctl lock "$locked" --ttl 1h)"
expect 0 kvctl partition retire 1 --timeout 300s
has "the lock" "partition 1: draining, 1 buckets" "$out"
expect 0 kvctl put "$locked" held --token "$token"
expect 0 kvctl unlock "$token"
await 30 column_is 'keys == 0' "[true,false,false]"
expect 2 kvctl create new 1 --on 1
for _ in $(seq 20); do
    for to in 2 3; do expect 0 kvctl move k1 k5 k50 k500 k900 --to $to; done
done
touch "$work/over" && wait "$scanner"
same "no scan has missed a key" 900 "$(sort -u "$work/scans")"

say "a draining partition is taken back before a resting one"
token="$(kvctl lock "$(kvctl where --prefix k | awk '$2 == 3 && length($1) == 3 && $1 != "k50" { key = $1 } END { print key }')" --ttl 1h)"
expect 0 kvctl partition retire 3 --timeout 300s
expect 0 kvctl partition add --yes --timeout 300s
expect 0 kvctl unlock "$token"
same "states" '["resting","serving","serving"]' "$(column state)"

say "a backup begins with these homes, also at a node that loses its disk"
expect 0 kvctl backup "$work/backup"
expect 0 kvctl cluster destroy -q
expect 0 kvctl restore "$work/backup"
expect 0 kvctl cluster kill 2
rm -r "$KV_CLUSTER/node-2/data"
expect 0 kvctl cluster restart 2 --timeout 60s
await 60 kvctl status
same "states" '["resting","serving","serving"]' "$(column state)"
same "a value" held "$(kvctl get "$locked")"
expect 0 kvctl delete --prefix k
same "all could be removed" "" "$(kvctl scan --prefix k)"
expect 0 kvctl cluster stop
expect 0 kvd check "$KV_CLUSTER/node-1/data"
done_
