#!/usr/bin/env bash
# The cluster knows when its last backup finished, and advises once that is long ago.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KVD_OPTIONS=--unsafe-no-sync
make_clock

# back_up FILE: prints its time.
back_up() { kvctl backup "$work/$1" -o json -q | strict_jq -r .created_us; }
last_is() { status_is "[.last_backup_us] == [$1]"; }
metric() { curl -fsS "$(status_of '.nodes[0].monitor')/metrics" | sed -n 's/^kv_last_backup_timestamp_seconds //p'; }
has_metric() { [ -n "$(metric)" ]; }
later() { LD_PRELOAD="$shim" ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" kvctl "$@"; }

say "a cluster that never had a backup raises no alarm"
start --partitions 1
expect 0 last_is null
same "the metric" "" "$(metric)"

say "only a backup that finished counts"
time_us="$(back_up first)"
expect 1 kvctl backup /dev/full
await 30 last_is "$time_us"
expect_soon 0 "last backup 2" kvctl status
has "doctor" "last backup 2" "$(kvctl doctor --timeout 30s)"
await 30 has_metric
same "the metric" true "$(jq -n "$(metric) - $time_us / 1e6 | fabs < 0.01")"
same "the status page" "$time_us" "$(curl -fsS "$(status_of '.nodes[0].monitor')/status.json" | jq .last_backup_us)"

say "the command prints the time as 'backup check' does"
expect 0 kvctl backup "$work/first"
has "its summary" "taken $(kvctl backup check "$work/first" | awk 'END { print $5 }')" "$out"
time_us="$(kvctl backup check "$work/first" -o json | strict_jq -r '.result[0].time_us')"

say "the time outlasts checkpoints, restarts and an empty disk"
expect 0 kvctl checkpoint --timeout 30s
expect 0 kvctl cluster stop
rm -r "$KV_CLUSTER/node-1/data"
start
await 60 has_metric
expect 0 last_is "$time_us"

if [ -n "$shim" ]; then
    say "three weeks later it is advice, which changes no exit code"
    write_clock $((21 * 86400))
    expect_soon 0 "21 days ago; if backups are scheduled" later status
    same "doctor's verdict" note "$(later doctor -o json --timeout 30s | jq -r '.. | objects | select(.kind == "backup_old") | .verdict')"

    say "a client whose clock is ahead cannot keep it young"
    expect 0 later backup "$work/early"
    await 30 status_is ".last_backup_us > $time_us and .last_backup_us / 1e6 < now + 60"
fi

say "a restored cluster counts from the backup that it came from, until it has one of its own"
time_us="$(kvctl backup "$work/last" -o json | strict_jq -r .timestamp)"
expect 0 kvctl cluster destroy -q
expect 0 kvctl restore "$work/last" --dir "$KV_CLUSTER" --timeout 60s
await 30 last_is "$time_us"
expect 0 kvctl cluster stop
start
await 60 has_metric
[ -z "$shim" ] || expect_soon 0 "21 days ago; if backups are scheduled" later status
await 30 last_is "$(back_up own)"
done_
