#!/usr/bin/env bash
# Running clients survive the loss of every node that they started with. The cluster has mutual TLS.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"

started=()
trap 'touch "$work/go"; kill "${started[@]}" 2>/dev/null; finish' EXIT
# background NAME COMMAND...: it knows of no cluster file. Its stdin ends when the nodes are gone.
background() {
    local name="$1"
    shift
    KV_IDENTITY="$work/cluster/keys/user-admin.pem" KV_CLUSTER=/nonexistent "$@" >"$work/$name" 2>&1 < <(
        until [ -e "$work/go" ] || [ -e "$work/go-$name" ] || [ ! -d "$work" ]; do sleep 0.05; done
        [ "$name" != pipe ] || echo '{"op":"put","key":"piped","value":"1"}'
    ) &
    started+=($!)
}
address_of() { kvctl node list -o json | jq -r ".nodes[$1 - 1].endpoint | ltrimstr(\"tcp://\")"; }
door() { sed -n "s/^$1 //p" "$work/gate"; }
redis() { redis-cli --no-auth-warning -u "redis://$1:secret-$1@$(door redis)" "${@:2}"; }
http() { curl --noproxy '*' -sS -m 20 -u "$1:secret-$1" "$(door http)$2"; }
backups() { find "$work/backups" -name '*.kvb' | wc -l; }
more_backups_than() { [ "$(backups)" -gt "$1" ]; }
said() { [ "$(xargs <"$work/$1")" = "$2" ]; }

KV_SECURE=1 start --nodes 3 --partitions 2
old="$(address_of 1),$(address_of 2),$(address_of 3)" first="$(address_of 1)"
for user in ann bob; do expect 0 kvctl user add $user --role writer --password <<<"secret-$user"; done
for group in 0 1 2; do lead $group --to 3; done

say "clients of every kind"
# shellcheck disable=SC2016 # the inner shell expands it
background lease kvctl --endpoints "$old" session open --no-strict --ttl 5s -- \
    sh -c 'kvctl --endpoints "$0" put leased 1 --session "$KV_SESSION"; cat' "$old"
holder=$!
background watch kvctl --endpoints "$old" watch piped
background pipe kvctl --endpoints "$old" pipe --timeout 15s
# Node 3 may die during a backup, which then waits for its timeout before it asks another node.
background series kvctl --endpoints "$old" backup "$work/backups" --every 1s --timeout 10s
background gate kvgate --endpoints "$old" --redis 127.0.0.1:0 --http 127.0.0.1:0
background idle_with_file story_idle_client "$old" "$KV_CLUSTER"
background idle_at_old_address story_idle_client "$old"
await 20 kvctl get leased
await 20 grep begins "$work/watch"
await 20 grep http "$work/gate"
await 20 more_backups_than 0
background idle_at_removed_node story_idle_client "$old"
for name in idle_with_file idle_at_old_address idle_at_removed_node; do await 20 said $name OK; done
has "HTTP before" 1 "$(http ann /v1/keys/leased)"
[ "$failures" = 0 ] || done_

say "nodes 1 and 2 are replaced, and node 3 is lost"
for node in 1 2; do
    expect 0 kvctl cluster add-node --timeout 60s
    expect 0 kvctl node remove $node --timeout 60s
    expect 0 kvctl cluster kill $node
done
await 20 more_backups_than "$(($(backups) + 1))" # a second in which to ask for the map
expect 0 kvctl cluster kill 3
await 30 more_backups_than "$(($(backups) + 1))"

say "the gateway opens new clients, and uses its idle ones"
same "AUTH and KEYS" leased "$(redis bob keys 'lease*')"
has "SUBSCRIBE" subscribe "$(printf 'AUTH bob secret-bob\r\nSUBSCRIBE news\r\nQUIT\r\n' |
    curl --noproxy '*' -s -m 20 "telnet://$(door redis)")"
same "HTTP" 1 "$(http ann /v1/keys/leased)"

say "a removed node that starts again tells its clients of the new nodes"
kvd --config "$KV_CLUSTER/cluster.yaml" --node 2 --dir "$KV_CLUSTER/node-2/data" 2>"$work/node-2.log" &
started+=($!)
touch "$work/go-idle_at_removed_node"
await 40 said idle_at_removed_node "OK OK OK"
kill $! && wait $!

say "a new node listens at an old address"
kvctl node replace 3 "$first" --timeout 60s >"$work/replace" 2>&1 &
replacing=$!
await 30 grep 'kvd --node 6' "$work/replace"
expect 0 kvctl keygen node 6
kvd --node 6 --join "$(address_of 4)" --dir "$work/node-6" --identity "$out" 2>"$work/node-6.log" &
started+=($!)
expect 0 wait $replacing
expect 0 kvctl get leased
touch "$work/go"
for name in idle_with_file idle_at_old_address; do await 40 said $name "OK OK OK"; done
await 20 grep -P 'put\tpiped' "$work/watch"
expect 0 wait $holder
done_
