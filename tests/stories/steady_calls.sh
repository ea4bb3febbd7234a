#!/usr/bin/env bash
# Beside calls that never pause, a returning node catches up, its lag is shown, reads of ranges
# finish, and a replica that differs is noticed. [calls.md, SH1 to SH3, DR1 to DR3]
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT

call_line() { echo "{\"op\":\"call\",\"tag\":\"$1\",\"procedure\":\"idle\",\"argument\":\"$2\"}"; }
# flood TAG MS
flood() { kvctl pipe --no-ordered --timeout 600s < <(yes "$(call_line "$@")") >/dev/null 2>&1 & }
stop_floods() { jobs -p | xargs -r kill -KILL; wait 2>/dev/null; }
count_of() { kvctl get "$1count" --timeout 60s; }
has_reached() { [ "$(count_of "$1")" -ge "$2" ]; }
keys_at() { status_of ".groups[$group].members[] | select(.node == $1) | .keys"; }
restart_slow() {
    touch "$work/slow"
    KV_UNRULY_SLOW="$work/slow" kvctl cluster restart "$1" --timeout 200ms >/dev/null 2>&1
}

start --nodes 3 --partitions 2
use_procedures unruly
group="$(kvctl where '{a}' | awk '{print $2}')"
other="$(kvctl where '{b}' '{c}' '{d}' '{e}' '{f}' | awk -v group="$group" '$2 != group {print $1; exit}')"

say "a backlog of cheap calls, whose outcomes are not logged, is shown as lag"
node="$(leader_of "$group")"
expect 0 kvctl cluster kill "$node"
expect 0 kvctl pipe --no-ordered --timeout 60s < <(yes "$(call_line '{a}' 0)" | head -n 20000)
restart_slow "$node"
await 60 status_is ".groups[$group].members | length == 3 and (map(.applied) | min == max)"
expect 11 kvctl status --timeout 30s
has "the cause" "runs calls that its leader has finished" "$out$err"
rm "$work/slow"
await 60 kvctl status
expect 0 kvctl delete --prefix '{a}' --timeout 60s

say "scans, snapshots and backups finish beside slow calls in two partitions"
flood '{a}' 100
flood "$other" 30
await 60 has_reached '{a}' 10
expect 0 kvctl scan --timeout 30s
expect 0 kvctl du --timeout 30s
expect 0 kvctl export "$work/rows.jsonl" --timeout 30s
expect 0 kvctl scan --prefix '{a}' --snapshot --timeout 30s
expect 0 kvctl backup "$work/backup" --timeout 60s
await 60 has_reached '{a}' $(($(count_of '{a}') + 10))

say "their threads are shown"
has_threads() { kvctl workers -o json | strict_jq -e "[.nodes[] | $1] | any"; }
await 30 has_threads '.call_threads > 2 and .call_threads_busy > 2'
await 30 status_is '[.nodes[].calls.ahead] | add > 0'
stop_floods

say "a leader that returns, and computes more slowly, has the rows when it is called healthy"
flood '{a}' 5
node="$(leader_of "$group")"
expect 0 kvctl cluster kill "$node"
await 60 has_reached '{a}' $(($(count_of '{a}') + 1000))
missed="$(count_of '{a}')"
restart_slow "$node"
await 60 kvctl status
same "its rows" true "$(jq -n "$(keys_at "$node") >= $missed")"
rm "$work/slow"
lead "$group" --to "$node"
await 60 has_reached '{a}' $(($(count_of '{a}') + 100))

say "a replica that differs is noticed while the calls go on"
alarms_expected=1
differs() {
    kvctl call '{a}' count "$(head -n 1 "$KV_CLUSTER/node-$((node % 3 + 1))/pid" | cut -d ' ' -f 1)"
    grep -q "group $group: ALARM" "$KV_CLUSTER"/node-*/log
}
same "alarms before that" "" "$(grep -h ALARM "$KV_CLUSTER"/node-*/log)"
await 60 differs
stop_floods
await 120 kvctl status

done_
