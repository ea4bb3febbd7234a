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
processes() { old kvctl cluster status -o json | jq -c '[.processes[].pid, .gate.pid]'; }
http() { curl -sS --noproxy '*' "$@"; }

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
    has "the remedy during a full stop" "stop that node, and start the new kvd there" "$err"
    same "the directory" "$before" "$(data_of 1)"
    expect 0 old kvctl cluster start --timeout 60s
    old await 60 status_is ".healthy and .level == $held"
}

meet_others() {
    say "a new client names the cluster as too old"
    before="$(processes)"
    for command in "get a" "put a 0" status "watch a" "node list" "user list" "backup $work/refused.kvb" \
        "cluster start" "cluster restart 1" "cluster restart gate" "cluster secure"; do
        # shellcheck disable=SC2086 # its words
        expect 7 kvctl $command --timeout 60s
        has "$command" "the cluster is too old for this client" "$err"
    done
    same "the processes" "$before" "$(processes)"
    expect_soon 9 "the cluster is too old for this client" kvctl cluster status

    [ -x "$KV_BIN/kvgate" ] || return 0
    say "so does a new gateway"
    kvgate --http 127.0.0.1:0 --redis 127.0.0.1:0 >"$work/gate.log" 2>&1 &
    gateway=$!
    await 60 grep "the cluster is too old" "$work/gate.log"
    await 60 grep "^http " "$work/gate.log"
    for path in readyz v1/keys/a v1/keys; do
        expect_soon 0 "the cluster is too old" http "$(grep -om1 'http://[0-9.:]*' "$work/gate.log")/$path"
    done
    exec 3<>"/dev/tcp/127.0.0.1/$(sed -n 's/^redis 127.0.0.1://p' "$work/gate.log")"
    printf 'GET a\r\n' >&3
    read -r -t 60 reply <&3
    exec 3>&-
    has "the Redis reply" "the cluster is too old" "$reply"
    same "lines in its log" 1 "$(grep -c "the cluster is too old" "$work/gate.log")"
    kill "$gateway"
    wait "$gateway"
}

# The cluster may then take that node's vote away, so this is the node that stop_and_upgrade starts last.
replace_disk() {
    say "a new node without data is refused too, and leaves no file"
    expect 0 old kvctl cluster kill 3
    expect 65 new_node 3 "$work/empty"
    has "the cause" "runs an older kvd" "$err"
    same "its files" "" "$(find "$work/empty" -type f)"
    old await 60 status_is ".level == $held"
}

restore_with_both() {
    say "a node is not restored beside nodes that the old kvd has restored"
    expect 0 old kvctl backup "$work/mixed.kvb" --timeout 60s
    expect 0 old kvctl cluster stop
    local file=(--config "$KV_CLUSTER/cluster.yaml")
    expect 0 kvd restore "${file[@]}" --node 1 --dir "$work/restored-1" "$work/mixed.kvb"
    expect 0 old kvd restore "${file[@]}" --node 2 --dir "$work/restored-2" "$work/mixed.kvb"
    "$KV_RELEASED/bin/kvd" "${file[@]}" --node 2 --dir "$work/restored-2" 2>"$work/restored.log" &
    expect 65 new_node 1 "$work/restored-1"
    has "the cause" "may restore a backup differently" "$err"
    expect 0 test -e "$work/restored-1/IDENTITY"
    kill $!
    wait $!
    expect 0 old kvctl cluster start --timeout 60s
}

stop_and_upgrade() {
    say "after a full stop, a lone node waits, and changes nothing"
    expect 0 old kvctl cluster stop
    before="$(data_of 1)"
    rm -f "$work/port" "$work/lone.log"
    KVD_MONITOR_PORT_FILE="$work/port" run_node 1 2>"$work/lone.log" &
    lone=$!
    await 60 grep "changing nothing until 2 of the 3 nodes.*reconnect node 2, 3" "$work/lone.log"
    port="$(cat "$work/port")"
    expect_soon 0 "start or reconnect node 2, 3" http "http://127.0.0.1:$port/readyz"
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
    expect 1 grep "reloaded the identity" "$work/new-1.log"
    same "the old value" "$held" "$(kvctl get a --timeout 60s)"
    kill "${pids[@]}"
    wait
    expect 0 kvctl cluster destroy -q
}

trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT
case "$1" in
    0.12) highest=44 lowest=2 ;; # At level 2 a cluster has no id, and its nodes send only the messages of their groups.
    0.13) highest=48 lowest=44 ;;
esac
held=$highest
old start --nodes 3 --partitions 2
meet_running_cluster
meet_others
restore_with_both
replace_disk
stop_and_upgrade

held=$lowest
old start --nodes 3 --partitions 2
meet_running_cluster
replace_disk
stop_and_upgrade

say "a node that was added, but never started, is not waited for"
held=$highest
old start --nodes 1 --partitions 1
expect 0 old kvctl put a 1 --timeout 60s
expect 0 old kvctl node add 127.0.0.1:1 --timeout 60s
expect 0 old kvctl cluster stop
run_node 1 2>"$work/only.log" &
await 60 grep "serves at" "$work/only.log"
kill $!
wait $!
expect 0 kvctl cluster destroy -q

say "the restart of an only node is a full stop, and so upgrades it"
old start --nodes 1 --partitions 1
expect 0 kvctl cluster restart 1 --timeout 60s
expect 0 kvctl cluster destroy -q

rest_needs_tls
old start --nodes 3 --partitions 2 --secure
meet_running_cluster
stop_and_upgrade
done_
