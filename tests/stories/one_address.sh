#!/usr/bin/env bash
# Clients in another network reach only one address, as through a published port or a balancer.
# shellcheck disable=SC2154 # lib.sh sets work and failures
. "$(dirname "$0")/../system/own_network.sh"
trap 'kill $(jobs -p) 2>/dev/null; finish' EXIT

tunnel="$(dirname "$0")/tunnel.py"
unshare -n sh -c 'ip link set lo up && exec python3 "$@"' sh "$tunnel" 9000 "$work/way" \
    >"$work/entry" &
outside=(nsenter -t $! -n env KV_CLUSTER=/nonexistent KV_ENDPOINTS=127.0.0.1:9000)
await 30 grep listening "$work/entry"
# publish PORT...: where the address leads from now on. Its connections end.
publish() {
    [ -z "${way:-}" ] || kill "$way"
    rm -f "$work/exit"
    python3 "$tunnel" "$work/way" "$@" >"$work/exit" &
    way=$!
    await 30 grep listening "$work/exit"
}

say "a running client is served after its node restarts, also at another address"
mkfifo "$work/requests"
"${outside[@]}" kvctl pipe --timeout 60s <"$work/requests" >"$work/answers" &
client=$!
exec 3>"$work/requests"
key=0
for port in 7400 7400 7410; do
    kvd --dev --dir "$work/dev" --listen 127.0.0.1:$port 2>>"$work/log" &
    node=$!
    publish $port
    echo "{\"op\":\"put\",\"key\":\"$((++key))\",\"value\":\"1\"}" >&3
    await 30 kvctl --endpoints 127.0.0.1:$port get "$key"
    kill $node
    wait $node
done
kill $client

say "status and doctor do not take nodes that they cannot reach for lost"
KVD_OPTIONS=--no-relay start --partitions 3
[ -z "${KV_SECURE:-}" ] || outside+=("KV_IDENTITY=$KV_CLUSTER/keys/user-admin.pem")
mapfile -t ports < <(status_of '.nodes[].endpoint | split(":")[-1]')
publish "${ports[0]}"
blames_network() {
    "${outside[@]}" kvctl "$1" >"$work/said"
    [ $? = 9 ] && grep "more nodes are running" "$work/said" &&
        ! grep -E "restore|no quorum|node replace" "$work/said"
}
await 30 blames_network status
await 30 blames_network doctor
expect 0 kvctl cluster kill 2
await 30 blames_network status
expect 0 kvctl cluster kill 3
expect_soon 9 "has no quorum" "${outside[@]}" kvctl status

say "with the relay, one node's address serves everything"
expect 0 kvctl cluster stop
start
for group in 1 2 3; do lead $group --to $group; done
await 30 "${outside[@]}" kvctl status || done_
"${outside[@]}" kvctl watch key >"$work/watch" 2>&1 &
await 30 grep begins "$work/watch"
has_seen() { [ "$(grep -c "$1" "$work/watch")" = 12 ]; }
put_all() { for key in key{1..12}; do expect 0 "${outside[@]}" kvctl put "$key" "$1" --timeout 30s; done; }
put_all first
await 30 has_seen first
same "a scan" 12 "$("${outside[@]}" kvctl scan --count-only --timeout 30s)"
same "an export" 12 "$("${outside[@]}" kvctl export --timeout 30s | grep -c first)"
head -c 1000000 /dev/urandom >"$work/large"
for key in large{1..4}; do expect 0 "${outside[@]}" kvctl put "$key" - --read-files --timeout 30s <"$work/large"; done
expect 0 "${outside[@]}" kvctl backup "$work/backup.kvb"
expect 0 kvctl backup check "$work/backup.kvb"

say "so does a balancer, also for a watch whose connections have ended"
publish "${ports[@]}"
put_all second
await 60 has_seen second

say "a node that is down is still reported"
publish "${ports[0]}"
await 30 kvctl status
expect 0 kvctl cluster kill 3
expect_soon 10 "connection refused" "${outside[@]}" kvctl status
done_
