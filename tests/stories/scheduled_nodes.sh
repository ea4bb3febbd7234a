#!/usr/bin/env bash
# Nodes as a scheduler runs them: all with one command line, and stopped without regard for the
# cluster. Node N has the address 127.0.0.N.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
rest_needs_tls
trap 'kill -9 $(jobs -p) 2>/dev/null; [ "$failures" = 0 ] || tail -n 15 "$work"/log-*; finish' EXIT

read -r port probes < <(python3 -c 'import socket
both = [socket.create_server(("", 0)) for _ in "12"]
print(*(s.getsockname()[1] for s in both))')
export KV_CLUSTER="$work/cluster.yaml" KV_IDENTITY="$work/keys/user-admin.pem"
pattern="127.0.0.%d:$port" zones=("" a b c a b) pids=() more=()
{
    printf 'cluster: pods\npartitions: 3\nsecurity: keys\nnodes:\n'
    for id in 1 2 3; do echo "  - {id: $id, endpoint: \"tcp://127.0.0.$id:$port\"}"; done
} >"$KV_CLUSTER"
expect 0 kvctl keygen
for id in 4 5; do expect 0 kvctl keygen node $id; done

launch() {
    for id; do
        kvd --config "$KV_CLUSTER" --or-join --node "$id" --dir "$work/data-$id" --segment-mib 1 --stop-wait 4m30s \
            --zone "${zones[id]}" --machine "" --monitor "127.0.0.$id:$probes" "${more[@]}" 2>>"$work/log-$id" &
        pids[id]=$!
    done
}
ask_to_stop() { for id; do kill "${pids[id]}"; done; }
has_ended() { ! kill -0 "${pids[$1]}"; }
stop() {
    ask_to_stop "$@"
    for id; do await 30 has_ended "$id" && expect 0 wait "${pids[id]}"; done
}
crash() { kill -9 "${pids[$1]}" && wait "${pids[$1]}" 2>/dev/null; }
probe() { [ "$(curl -so /dev/null -w '%{http_code}' "http://127.0.0.$1:$probes/$2")" = "$3" ]; }
nodes_are() { [ "$(kvctl node list -o json | strict_jq -r "[.nodes[] | $1] | join(\" \")")" = "$2" ]; }

say "a node that has not been added is alive, unready, and stops when asked"
launch 4 5
await 20 probe 5 livez 200
expect 0 probe 5 readyz 503
stop 5

say "the founders report their zones"
launch 1 2 3 5
await 60 kvctl put first 1
await 30 nodes_are .zone "a b c"

say "3 nodes become 5, 3 and 5, with an old directory and an empty one"
expect 2 kvctl node resize 5
expect 0 kvctl node resize 5 "$pattern" --timeout 60s
expect 0 nodes_are '"\(.zone)\(.members)"' "a2 b2 c4 a2 b2"
for count in 1 2; do
    expect 4 kvctl node shrink "$count"; has "the count" "only $count would remain" "$err"
done
expect 0 kvctl node shrink 3 --timeout 60s
stop 4 5
await 30 kvctl status
expect 0 kvctl upgrade
expect 0 nodes_are .state "in in in parked parked"
rm -r "$work/data-5"
stop 1
launch 1 4 5
expect 0 kvctl node resize 5 "$pattern" --timeout 60s
expect 0 nodes_are '"\(.node)\(.state)\(.members)"' "1in2 2in2 3in4 4in2 5in2"
crash 5
expect 0 kvctl node resize 3 --timeout 60s
stop 4
expect 0 kvctl node remove 5 --timeout 60s
await 30 kvctl status

say "a node serves after SIGTERM until another one is back"
crash 1
ask_to_stop 2
await 30 grep -q "asked to stop" "$work/log-2"
await 60 status_is 'any(.findings[]; .kind == "no_spare")'
expect 0 kvctl put second 2 --timeout 30s
expect 1 has_ended 2
launch 1
await 60 has_ended 2
expect 0 kvctl backup "$work/backup" --timeout 60s

say "the last ones go together"
stop 1 3

interrupt_restore() { # These nodes hang on a pipe and are killed, while the others restore.
    rm -rf "$work"/data-* "$work"/log-* "$work/late"
    mkfifo "$work/late"
    for node in 1 2 3; do
        more=(--restore "$work/backup")
        [[ "$*" != *$node* ]] || more=(--restore "$work/late")
        launch $node
    done
    for node; do
        await 30 grep -q "restoring the backup" "$work/log-$node"
        crash "$node"
        install -D /dev/null "$work/data-$node/restoring/META"
    done
    rm "$work/late"
}

say "a restore that was interrupted on a majority is repeated"
interrupt_restore 2 3
cp "$work/backup" "$work/late"
launch 2 3
await 60 kvctl cas second 2 3
await 60 kvctl status
same "clocks that are left" "" "$(find "$work" -name RESTORE_CLOCK)"
stop 1 2 3

say "a node that finds a newer backup then copies its data from the others"
interrupt_restore 3
await 60 kvctl cas second 2 3
expect 0 kvctl backup "$work/late" --timeout 60s
launch 3
await 60 kvctl status
stop 1 2 3

say "after a failure on all nodes, they agree again"
rm -r "$work"/data-* "$work/late"
launch 1 2 3
for id in 1 2 3; do await 30 has_ended $id; done
launch 2 3
await 30 status_is '[.nodes[] | select(.reachable)] | length == 2'
cp "$work/backup" "$work/late"
launch 1
await 60 kvctl cas second 2 3
await 60 kvctl status
stop 1 2 3

say "--restore loads a backup into a new cluster, and only then"
rm -r "$work"/data-* "$work"/log-*
more=(--restore "$work/backup")
install -D /dev/null "$work/data-2/procedures/notes"
launch 1 2 3
await 60 kvctl cas second 2 3
await 60 kvctl status
crash 1
rm -r "$work/data-1" "$work/backup"
launch 1
await 60 kvctl status
stop 1 2 3
launch 1 2 3
expect 0 kvctl get second --timeout 60s
[ -e "$work/data-2/procedures/notes" ] || complain "the restore has deleted a file of the operator"
same "the value" 3 "$out"
same "restores" 3 "$(cat "$work"/log-* | grep -c "restoring the backup")"
stop 1 2 3
done_
