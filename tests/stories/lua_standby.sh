#!/usr/bin/env bash
# A standby of all keys gets the source's Lua programs, and one of a prefix keeps its own. [LP9]
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'for each in whole part; do kvctl cluster destroy --dir "$work/$each" >/dev/null 2>&1; done; finish' EXIT
at() { KV_CLUSTER="$work/$1" kvctl "${@:2}"; }
programs() { "$@" procedures list -o json | jq -r '.programs[] | .name, .hash' | xargs; }
load() { expect 0 kvctl procedures load - --name "$1" --timeout 60s <<<"function answer() return $2 end"; }

start --nodes 1 --partitions 1
for each in whole part; do start --dir "$work/$each" --nodes 1 --partitions 1; done
expect 0 kvctl keep-history '' --for 1h
load kept 1
load replaced 2
load dropped 3

say "the first copy brings the programs"
expect 0 at whole mirror "$KV_CLUSTER" --once --timeout 60s
same "the programs" "$(programs kvctl)" "$(programs at whole)"
expect 0 at part mirror "$KV_CLUSTER" --prefix tenant/ --once --timeout 60s
same "the programs beside a prefix" "" "$(programs at part)"

say "changes follow, although the standby is frozen"
load replaced 4
load added 5
expect 0 kvctl procedures drop dropped
expect 0 at whole mirror "$KV_CLUSTER" --once --timeout 60s
same "the programs" "$(programs kvctl)" "$(programs at whole)"

say "they run after a promotion"
expect 0 at whole promote
expect 0 at whole call '{a}' replaced.answer --timeout 60s; same "the answer" 4 "$out"
done_
