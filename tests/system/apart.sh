# shellcheck shell=bash
# Sourced after lib.sh: a cluster whose partition 2 can fail alone.
# shellcheck disable=SC2154 # lib.sh sets out and work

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

# tag_in PARTITION: a tag whose home is that partition.
tag_in() { kvctl where \{t{1..30}\}x | awk -v home="$1" '$2 == home && !seen++ { sub(/x$/, "", $1); print $1 }'; }

# hold_keys KEY...: a write of these keys of partition 1 is under way until release_keys. It also has
# a key of partition 2, where it waits behind a call of that key's tag.
hold_keys() {
    local tag pairs
    use_procedures latch
    tag="$(tag_in 2)"
    touch "$work/latch"
    kvctl call "$tag" hold "$work/latch" --timeout 10m >/dev/null &
    caller=$!
    await 60 test -s "$work/latch"
    pairs="$(printf ',["%s","held"]' "$@" "${tag}held")"
    kvctl pipe --strict --timeout 10m <<<"{\"op\":\"mput\",\"pairs\":[${pairs:1}]}" >/dev/null &
    holder=$!
    await 60 is_held "$1"
}

# A read may also time out on a busy machine, so partition 1 must show a waiting command too.
is_held() {
    kvctl top --count 1 --interval 50ms -o json | jq -e '.tables.groups[1].waiting > 0' && exits 5 kvctl get "$1" --timeout 1s
}

# release_keys: the call and the write of hold_keys succeed.
release_keys() {
    rm "$work/latch"
    expect 0 wait "$caller"
    expect 0 wait "$holder"
}
