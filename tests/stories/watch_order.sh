#!/usr/bin/env bash
# Each key's changes arrive in order while partitions are added and retired and keys move: live,
# resumed, over HTTP, and as Redis messages.
# Tests WS1 and WS2 of kv_stream.h.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KVD_OPTIONS=--unsafe-no-sync # thousands of buckets are handed over

started=()
trap 'kill -CONT "${started[@]}" 2>/dev/null; kill "${started[@]}" 2>/dev/null; finish' EXIT
keys=200 round=0
write_round() {
    round=$((round + 1))
    for i in $(seq $keys); do echo "{\"op\":\"put\",\"key\":\"k$i\",\"value\":\"$round\"}"; done >"$work/puts"
    expect 0 kvctl pipe --timeout 30s <"$work/puts"
    expect 0 redis-cli -u "redis://$redis" publish news $round
}
# Of JSON changes on stdin: how many there are, and how many do not follow the last one of their key.
disorder() {
    jq -r 'select(.value) | "\(.key) \(.value)"' | awk '$2 != ++n[$1] { bad++ } END { print NR, bad + 0 }'
}
has_changes() { [ "$(grep -c '"value"' "$work/$1")" -ge "$2" ]; }
# follow NAME CURL_OPTION...: the events of an HTTP watch go to a file.
follow() {
    curl --noproxy '*' -sN "${@:2}" "$http/v1/watch?prefix=k" >"$work/$1" &
    started+=($!)
    await 20 grep '^id: \|failed' "$work/$1"
}
events() { sed -n 's/^data: //p' "$work/$1"; }

start --nodes 3 --partitions 2
kvgate --http 127.0.0.1:0 >"$work/third" &
started+=($!)
await 20 grep http "$work/third"
third="$(sed -n 's/^http //p' "$work/third")"
kvgate --redis 127.0.0.1:0 --http 127.0.0.1:0 --timeout 30s >"$work/gate" &
gate=$! started+=($!)
await 20 grep http "$work/gate"
redis="$(sed -n 's/^redis //p' "$work/gate")" http="$(sed -n 's/^http //p' "$work/gate")"
follow live
begin="$(sed -n '1s/^id: //p' "$work/live")"
other="$(kvctl cluster status -o json | jq -r .gate.http)"
[ "$failures" = 0 ] || done_

say "after a partition is added, the gate knows it"
write_round
for door in "$http" "$other" "$third"; do # these clients stay in the gates' pools
    expect 0 curl --noproxy '*' -s "$door/v1/keys/k1"
done
expect 0 kvctl partition add --yes --timeout 120s
write_round
follow fresh
expect_soon 5 "ends; --from" kvctl watch k --timeout 300ms
http="$other" follow valid -H "Last-Event-ID: $(sed -n 's/.*ends; --from //p' <<<"$err")"
has "a position of the new partition" "id: " "$(cat "$work/valid")"
expect 0 curl --noproxy '*' -s -H 'Content-Type: application/x-ndjson' "$third/v1/pipe" \
    --data-binary '{"op":"create","key":"placed","value":"1","on":3}'
has "a key on the new partition" '"status":"ok"' "$out"

say "the gate's subscriber lags while keys move, and all partitions but one are retired"
redis-cli -u "redis://$redis" subscribe news >"$work/news" 2>&1 &
started+=($!)
await 20 grep -x 1 "$work/news"
kill -STOP $gate
redis="$(kvctl cluster status -o json | jq -r .gate.redis)"
expect 0 kvctl move k{51..90} --to 3
for to in 3 2 1; do
    expect 0 kvctl move k{1..50} --to $to
    expect 0 kvctl move --encoding escape '\x00kvgate\x00messages' --to $to
    [ $to != 2 ] || expect 0 kvctl delete k{51..90} # the next round makes them again, at home
    write_round
done
expect 0 kvctl partition retire 1 2 --timeout 120s
write_round
kill -CONT $gate

all=$((keys * round))
expect 0 kvctl watch k --from "$begin" --count $((all + 40)) --timeout 20s -o json
same "resumed from before the partition was added" "$all 0" "$(disorder <<<"$out")"
follow resumed -H "Last-Event-ID: $begin"
for name in live resumed; do
    await 20 has_changes $name $all
    same "HTTP, $name" "$all 0" "$(events $name | disorder)"
done
for name in fresh valid; do
    await 20 has_changes $name $((all - 2 * keys))
    same "HTTP, $name: values of one key" "3 4 5 6" "$(events $name | jq -r 'select(.key == "k1").value' | xargs)"
    same "HTTP, $name: old changes" "" "$(events $name | jq 'select(.value == "1" or .value == "2")')"
done
await 20 grep -x 6 "$work/news"
same "messages" "3 4 5 6" "$(grep -x '[2-9]' "$work/news" | xargs)"

say "a new subscriber gets no old message, although the gate's watch is stuck at a paused node"
redis="$(sed -n 's/^redis //p' "$work/gate")"
for group in 0 1 2 3; do lead $group --to 3; done
for stuck in 1 2; do
    expect 0 redis-cli -u "redis://$redis" publish news "ready$stuck"
    await 30 grep -x "ready$stuck" "$work/news"
    expect 0 kvctl cluster pause $stuck
    expect 0 redis-cli -u "redis://$redis" publish news old
    redis-cli -u "redis://$redis" subscribe news >"$work/late$stuck" 2>&1 &
    started+=($!)
    await 30 grep -x 1 "$work/late$stuck"
    expect 0 kvctl cluster resume $stuck
    expect 0 redis-cli -u "redis://$redis" publish news new
    await 30 grep -x new "$work/late$stuck"
    expect 1 grep -x old "$work/late$stuck"
done
done_
