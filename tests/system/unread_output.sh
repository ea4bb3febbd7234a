#!/usr/bin/env bash
# An interrupt ends a command whose output nobody reads.
# shellcheck disable=SC2317 # await calls the function
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"
trap 'jobs -p | xargs -r kill -KILL 2>/dev/null; finish' EXIT

has_ended() { ! kill -0 "$1"; }

start --nodes 1 --partitions 2
jq -nc 'range(200) | {op: "put", key: "k\(.)", value: ("x" * 30000)}' >"$work/lines"
expect 0 kvctl pipe --timeout 60s <"$work/lines"
for command in scan export; do
    say "kvctl $command"
    mkfifo "$work/output"
    kvctl "$command" --timeout 60s >"$work/output" &
    writer=$!
    exec 3<"$work/output"
    head -c 1000000 <&3 >/dev/null
    kill -TERM "$writer"
    await 10 has_ended "$writer" || done_
    expect 130 wait "$writer"
    exec 3<&-
    rm "$work/output"
done
done_
