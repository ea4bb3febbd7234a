#!/usr/bin/env bash
# Partition 2 has nodes of its own, and they stop. Only the commands that need it wait.
# shellcheck disable=SC2154 # lib.sh and apart.sh set out, err and the arrays of keys
. "$(dirname "$0")/../system/lib.sh"
. "$(dirname "$0")/../system/apart.sh"

silent='[.findings[] | select(.kind == "group_silent")]'
ttl=8s # A lease or lock must last until partition 2 has stopped, also on a busy machine.
stop_two() { expect 0 kvctl cluster pause 4 5 6; }
resume_two() {
    expect 0 kvctl cluster resume 4 5 6
    await 60 kvctl mput "${one[9]}" up "${two[9]}" up "${three[9]}" up
    await 60 status_is "$silent == []"
}
values() { kvctl mget "$@" --timeout 20s | cut -f2 | xargs; }

# unanswered COMMAND...: it times out, in doubt or not.
unanswered() {
    "$@" >/dev/null 2>&1
    has "the exit code of $*" " $? " " 5 6 "
}

# in_time WHAT COMMAND...: a new client runs it within a second.
in_time() {
    local began
    began="$(now_ms)"
    expect 0 "${@:2}" --timeout 20s
    kept_time "$1" $(($(now_ms) - began)) 1000
}

others_are_served() {
    in_time "a put" kvctl put "${one[1]}" "$RANDOM"
    in_time "a get" kvctl get "${one[1]}"
    in_time "an mput on partitions 1 and 3" kvctl mput "${one[2]}" x "${three[2]}" x
}

spanning_command_pending() {
    stop_two
    kvctl mput "${one[0]}" both "${two[0]}" both --timeout 120s >/dev/null &
    others_are_served
    in_time "a put of the pending command's key" kvctl put "${one[0]}" mine
    await 30 status_is "$silent | any(tostring | test(\"group 1 gets no answer from group 2\"))"
    resume_two
    expect 0 wait $!
    same "the command runs after the return" "both both" "$(values "${one[0]}" "${two[0]}")"
}

leader_is_lost_too() {
    local leader
    leader="$(leader_of 1)"
    kvbench counter --multi 100 --clients 8 --seconds 600 >/dev/null 2>&1 &
    await 60 kvctl get counter:0
    stop_two
    expect 0 kvctl cluster kill "$leader"
    await 60 kvctl put "${one[1]}" elected --timeout 2s
    await 60 kvctl put "${three[1]}" elected --timeout 2s
    others_are_served
    kill -9 $! && wait $! 2>/dev/null
    expect 0 kvctl cluster restart "$leader"
    resume_two
    same "pairs are counted together" 0 "$(kvctl scan --prefix counter: --timeout 20s | awk '{ sum += $2 } END { print sum % 2 }')"
}

lease_ends_and_backup_is_tried() {
    expect 0 kvctl session open --ttl "$ttl" -q
    expect 0 kvctl put "${one[3]}" leased --session "$out"
    stop_two
    await 30 status_is "$silent | any(tostring | test(\"group 0 gets no answer from group 2\"))"
    kvctl backup "$work/none" --timeout 2s >/dev/null 2>&1 &
    others_are_served
    wait $! && complain "a backup without partition 2"
    others_are_served
    resume_two
    await 60 exits 3 kvctl get "${one[3]}"
}

start_apart
find_keys

say "a spanning command is pending"
on_time spanning_command_pending

say "partition 1 loses its leader as well"
on_time leader_is_lost_too

say "a lease ends, and a backup is attempted"
on_time lease_ends_and_backup_is_tried

say "locks: one that needs partition 2 runs out, and others come and go"
expect 0 kvctl lock "${one[4]}" "${two[4]}" --ttl "$ttl"
stop_two
await 30 status_is "$silent != []"
expect 0 kvctl lock "${one[5]}" "${three[5]}" --timeout 20s -- kvctl put "${one[5]}" locked
expect 0 kvctl lock "${one[5]}" --ttl 4s
await 30 kvctl put "${one[5]}" "its lock has run out"
expect 4 kvctl lock "${one[4]}" --no-wait --timeout 20s
expect 0 kvctl put "${one[6]}" expires --ttl 1s
await 30 exits 3 kvctl get "${one[6]}"

say "moves and a watch"
expect 0 kvctl put "${one[8]}" moves
expect 0 kvctl move "${one[8]}" --to 3 --timeout 20s
expect 0 kvctl get "${one[8]}"
resume_two
await 60 kvctl put "${one[4]}" "its lock has run out"
kvctl watch key --timeout 120s >"$work/watched" 2>"$work/watching" &
watcher=$!
await 30 test -s "$work/watching"
stop_two
unanswered kvctl mput "${one[7]}" never "${two[7]}" never --timeout 1s
expect 0 kvctl put "${one[7]}" first
await 30 grep -q first "$work/watched"
unanswered kvctl move "${one[7]}" --to 2 --timeout 1s
expect 0 kvctl get "${one[1]}"
expect 0 kvctl cluster resume 4 5 6
expect 0 kvctl put "${one[7]}" second --timeout 20s
expect 3 kvctl get "${two[7]}"
expect 0 kvctl put "${two[7]}" "after the barrier of a vetoed command"
await 30 grep -q barrier "$work/watched"
kill "$watcher" && wait "$watcher"

say "a snapshot fails without holding up others, and a partition retires after the return"
stop_two
kvctl scan --snapshot --timeout 2s >/dev/null 2>&1 &
on_time others_are_served
wait $! && complain "a snapshot without partition 2"
kvctl partition retire 3 --timeout 240s >"$work/retired" 2>&1 &
is_retiring() { kvctl partition list -o json | strict_jq -en 'input.result[2].state | . == "draining" or . == "resting"'; }
await 60 is_retiring
expect 0 kvctl put "${one[1]}" retiring --timeout 20s
resume_two
expect 0 wait $!
same "moved keys" "moves x" "$(values "${one[8]}" "${three[2]}")"
expect 0 kvctl backup "$work/whole" --timeout 60s

say "salvage of logs that hold a veto"
expect 0 kvctl cluster kill 4 5 6
unanswered kvctl mput "${one[0]}" lost "${two[0]}" lost --timeout 1s
expect 0 kvctl put "${one[0]}" last
expect 0 kvctl cluster kill 1 2 3
expect 0 kvctl salvage "$work/salvaged" "$KV_CLUSTER"/node-*/data </dev/null
expect 1 grep -l ALARM "$KV_CLUSTER"/node-*/log
expect 0 kvctl cluster destroy
expect 0 kvctl restore "$work/salvaged" --dir "$KV_CLUSTER" --nodes 1 --timeout 60s
same "values" "last both" "$(values "${one[0]}" "${two[0]}")"
done_
