#!/usr/bin/env bash
# kvctl touches only what is of its directory: not the cluster of which that is a copy, and not the user's files in it.
source "$(dirname "$0")/lib.sh"
copy="$work/copy"
trap 'kvctl cluster destroy -q --dir "$copy"; finish' EXIT
start
expect 0 kvctl put k copied
expect 0 kvctl cluster stop
cp -a "$KV_CLUSTER" "$copy"

say "a copy runs while the original does not"
start --dir "$copy"
expect 0 kvctl get k --cluster "$copy"; same "its data" copied "$out"
expect 2 kvctl put k lost
expect 0 kvctl cluster stop --dir "$copy"

say "beside the original it neither runs nor reaches it"
start
for node in 1 2 3; do cp "$KV_CLUSTER/node-$node/pid" "$copy/node-$node"; done
expect 1 kvctl cluster start --dir "$copy"; has "who is in the way" "$KV_CLUSTER/node-" "$err"
expect_soon 9 "another directory" kvctl cluster status --dir "$copy"
expect 2 kvctl put k lost --cluster "$copy"
expect 0 kvctl cluster kill 3
expect 1 kvctl cluster restart 3 --dir "$copy"
expect 0 kvctl cluster stop --dir "$copy"
expect 0 kvctl cluster destroy --dir "$copy"
expect 0 kvctl get k --timeout 30s; same "the original" copied "$out"

say "destroy asks a person, and no script"
at_terminal() { SHELL=/bin/sh script -qec "$1" /dev/null; }
expect 1 at_terminal "exec kvctl cluster destroy" <<<n; has "the question" "[y/N]" "$out"
expect 0 kvctl get k
for command in "exec kvctl cluster destroy --dir $copy --yes" "kvctl cluster destroy --dir $copy && true"; do
    start --dir "$copy" --nodes 1
    expect 0 at_terminal "$command" </dev/null
    expect 1 test -e "$copy"
done

say "it leaves what it did not make"
expect 0 kvctl checkpoint 1
sed -i 1d "$KV_CLUSTER/cluster.yaml"
touch "$KV_CLUSTER"/{node-1/notes,node-2/data/monday.kvb}
expect 0 at_terminal "exec kvctl cluster destroy" <<<y
same "left" "./cluster.yaml ./node-1/notes ./node-2/data/monday.kvb" "$(cd "$KV_CLUSTER" && find . -type f ! -path "./keys/*" | sort | xargs)"
done_
