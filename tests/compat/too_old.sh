#!/usr/bin/env bash
# too_old.sh VERSION: a cluster of that release is held below the base level. New programs say what to
# upgrade, and change nothing. After a full stop, a majority of new nodes opens its data.
# shellcheck disable=SC2317 # await and expect call the functions
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"

old() { PATH="$KV_RELEASED/bin:$PATH" KV_LEVEL_MAX="$held" "$@"; }
data_of() { find "$KV_CLUSTER/node-$1/data" -type f -exec sha256sum {} + | sort; }
run_node() { exec kvd --config "$KV_CLUSTER/cluster.yaml" --node "$1" --dir "${2:-$KV_CLUSTER/node-$1/data}"; }
new_node() { (run_node "$@"); }

meet_running_cluster() {
    say "level $held: a new node leaves the running cluster and its own directory alone"
    expect 0 old kvctl put a "$held" --timeout 60s
    expect 0 old kvctl cluster kill 1
    before="$(data_of 1)"
    KV_LEVEL_MAX="$held" expect 2 new_node 1
    has "the remedy" "first raise the level" "$err"
    expect 65 new_node 1
    has "the cause" "runs an older kvd, at feature level $held" "$err"
    has "the remedy" "first raise the level" "$err"
    same "the directory" "$before" "$(data_of 1)"
    expect 0 old kvctl cluster start --timeout 60s
    old await 60 status_is ".healthy and .level == $held"
}

meet_others() {
    say "a new client names the cluster as too old"
    for command in "get a" "put a 0" status "watch a" "node list" "user list"; do
        # shellcheck disable=SC2086 # its words
        expect 7 kvctl $command --timeout 60s
        has "$command" "the cluster is too old for this client" "$err"
    done

    say "so does a new node without data"
    expect 0 old kvctl cluster kill 1
    expect 65 new_node 1 "$work/empty"
    has "the cause" "runs an older kvd" "$err"
}

stop_and_upgrade() {
    say "after a full stop, a lone node waits, and changes nothing"
    expect 0 old kvctl cluster stop
    before="$(data_of 1)"
    run_node 1 2>"$work/lone.log" &
    lone=$!
    await 60 grep "changing nothing until 2 of the 3 nodes" "$work/lone.log"
    kill "$lone"
    wait "$lone"
    same "its exit code" 0 $?
    same "the directory" "$before" "$(data_of 1)"

    say "two of three nodes serve, and the third one follows"
    pids=()
    for node in 1 2 3; do
        run_node $node 2>"$work/new-$node.log" &
        pids+=($!)
        [ $node = 1 ] || await 60 kvctl put b $node
    done
    await 60 status_is '.healthy and .level == .nodes[0].level_max'
    same "the old value" "$held" "$(kvctl get a --timeout 60s)"
    kill "${pids[@]}"
    wait
    expect 0 kvctl cluster destroy -q
}

trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT
held=43
old start --nodes 3 --partitions 2
meet_running_cluster
meet_others
stop_and_upgrade

# At this level a cluster has no id, and its nodes send nothing but the messages of their groups.
held=2
old start --nodes 3 --partitions 2
meet_running_cluster
stop_and_upgrade

rest_needs_tls
held=43
old start --nodes 3 --partitions 2 --secure
meet_running_cluster
stop_and_upgrade
done_
