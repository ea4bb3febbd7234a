#!/usr/bin/env bash
# One command lays out several nodes on each machine, and the doctor says when that would help.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"

# shared FILE: the groups that have two replicas on one machine, and the nodes without a replica.
shared() {
    tr -d '[],' <"$1" | awk '
        $2 == "id:" { id = $3 }
        $1 == "machine:" { machine[id] = $2 }
        $1 == "members:" { for (i = 2; i <= NF; i++) { used[$i]; if (seen[id, machine[$i]]++) print "group", id } }
        END { for (node in machine) if (!(node in used)) print "node", node }'
}

say "no layout puts two replicas of a group on one machine"
for machines in 1 2 3 4 5 7 12; do
    mapfile -t hosts < <(seq -f 'db%g' "$machines")
    for share in 1 3 16; do
        expect 0 kvctl cluster layout "$work/$machines-$share" "$share" "${hosts[@]}"
        same "$share nodes on each of $machines machines" "" "$(shared "$work/$machines-$share/cluster.yaml")"
        same "monitors of a machine" "$share" "$(sort -u "$work/$machines-$share"/db1/kvd-*.env | wc -l)"
    done
done
same "partitions of 3 and 9 nodes" "1 3" "$(awk '$1 == "partitions:" { print $2 }' "$work"/3-[13]/cluster.yaml | xargs)"
same "machines of the groups' first nodes" 3 "$(for id in 1 4 7; do dirname "$work"/3-3/*/kvd-$id.env; done | sort -u | wc -l)"
expect 0 kvctl cluster layout "$work/forms" 2 DB1.example:9000 '[fd00::2]' '[fd00::3]:9000' -o json
same "nodes" 6 "$(jq .nodes <<<"$out")"
KV_CLUSTER="$work/forms" expect 0 kvctl keygen

say "what cannot work is refused, and nothing is written"
for words in "2 db1 DB1:7500 db3" "2 db1,db2,db3" "2 .. b c" "2 a/b b c" "2 a:0 b c" "2 a:65535 b c" "0 a b c" "db1 db2 db3" \
    "64 a b c d" "2 a b --replicas 3" "8 a b c --partitions 2"; do
    # shellcheck disable=SC2086 # several arguments
    expect 2 kvctl cluster layout "$work/refused" $words
done
expect 1 test -e "$work/refused"
expect 2 kvctl cluster layout "$work/forms" 2 a b c

say "the doctor's hint needs a saturated loop and idle cores, and leaves the exit code alone"
if [ -f "$KV_BIN/libload_shim.so" ]; then
    start
    node=0
    for load in 0.3:3 0.9:0.1 0.9:3; do
        LD_PRELOAD="$KV_BIN/libload_shim.so" LOAD_SHIM_BUSY="${load%:*}" LOAD_SHIM_IDLE="${load#*:}" \
            expect 0 kvctl cluster restart $((++node))
    done
    hinted() { kvctl doctor | grep 'note.*node 3: its event loop is saturated' >"$work/hint"; [ -s "$work/hint" ]; }
    await 60 hinted
    code=0
    kvctl doctor >"$work/doctor" || code=$?
    same "hints" 1 "$(grep -c saturated "$work/doctor")"
    grep -qE '^(warning|problem)' "$work/doctor" || same "exit code" 0 "$code"
    expect 0 kvctl cluster destroy
fi

say "a cluster that was laid out survives the loss of a machine"
rest_needs_tls
network="127.$((RANDOM % 250 + 1)).$((RANDOM % 250))"
expect 0 kvctl cluster layout "$work/main" 2 "$network".{1,2,3}
export KV_CLUSTER="$work/main/cluster.yaml"
expect 0 kvctl keygen
trap 'jobs -p | xargs -r kill -KILL; finish' EXIT
first=()
for settings in "$work"/main/*/kvd-*.env; do
    node="$(basename -s .env "$settings")"
    kvd --config "$KV_CLUSTER" --node "${node#kvd-}" --dir "$work/$node" --monitor off >"$work/$node.log" 2>&1 &
    [[ "$settings" != */"$network.1"/* ]] || first+=($!)
done
await 60 kvctl status
kill -KILL "${first[@]}"
mapfile -t pairs < <(seq 200)
expect 0 kvctl mput "${pairs[@]}" --timeout 60s
done_
