# shellcheck shell=bash
# Sourced after lib.sh: a cluster whose partition 2 can fail alone.
# shellcheck disable=SC2154 # lib.sh sets out

# start_apart: nodes 4 to 6 hold partition 2, and nodes 1 to 3 the oracle and partitions 1 and 3.
start_apart() {
    local group
    start --nodes 6 --partitions 3
    expect 0 kvctl cluster stop
    rm -r "$KV_CLUSTER"/node-*
    sed -i '/^groups:/,$d' "$KV_CLUSTER/cluster.yaml"
    {
        echo "groups:"
        for group in 0 1 2 3; do
            echo "  - id: $group"
            if [ "$group" = 2 ]; then echo "    members: [4, 5, 6]"; else echo "    members: [1, 2, 3]"; fi
        done
    } >>"$KV_CLUSTER/cluster.yaml"
    start --timeout 60s
}

# find_keys: fills the arrays one, two and three with keys whose home is that partition.
# shellcheck disable=SC2034 # for the caller
find_keys() {
    expect 0 kvctl where key{1..90}
    mapfile -t one < <(awk '$2 == 1 { print $1 }' <<<"$out")
    mapfile -t two < <(awk '$2 == 2 { print $1 }' <<<"$out")
    mapfile -t three < <(awk '$2 == 3 { print $1 }' <<<"$out")
}

# hold_keys KEY...: a write of these keys waits for a lock on one of them, and so holds the first.
# Its process is `holder`. Writes wait like that only below feature level 21, so the cluster must have
# been started with KV_LEVEL_MAX=20. The level rises afterwards.
# shellcheck disable=SC2034 # for the caller
hold_keys() {
    local pairs
    pairs="$(printf ',["%s","held"]' "$@")"
    kvctl pipe --strict --timeout 5m <<<"{\"op\":\"mput\",\"pairs\":[${pairs:1}]}" >/dev/null &
    holder=$!
    await 30 exits 5 kvctl get "$1" --timeout 1s
    expect 0 kvctl upgrade --timeout 60s
}
