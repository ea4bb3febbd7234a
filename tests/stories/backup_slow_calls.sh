#!/usr/bin/env bash
# A backup finishes beside calls that take longer than its cut may wait, with its first marker. Beside
# a call that never ends and that it cannot leave out, it fails once and names the tag.
# [backups.md, BK5; calls.md, DR5]
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; kvctl cluster destroy -q --dir "$work/restored"; finish' EXIT

call() { kvctl call --timeout 120s "$@"; }
count_of() { kvctl get "$1count" --timeout 60s "${@:2}" || echo 0; }
runs_a_call() { kvctl workers -o json | strict_jq -e "[.nodes[].call_threads_busy] | max > 0"; }
is_held() { kvctl get "$1" --timeout 1s; [ $? = 5 ]; }

# repeat COMMAND...: runs it again and again, and notes each failure.
repeat() {
    touch "$work/busy"
    while [ -e "$work/busy" ]; do "$@" >/dev/null || echo "$*" >>"$work/failed"; done &
}

rest() {
    rm "$work/busy"
    wait
    same "failed commands" "" "$(cat "$work/failed" 2>/dev/null)"
}

attempts() { echo $((1 + $(grep -c "trying again" <<<"$err"))); }

# A process that stalls can make any backup miss a marker.
back_up() {
    expect 0 kvctl backup "$work/$1.kvb" --timeout 60s
    if is_timed; then same "the attempts" 1 "$(attempts)"; fi
}

start --nodes 3 --partitions 2 --replicas 1 # A new leader would wait for the batch of the old one.
use_procedures unruly
for place in a:1 c:1 b:2; do expect 0 kvctl move --tag "{${place%:*}}" --to "${place#*:}" --timeout 60s; done

say "a backup leaves out a call that is still running"
expect 0 call '{a}' idle 0
call '{a}' idle 30000 >/dev/null 2>&1 &
running=$!
await 60 runs_a_call
back_up plain
expect 0 kvctl restore "$work/plain.kvb" --dir "$work/restored" --nodes 1
same "the finished calls" 1 "$(count_of '{a}' --cluster "$work/restored")"
expect 0 kvctl put '{a}free' 1 --cluster "$work/restored"
same "the finished calls, after a write of their tag" 1 "$(count_of '{a}' --cluster "$work/restored")"
expect 0 kvctl cluster destroy -q --dir "$work/restored"

say "a command on two partitions waits for that call, so the backup must wait too"
kvctl mput '{a}x' 1 '{b}x' 1 --timeout 120s &
await 60 is_held '{b}x'
expect 5 kvctl backup "$work/none.kvb" --timeout 1s
has "the cause" "a call on the tag {a}" "$err"
expect 5 kvctl backup "$work/none.kvb"
has "the cause" "a call on the tag {a}" "$err"
same "the attempts" 1 "$(attempts)"
expect 0 wait $running
wait

say "a backup finishes beside slow calls that borrow keys, in both partitions"
repeat call '{a}' idle 2500 --borrow '{b}one'
repeat call '{c}' idle 3000 --borrow '{b}two'
repeat call '{b}' idle 2200 --borrow '{c}three'
await 60 kvctl get '{c}count'
acknowledged="$(count_of '{c}')"
back_up borrowing
rest
expect 0 kvctl restore "$work/borrowing.kvb" --dir "$work/restored" --nodes 1
same "the acknowledged calls" 1 $(($(count_of '{c}' --cluster "$work/restored") >= acknowledged))
done_
