#!/usr/bin/env bash
# A wait does not spread: neither from a caller that has gone, nor from a key that is held for a
# partition that is down.
# shellcheck disable=SC2154 # lib.sh and apart.sh set out, err and the arrays of keys
. "$(dirname "$0")/../system/lib.sh"
. "$(dirname "$0")/../system/apart.sh"
trap 'kill -9 $(jobs -p) 2>/dev/null; finish' EXIT

waits() { kvctl locks | grep -q "^$1[[:space:]].*waits"; }

KV_LEVEL_MAX=20 start_apart # until hold_keys, waiting requests reserve their keys
find_keys
use_procedures unruly
tag="$(kvctl where \{t{1..30}\}x | awk '$2 == 1 && !seen++ { sub(/x$/, "", $1); print $1 }')"
expect 0 kvctl mput "${one[0]}" a "${one[1]}" b "${three[0]}" c "${tag}held" d "${tag}free" e
expect 0 kvctl lock "${two[0]}" --ttl 5m
token="$out"

say "a lock that is given up frees its other keys"
withdrawn() {
    local began
    expect 4 kvctl lock "${two[0]}" "${two[1]}" "${one[0]}" --timeout 500ms
    began="$(now_ms)"
    expect 0 kvctl mput "${two[1]}" free "${one[0]}" a --timeout 8s
    kept_time "a write of its keys" $(($(now_ms) - began)) 1000
}
on_time withdrawn

say "a waiting lock is named, and goes when its client is killed"
kvctl lock "${two[0]}" "${one[0]}" --timeout 5m &
await 20 waits "${one[0]}"
expect 5 kvctl get "${one[0]}" --timeout 1s
has "the cause" "'${one[0]}' is reserved by a waiting lock" "$err"
expect 6 kvctl put "${one[0]}" a --timeout 1s
has "the cause" "'${one[0]}' is reserved by a waiting lock" "$err"
kill -9 $! && wait $! 2>/dev/null
expect 0 kvctl get "${one[0]}" --timeout 30s

say "a command is under way when partition 2 stops"
expect 0 kvctl session open --ttl 5m -q
session="$out"
expect 0 kvctl mput "${one[2]}" leased "${two[2]}" leased --session "$session"
hold_keys "${one[0]}" "${tag}held" "${two[0]}"
expect 0 kvctl cluster pause 4 5 6
await 30 status_is 'any(.findings[]; tostring | test("group 1 gets no answer from group 2.*stuck keys: 2; the oldest wait"))'

say "commands on its keys name them, and hold no others"
expect 5 kvctl get "${one[0]}" --timeout 1s
has "the cause" "the key '${one[0]}' is stuck" "$err"
expect 5 kvctl mput "${one[0]}" x "${one[1]}" x --timeout 1s
has "the cause" "no answer from group 2" "$err"
expect 5 kvctl call "$tag" slow 1 --timeout 1s
has "the cause" "the tag '$tag' is stuck" "$err"
kvctl mput "${one[0]}" x "${three[0]}" x --timeout 1s 2>/dev/null && complain "a write of a stuck key"
kvctl move "${one[0]}" "${one[1]}" --to 3 --timeout 1s 2>/dev/null && complain "a move of a stuck key"
expect 0 kvctl mget "${one[1]}" "${three[0]}" "${tag}free" --timeout 20s
same "the other keys" "b c e" "$(cut -f2 <<<"$out" | xargs)"

say "a lease session ends, also while a partition retires"
kvctl partition retire 3 --timeout 240s >/dev/null 2>&1 &
retirement=$!
expect 0 kvctl session end "$session" --timeout 20s
await 30 exits 3 kvctl get "${one[2]}"

say "everything goes on after the return"
expect 0 kvctl cluster resume 4 5 6
expect 0 kvctl unlock "$token" --timeout 30s
expect 0 wait "$holder"
expect 0 kvctl get "${one[0]}" --timeout 30s
same "the value" held "$out"
await 30 exits 3 kvctl get "${two[2]}"
expect 0 kvctl call "$tag" slow 1 --timeout 30s
expect 0 wait "$retirement"
done_
