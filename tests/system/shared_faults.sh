#!/usr/bin/env bash
# shared_faults.sh rows|files|two|failpoints: all or most replicas meet the same trouble at once, after
# their log is pruned. Once the cause is gone, every acknowledged write is readable.
# Tests SU1 to SU3 of node_suspension.h.
# shellcheck disable=SC2317 # await and expect call the functions
# shellcheck source=tests/system/old_files.sh
. "$(dirname "$0")/old_files.sh"
export KVD_OPTIONS="--segment-mib 1 --election-ms 300 --scrub-seconds 1"
nodes=(1 2 3)
touch "$work/acked"

# put SIZE KEY...: a value names its key. Remembers what is acknowledged.
put() {
    printf '%s\n' "${@:2}" | jq -Rc --argjson size "$1" '{op: "put", id: ., key: ., value: (. + "x" * ($size - length))}' |
        kvctl pipe --timeout "${patience:-60s}" | jq -r 'select(.status == "ok") | .id' >>"$work/acked"
}
lost() {
    jq -Rc '{op: "get", id: ., key: .}' "$work/acked" | kvctl pipe --timeout 60s |
        jq -r '.id as $key | select(.status == "ok" and (.result // "" | startswith($key))) | .id' |
        sort | comm -13 - <(sort "$work/acked") | wc -l
}
data() { echo "$KV_CLUSTER/node-$1/data"; }
is_pruned() { for node in "${nodes[@]}"; do [ ! -e "$(data "$node")/wal/00000001.seg" ] || return 1; done; }
prune() {
    put 100000 "~filler"{1..30}
    kvctl checkpoint --timeout 60s && is_pruned
}
nothing_is_lost() {
    start --timeout 60s
    await 60 kvctl status
    same "$1: acknowledged writes that are lost" 0 "$(lost)"
    same "$1: quarantined checkpoints" "" "$(compgen -G "$KV_CLUSTER/node-*/data/state/*.damaged-*")"
    [ "$failures" = 0 ] || done_
}
is_running() { kill -0 "$(cat "$KV_CLUSTER/node-$1/pid")" 2>/dev/null; }
kill_all() { for node in "${nodes[@]}"; do kvctl cluster kill "$node" >/dev/null 2>&1; done; }
rebuilds() { grep 'rebuilding this replica' "$KV_CLUSTER"/node-*/log; }
files() { stat -c %i "$KV_CLUSTER"/node-*/data/state/1/data.mdb; }

rows() {
    say "LMDB refuses to split a page of a file that version 0.1 has created"
    start_stored data_0.1
    await 60 prune
    for key in "~filler"{1..30}; do expect 0 kvctl delete "$key" --timeout 30s; done
    : >"$work/acked"
    expect 0 kvctl checkpoint --timeout 60s
    local before
    put 1500 "${long[@]}" "${short[@]}"
    expect 0 kvctl checkpoint --timeout 60s
    before="$(files)"
    put 1500 "${between[@]}"
    expect 0 kvctl checkpoint --timeout 60s
    same "files that were not replaced by a copy" "" "$(grep -xF "$before" <(files))"
    same "writes" 44 "$(wc -l <"$work/acked")"
    kill_all
    nothing_is_lost "unequal keys"
}

# The node has reacted to the missing file: it has exited, is suspended, rebuilds or serves.
has_settled() {
    ! is_running "$1" || kvctl status || { [ -n "${only:-}" ] && rebuilds; } ||
        status_is "any(.findings[]; .kind == \"replica_suspended\" and (tostring | test(\"node $1\")))"
}

# without "PATTERN..." [CHECK]: each names the first file below the data directory that matches it.
# All nodes lack the files, or those in $only.
without() {
    local patterns lacking paths=() i
    read -ra lacking <<<"${only:-${nodes[*]}}"
    read -ra patterns <<<"$1"
    say "nodes ${lacking[*]} start without $1"
    put 100 "before $1"
    kill_all
    for node in "${lacking[@]}"; do
        for pattern in "${patterns[@]}"; do paths+=("$(compgen -G "$(data "$node")/$pattern" | sort | head -n 1)"); done
    done
    for i in "${!paths[@]}"; do expect 0 mv "${paths[i]}" "$work/away-$i"; done
    kvctl cluster start --timeout 1s >/dev/null 2>&1
    for node in "${lacking[@]}"; do await 60 has_settled "$node"; done
    "${2:-true}"
    patience=200ms put 100 "without $1" 2>/dev/null
    kill_all
    for i in "${!paths[@]}"; do
        rm -rf "${paths[i]}"
        mv "$work/away-$i" "${paths[i]}"
    done
    nothing_is_lost "$1"
}

