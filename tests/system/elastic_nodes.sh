#!/usr/bin/env bash
# Nodes come, go and move while the store keeps its data. [elastic.md, N1-N7]
. "$(dirname "$0")/lib.sh"

joined=()
trap 'kill -9 "${joined[@]}" 2>/dev/null; finish' EXIT
free_port() { python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])'; }
nodes_are() { kvctl node list -o json | strict_jq -e ".nodes | $1"; }
address_of() { nodes_are ".[$1 - 1].endpoint" | tr -d '"' | sed 's,tcp://,,'; }
join() {
    kvd --node "$1" --join "$2" --dir "$work/joined-$1" "${@:3}" 2>>"$work/joined.log" &
    joined[$1]=$!
}
end() { kill -9 "${joined[$1]}" && wait "${joined[$1]}" 2>/dev/null; }

start
expect 0 kvctl mput a 1 b 2 c 3 d 4
expect 0 kvctl checkpoint
one="$(address_of 1)" four="127.0.0.1:$(free_port)"

say "what cannot be is refused"
expect 4 kvctl node remove 3
has "below a group's size" "add a node first" "$err"
expect 4 kvctl node remove 9
expect 4 kvctl node add "$one"
has "twice" "is already node 1" "$err"
for address in nowhere 0.0.0.0:7400 'a;b:7400' 127.0.0.1:0; do expect 2 kvctl node add "$address"; done
kvd --dev --dir "$work/other" --listen "$four" 2>/dev/null &
joined[0]=$!
await 20 kvctl --endpoints "$four" status
expect 4 kvctl node add "$four"
has "another cluster" "not part of this cluster" "$err"
end 0
expect 78 kvd --node 4 --join "$one" --dir "$work/joined-4"
expect 69 kvd --node 4 --join "$four" --dir "$work/joined-4"
expect 0 nodes_are 'length == 3'

say "a dead node is replaced; kvctl is interrupted, and the same command goes on"
expect 0 kvctl cluster kill 2
kvctl node replace 2 "$four" >"$work/said" 2>&1 &
await 30 grep "kvd --node 4 --join $one" "$work/said"
kill -INT $! && wait $!
same "interrupted" 130 $?
join 4 "$one"
expect 0 kvctl node replace 2 "$four" --timeout 60s
await 30 nodes_are 'map(.members) == [3, 0, 3, 3] and .[1].state == "out"'
await 30 kvctl status
expect 78 kvd --node 2 --join "$one" --dir "$work/joined-2"
has "an id is given once" "never reused" "$err"

say "it comes back with its old directory, and gives its members up"
expect 0 kvctl cluster restart 2
await 30 test ! -e "$KV_CLUSTER/node-2/data/state/2"
expect 0 kvctl cluster kill 2

say "a node starts without asking, at another address, and is needed there"
end 4
moved="127.0.0.1:$(free_port)"
join 4 "$four" --listen "$moved"
await 30 nodes_are ".[3].endpoint == \"tcp://$moved\" and .[3].reachable"
expect 0 kvctl cluster kill 3
expect 0 kvctl mput a 5 b 6 c 7 d 8 --timeout 30s

say "two operators add nodes at once while node 3 is away; it finds them, also with an empty disk"
kvctl cluster add-node >"$work/said" 2>&1 &
absent="127.0.0.1:$(free_port)"
expect 0 kvctl node add "$absent"
wait $!
same "the other operator" 0 $?
expect 0 nodes_are 'map(.node) == [1, 2, 3, 4, 5, 6]'
expect 0 kvctl node remove "$(nodes_are ".[4:][] | select(.endpoint == \"tcp://$absent\").node")" --timeout 60s
rm -r "$KV_CLUSTER/node-3/data"
expect 0 kvctl cluster restart 3 --timeout 60s
await 60 kvctl status

say "members leave nodes and come back to them"
for replicas in 1 3; do
    expect 0 kvctl node even --replicas "$replicas" --timeout 60s
    await 30 nodes_are "map(.members) | add == 3 * $replicas and max == $replicas"
done

say "all of that survives a restart, whatever the file says"
expect 0 kvctl cluster export
before="$out"
expect 0 kvctl cluster stop
start
await 60 kvctl status
expect 0 kvctl cluster export
same "today's file" "$before" "$out"
has "the difference is explained" "kvctl cluster export" "$(cat "$KV_CLUSTER/node-1/log")"
echo "$out" >"$work/today.yaml"
expect 0 kvctl --cluster "$work/today.yaml" scan
same "values" "a 5 b 6 c 7 d 8" "$(xargs <<<"$out")"
expect 1 grep ALARM "$work/joined.log"

end 4
rest_needs_tls
say "a closed cluster grows, too"
expect 0 kvctl cluster destroy -q
start --nodes 1
expect 0 kvctl cluster secure
expect 0 kvctl put a 9
expect 0 kvctl cluster add-node
expect 0 kvctl node remove 1 --timeout 60s
expect 0 kvctl cluster kill 1
expect 0 kvctl get a --timeout 30s
same "its value" 9 "$out"
done_
