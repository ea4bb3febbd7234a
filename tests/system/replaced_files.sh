#!/usr/bin/env bash
# An only replica loses no acknowledged write if its files are moved, cut short or deleted while it
# runs, even if it is stopped at once.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"
export KVD_OPTIONS="--segment-mib 1"
alarms_expected=1 data="$KV_CLUSTER/node-1/data" written=0

put() { # COUNT BYTES
    seq "$((written + 1))" "$((written + $1))" | jq -c "{op: \"put\", key: \"\(.)\", value: (\"x\" * $2)}" >"$work/rows"
    await 20 eval "kvctl pipe --strict <'$work/rows'"
    written=$((written + $1))
}
move_away() { cp -a "$1" "$work/moved$written" && rm -r "$1" && ln -s "$work/moved$written" "$1"; }
outlasts() {
    say "$1"
    expect 0 kvctl cluster stop --timeout 60s
    start
    same "keys" "$written" "$(kvctl scan --count-only --timeout 60s)"
}

start --nodes 1 --partitions 1
expect 0 kvctl partition add --yes --timeout 120s
rm "$data/DIRECTORY"
outlasts "a stop right after the cluster map was deleted"
put 15 100000
outlasts "nothing was harmed"
truncate -s 300000 "$data/wal/00000001.seg"
outlasts "a sealed segment was cut short"
put 5 10
rm "$data"/wal/*
outlasts "a stop right after the log was deleted"
rm -r "$data/wal"
put 20 100000
outlasts "a new segment was needed without its directory"
for part in "$data/wal" "$data/state" "$data"; do
    move_away "$part"
    put 5 10
    outlasts "${part##*/} was moved to another place"
done
expect 0 kvctl cluster stop
rm "$data/LOCK" "$data/IDENTITY"
expect 0 kvctl salvage "$work/saved" "$data" </dev/null

say "without its directory, the node still serves its copy"
start
rm -r "$data"
await 30 eval '{ kvctl status || true; } | grep "do not stop"'
kvctl checkpoint --timeout 2s >/dev/null 2>&1
expect 0 kvctl export "$work/exported"
done_