says_why() {
    expect 9 kvctl status --timeout 5s
    has "the group, the directory and the cause" \
        "in $(data 2)/state, the checkpoint of group 0, 1, 2 is missing" "$out"
    same "advice that would lose data" "" "$(grep -E 'empty data|PEERS' - "$KV_CLUSTER"/node-*/log <<<"$out")"
    same "what is in the way of the files" "" "$(compgen -G "$KV_CLUSTER/node-*/data/state/1*")"
    await 30 has_metric
}
has_metric() {
    curl --noproxy '*' -sS "$(status_of '.nodes[1].monitor')/metrics" |
        grep -xF "kv_group_suspended{group=\"1\",cause=\"missing\",directory=\"$(data 2)\"} 1"
}

missing_files() {
    alarms_expected=1
    start --nodes 3 --partitions 2
    put 100 key{1..100}
    await 60 prune
    without state says_why
    for path in state/0 state/1/data.mdb wal 'wal/*.seg' META 'wal META' IDENTITY PEERS; do without "$path"; done

    say "a group that is only on a node that has joined"
    expect 0 kvctl cluster destroy
    : >"$work/acked"
    start --nodes 1 --partitions 2
    expect 0 kvctl cluster add-node --timeout 120s
    expect 0 kvctl partition add --timeout 120s
    await 60 status_is 'any(.groups[]; [.members[].node] == [2])'
    put 100 key{1..100}
    nodes=(2)
    without DIRECTORY
}

# The third replica keeps asking for votes, which must not pass for the voice of a leader.
two_of_three() {
    alarms_expected=1
    start --nodes 3 --partitions 1
    put 100 key{1..100}
    await 60 prune
    only="1 2" without state keep_waiting
}
keep_waiting() {
    same "status of a put, ten election timeouts later" failed \
        "$(kvctl put late 1 --timeout 3s >/dev/null 2>&1 || echo failed)"
    same "replicas that gave up their state" "" "$(rebuilds)"
}

failpoints() {
    local round=0 points
    start --nodes 3 --partitions 2
    await 60 prune
    # META is written only before a cluster has data.
    points="$(kvd --failpoints | cut -d ' ' -f 1 | grep -E "$KV_POINTS" | grep -v '^meta\.')"
    for point in $points; do
        for action in $KV_ACTIONS; do
            say "$point=$action"
            kill_all
            KV_FAILPOINTS="$point=$action" kvctl cluster start --timeout 3s >/dev/null 2>&1
            # A deleted key shows a checkpoint that is written twice.
            kvctl delete "doomed$round" --timeout 1s >/dev/null 2>&1
            patience=1s put 100000 "$point $action "{1..12} 2>/dev/null
            kvctl compact --timeout 1s >/dev/null 2>&1
            [[ "$point" != closing.* ]] || kvctl cluster stop >/dev/null 2>&1
            kill_all
            nothing_is_lost "$point=$action"
            expect 0 kvctl put "doomed$((++round))" 1 --timeout 30s
            expect 0 kvctl checkpoint --timeout 60s
            sed -i '/ [0-9][0-9]$\| [2-9]$/d' "$work/acked" # they are read once, to save time
        done
    done
    same "points that no node has passed" "" \
        "$(grep -vxFf <(grep -ho '^failpoint [a-z._]*' "$KV_CLUSTER"/node-*/log | cut -d ' ' -f 2) <<<"$points" | xargs)"
}

case "$1" in
    rows) rows ;;
    files) missing_files ;;
    two) two_of_three ;;
    failpoints) failpoints ;;
esac
done_
