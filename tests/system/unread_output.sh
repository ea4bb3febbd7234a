#!/usr/bin/env bash
# An interrupt ends a command whose output nobody reads.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"
trap 'jobs -p | xargs -r kill -KILL 2>/dev/null; finish' EXIT

has_ended() { ! kill -0 "$1"; }

# Single bytes also fill the last page of the pipe, which might still take a short line.
fill_output() { dd if=/dev/zero of="$work/output" bs=1 oflag=nonblock 2>/dev/null; }

start --nodes 1 --partitions 2
jq -nc 'range(200) | {op: "put", key: "k\(.)", value: ("x" * 30000)}' >"$work/lines"
expect 0 kvctl pipe --timeout 60s <"$work/lines"
for variant in scan export "scan 2>&1" "export 2>&1"; do
    say "kvctl $variant"
    mkfifo "$work/output"
    if [[ "$variant" = *"2>&1" ]]; then
        kvctl "${variant% *}" --timeout 60s >"$work/output" 2>&1 &
    else
        kvctl "$variant" --timeout 60s >"$work/output" &
    fi
    writer=$!
    exec 3<"$work/output"
    head -c 1000000 <&3 >/dev/null
    fill_output
    kill -TERM "$writer"
    await 10 has_ended "$writer" || done_
    expect 130 wait "$writer"
    exec 3<&-
    rm "$work/output"
done

say "kvctl watch names no position beyond what it wrote"
mkfifo "$work/output"
kvctl watch k >"$work/output" 2>"$work/said" &
writer=$!
exec 3<"$work/output"
await 60 grep -q begins "$work/said"
expect 0 kvctl put k "$(printf %0100000d 0)" --timeout 60s
head -c 1 <&3 >/dev/null
kill -TERM "$writer"
await 10 has_ended "$writer" || done_
expect 130 wait "$writer"
expect 1 grep "ends; --from" "$work/said"
has "the reason" "no position" "$(cat "$work/said")"
done_
