#!/usr/bin/env bash
# A data directory knows what it was made for: a cluster file that says something else neither empties nor mixes up a store, and the
# directory of somebody else is refused untouched.
source "$(dirname "$0")/lib.sh"

file="$KV_CLUSTER/cluster.yaml"
data() { echo "$KV_CLUSTER/node-$1/data"; }
said() { grep -h "$2" "$KV_CLUSTER/node-$1/log" | tail -n 1; }
whole() { find "$(data "$1")" -type f ! -name LOCK -exec md5sum {} + | sort | md5sum; }
digests_agree() { [ "$(kvctl status -o json | strict_jq -c '[.groups[] | [.members[] | .digest] | unique | length] | max')" = 1 ]; }

# What is there, and that everything goes on.
check_content() {
    local round="$1"
    expect 0 kvctl mget k1 k2 k3 k4 k5 k6 k7 k8
    same "$round: the keys" "1 2 3 4 5 6 7 8" "$(cut -f 2 <<<"$out" | xargs)"
    expect 0 kvctl put "more" "$round"
    same "$round: nothing was set aside" "" "$(ls -d "$KV_CLUSTER"/node-*/data/state/*.damaged-* 2>/dev/null)"
}

# start_with WORDS_OF_SED: the whole cluster is started anew with a changed file.
start_with() {
    expect 0 kvctl cluster stop
    sed -i "$1" "$file"
    expect 0 kvctl cluster start --timeout 30s
}

start --nodes 3 --partitions 2
for i in 1 2 3 4 5 6 7 8; do expect 0 kvctl put "k$i" "$i"; done

say "more partitions in the cluster file, before any checkpoint"
start_with 's/^partitions: 2/partitions: 3/'
check_content "young, 3 partitions"
has "both numbers" "created with 2 partitions, but the cluster file says 3" "$(said 1 'partitions, but')"
start_with 's/^partitions: 3/partitions: 2/'

say "more, and fewer, with checkpoints"
expect 0 kvctl checkpoint
start_with 's/^partitions: 2/partitions: 3/'
check_content "3 partitions"
start_with 's/^partitions: 3/partitions: 1/'
check_content "1 partition"

say "directories of version 0.1, which do not say it themselves: their checkpoints do"
expect 0 kvctl cluster stop
rm "$KV_CLUSTER"/node-*/data/IDENTITY
sed -i 's/^partitions: 1/partitions: 3/' "$file"
expect 0 kvctl cluster start --timeout 30s
check_content "no IDENTITY, 3 partitions"
has "who says so" "created with 2 partitions, but the cluster file says 3" "$(said 2 'partitions, but')"
has "it has one now" "partitions: 2" "$(cat "$(data 2)/IDENTITY")"

say "other members"
expect 0 kvctl cluster stop
sed -i 's/^partitions: 3/partitions: 2/' "$file"
cp "$file" "$work/cluster.yaml"
printf 'groups:\n  - id: 1\n    members: [1]\n' >>"$file"
expect 0 kvctl cluster start --timeout 30s
check_content "one member"
has "both lists" "nodes 2 3 1 for group 1, but the cluster file says 1" "$(said 1 'replicas on nodes')"
expect 0 kvctl cluster stop
cp "$work/cluster.yaml" "$file"

say "the directory of another node, or of another cluster"
before="$(whole 2)"
expect 65 kvd --config "$file" --node 1 --dir "$(data 2)"
has "whose it is, and for whom it is not" "of node 2 of cluster" "$err"; has "and" "not of node 1 of" "$err"
sed 's/^cluster: .*/cluster: another/' "$file" >"$work/another.yaml"
expect 65 kvd --config "$work/another.yaml" --node 2 --dir "$(data 2)"
has "whose it is, and for whom it is not" ", not of node 2 of cluster another" "$err"
mv "$(data 2)/IDENTITY" "$work/"
without="$(whole 2)"
expect 65 kvd --config "$work/another.yaml" --node 2 --dir "$(data 2)"
same "nothing was changed without IDENTITY" "$without" "$(whole 2)"
mv "$work/IDENTITY" "$(data 2)/"
same "nothing was changed" "$before" "$(whole 2)"
expect 0 kvctl cluster start
check_content "the end"
await 20 digests_agree
done_
