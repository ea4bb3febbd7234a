#!/usr/bin/env bash
# A new cluster has hash tags, splits and the planner on from its first moment. Other clusters keep their settings.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"
export KVD_OPTIONS=--unsafe-no-sync

read -ra keys <<<"$(seq -f '{t}%g' 20 | xargs)"
homes() { kvctl where -q "${keys[@]}" "$@" | cut -f2 | sort -u | wc -l; }
notes() { { kvctl doctor -o json || true; } | jq -r '.result[] | select(.kind == "old_defaults") | .verdict' | xargs; }

# has_settings WHAT SPLIT_AND_PLANNER HOMES NOTES
has_settings() {
    same "$1: splits" "split: $2" "$(kvctl partition split)"
    same "$1: the planner" "$2" "$(kvctl rebalance status -o json | jq -r .rebalance)"
    same "$1: the homes of a tag's keys" "$3" "$(homes)"
    same "$1: the doctor's notes" "$4" "$(notes)"
}

use() { export KV_CLUSTER="$work/$1"; }
trap 'use old; kvctl cluster destroy -q; use copy; kvctl cluster destroy -q; use cluster; finish' EXIT

say "clients that come before the cluster has begun see only the final homes"
start --nodes 3 --partitions 3 --replicas 1
expect 0 kvctl cluster stop
rm -r "$KV_CLUSTER"/node-*/data
early=()
for i in 1 2 3; do
    homes --timeout 60s >"$work/homes.$i" &
    early+=($!)
    kvctl put "{t}$i" "$i" --timeout 60s -q &
    early+=($!)
done
start
for pid in "${early[@]}"; do expect 0 wait "$pid"; done
same "the homes that they saw" "1 1 1" "$(cat "$work"/homes.* | xargs)"
has_settings "a new cluster" on 1 ""

say "a node tells the settings after a restart, before it has heard the oracle"
oracle="$(leader_of 0)"
expect 0 kvctl cluster stop
other=$((oracle % 3 + 1))
kvctl cluster restart "$other" --timeout 1s >/dev/null 2>&1
expect_soon 0 "split: on" timeout 20 sh -c 'kvctl partition split 2>&1 | sed "s/.*splits are on.*/split: on/"'
start

say "the commands that enabled them still succeed"
expect 0 kvctl tags enable
expect 0 kvctl partition split on
expect 0 kvctl cluster start --tags

say "a restore keeps an operator's choice"
expect 0 kvctl partition split off
expect 0 kvctl rebalance off
expect 0 kvctl backup "$work/new.backup"
use copy
expect 0 kvctl restore "$work/new.backup" --dir "$KV_CLUSTER"
has_settings "a restored new cluster" off 1 ""
expect 0 kvctl cluster destroy

say "a cluster that began at the last release's level keeps its settings"
use old
KV_LEVEL_MAX=49 start --nodes 1 --partitions 3
expect 0 kvctl mput '{t}4' 4 '{t}5' 5 '{t}6' 6 '{t}7' 7
has_settings "a held cluster" off 3 "note note note"
expect 0 kvctl upgrade
has_settings "an upgraded cluster" off 3 "note note note"
expect 0 kvctl backup "$work/old.backup"
use copy
expect 0 kvctl restore "$work/old.backup" --dir "$KV_CLUSTER"
has_settings "a restored old cluster" off 3 "note note note"

say "keys are copied in both directions"
for pair in "old cluster" "cluster copy"; do
    read -r from to <<<"$pair"
    use "$from"
    expect 0 kvctl export "$work/$from.rows" --prefix '{t}'
    use "$to"
    expect 0 kvctl import "$work/$from.rows"
    same "the keys from $from" "1 2 3 4 5 6 7" "$(kvctl mget "${keys[@]:0:7}" | cut -f2 | xargs)"
done

say "a new cluster is the standby of an old one"
use old
expect 0 kvctl keep-history '{m}' --for 1h
expect 0 kvctl mput '{m}1' 1 '{m}2' 2 '{m}3' 3 '{m}4' 4
use cluster
expect 0 kvctl mirror "$work/old" --prefix '{m}' --once
same "the mirrored keys" "1 2 3 4" "$(kvctl scan --prefix '{m}' | cut -f2 | xargs)"
use copy

say "the doctor's advice ends its notes"
expect 0 kvctl tags enable --yes
expect 0 kvctl partition split on
expect 0 kvctl rebalance on
has_settings "a mended cluster" on 1 ""
use cluster
done_
