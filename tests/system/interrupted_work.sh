#!/usr/bin/env bash
# An interrupted command ends soon, cleans up, and says only what is true.
# shellcheck disable=SC2317 # await and on_time call the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"
trap 'jobs -p | xargs -r kill -KILL 2>/dev/null; finish' EXIT

has_ended() { ! kill -0 "$1"; }
has_socket() {
    [ "/proc/$1/exe" -ef "$KV_BIN/kvctl" ] && [ -n "$(find "/proc/$1/fd" -lname 'socket:*')" ]
}
is_planning() { [[ "$(kvctl rebalance status --timeout 60s)" = plan:* ]]; }

begin() {
    kvctl "$@" >"$work/said" 2>&1 &
    running=$!
}

# ends_with CODE: the command that has begun ends with this code. Its output is in $said.
ends_with() {
    await 20 has_ended "$running" || done_
    expect "$1" wait "$running"
    said="$(cat "$work/said")"
}

interrupt() {
    kill -TERM "$running"
    ends_with "$1"
}

# send_row KEY BYTES
send_row() { printf '{"key":"%s","value":"%0*d"}\n' "$1" "$2" 0 >&3; }

# The import has sent a row to the paused node, and waits for the answer.
begin_import() {
    local key="row$((++imports))"
    mkfifo "$work/$key"
    begin import "$work/$key" --format json --timeout 600s
    exec 3>"$work/$key"
    send_row "$key" 300000 # An import reads the head of its input before it stores anything.
    await 60 kvctl get "$key"
    expect 0 kvctl cluster pause 1
    send_row "$key" 1
    await 60 grep -q '^State:.S' "/proc/$running/status"
}

# A stall can outlast the grace, so these two scenarios may be late once.
import_finishes_its_rows() {
    begin_import
    kill -TERM "$running"
    expect 0 kvctl cluster resume 1
    ends_with 130
    [[ "$said" = *", 0 failed"* ]] || late="$said"
}

plan_ends_its_sampling() {
    expect 0 kvctl rebalance off --timeout 60s
    begin rebalance plan --timeout 600s
    until is_planning || has_ended "$running" 2>/dev/null; do :; done
    kill -TERM "$running"
    wait "$running" && late="the plan was complete before the interrupt"
    ! is_planning || late="the sampling goes on"
}

start --nodes 1 --partitions 2
imports=0

say "work in flight is finished"
on_time import_finishes_its_rows
on_time plan_ends_its_sampling

say "rows without an answer name the interrupt"
begin_import
interrupt 130
has "the cause" "interrupted; it may have been stored" "$said"
expect 0 kvctl cluster resume 1

for holder in "lock k" "session open"; do
    say "kvctl $holder does not wait out --timeout for its release"
    rm -f "$work/runs"
    # shellcheck disable=SC2086,SC2016 # the holder is two words, and the child expands $0
    begin $holder --ttl 600s --timeout 600s -- sh -c 'touch "$0" && exec tail -f "$0"' "$work/runs"
    await 60 test -e "$work/runs"
    expect 0 kvctl cluster pause 1
    interrupt 143
    expect 0 kvctl cluster resume 1
done

expect 0 kvctl cluster pause 1
for output in "" --output=json; do
    say "kvctl cluster status${output:+ $output} gives no diagnosis"
    begin cluster status ${output:+"$output"} --timeout 600s
    await 60 has_socket "$running"
    interrupt 130
    has "the cause" interrupted "$said"
    expect 1 grep "no node answered" "$work/said"
done
expect 0 kvctl cluster resume 1
done_
