#!/usr/bin/env bash
# A scratch cluster gets the commands that are meant for it, although KV_ENDPOINTS names another one.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"
project="$(realpath "$(dirname "$0")/../..")"
trap 'kvctl cluster destroy -q --dir "$work/scratch"; finish' EXIT

start --nodes 1 --partitions 1
expect 0 kvctl put greeting real
KV_ENDPOINTS="$(status_of '.nodes[0].endpoint')"
export KV_ENDPOINTS

say "the shell that evaluates the output of cluster start"
in_scratch() (eval "$(kvctl cluster start -q --nodes 1 --dir "$work/scratch")" && "$@")
touch "$work/other.pem"
KV_IDENTITY="$work/other.pem" expect 0 in_scratch kvctl put greeting scratch
KV_IDENTITY="$work/other.pem" expect 0 in_scratch kvctl get greeting
same "the scratch cluster" scratch "$(kvctl get greeting --cluster "$work/scratch")"
same "the variable keeps its precedence" real "$(KV_CLUSTER="$work/scratch" kvctl get greeting)"

say "the demo and the benchmarks"
same "scripts that choose a cluster, but keep a variable" "" \
    "$(grep -rlZI -e KV_CLUSTER -e "cluster start" "$project/bench/scripts" "$project/docs/examples/demo.sh" | xargs -0 grep -L 'KV_ENDPOINTS.*KV_IDENTITY.*KV_LOCK_TOKEN.*KVGATE_OPTIONS')"
done_
