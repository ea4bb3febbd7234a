#!/usr/bin/env bash
# A wait does not spread: neither from a caller that has gone, nor from a key that is held for a
# partition that is down.
# shellcheck disable=SC2154 # lib.sh and apart.sh set out, err and the arrays of keys
. "$(dirname "$0")/../system/lib.sh"
. "$(dirname "$0")/../system/apart.sh"
trap 'kill -9 $(jobs -p) 2>/dev/null; finish' EXIT

waits() { kvctl locks | grep -q "^$1[[:space:]].*waits"; }

start_apart
find_keys
use_procedures unruly
tag="$(tag_in 1)"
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

say "a waiting lock is listed, and goes when its client is killed"
kvctl lock "${two[0]}" "${one[0]}" --timeout 5m &
await 20 waits "${one[0]}"
expect 0 kvctl put "${one[0]}" a --timeout 30s
kill -9 $! && wait $! 2>/dev/null
await 60 exits 1 waits "${one[0]}"
expect 0 kvctl get "${one[0]}" --timeout 30s
expect 0 kvctl unlock "$token" --timeout 30s

say "a lock that waits for a command under way reserves its other keys, and is named"
hold_keys "${one[3]}"
kvctl lock "${one[3]}" "${one[0]}" --ttl 5m --timeout 5m >"$work/token" &
locker=$!
await 20 waits "${one[0]}"
expect_soon 5 "'${one[0]}' is reserved by a waiting lock" kvctl get "${one[0]}" --timeout 1s
expect_soon 6 "'${one[0]}' is reserved by a waiting lock" kvctl put "${one[0]}" a --timeout 1s
release_keys
expect 0 wait "$locker"
expect 0 kvctl unlock "$(cat "$work/token")" --timeout 30s

say "a command is under way when partition 2 stops"
expect 0 kvctl session open --ttl 5m -q
session="$out"
expect 0 kvctl mput "${one[2]}" leased "${two[2]}" leased --session "$session"
hold_keys "${one[0]}" "${tag}held"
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
release_keys
expect 0 kvctl get "${one[0]}" --timeout 30s
same "the value" held "$out"
await 30 exits 3 kvctl get "${two[2]}"
expect 0 kvctl call "$tag" slow 1 --timeout 30s
expect 0 wait "$retirement"
done_
