# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# Three replicas that were killed under transfers and moves, some time after a checkpoint. A variant
# is the feature level at which the release was held.

# commands CLIENT COUNT: each transfer also counts itself in its client's key.
commands() {
    awk -v client="$1" -v count="$2" 'BEGIN {
        srand(client + count)
        for (i = 0; i < count; i++) {
            a = 1 + int(rand() * 24)
            b = 1 + (a + int(rand() * 22)) % 24
            if (i % 16 == 0) printf "{\"op\":\"move\",\"key\":\"k%d\",\"to\":%d}\n", a, 1 + i % 3
            else printf "{\"op\":\"txn\",\"ops\":[[\"incr\",\"k%d\",-1],[\"incr\",\"k%d\",1],[\"incr\",\"n%d\",1]]}\n", a, b, client
        }
    }'
}
acknowledged() { grep '"txn"' "answers-$1" | grep -ci '"ok"'; }
answers() { cat answers-? | wc -l; }

# send COUNT ANSWERS: each client sends that many commands. Returns once there are that many answers in all.
send() {
    for client in 1 2 3; do commands $client "$1" >commands-$client; done
    for client in 1 2 3; do kvctl pipe --timeout 60s <commands-$client >>answers-$client 2>/dev/null & done
    local end=$((SECONDS + 120))
    until [ "$(answers)" -ge "$2" ] || ((SECONDS > end)); do sleep 0.002; done # 'await' would let them all finish
}

write() {
    [ -z "$variant" ] || export KV_LEVEL_MAX="$variant"
    start --nodes 3 --partitions 3
    is_before 0.2 || await 60 status_is ".level == ${variant:-.nodes[0].level_max}"
    expect 0 ctl pipe < <(jq -nc '(range(1; 25) | {op: "put", key: "k\(.)", value: "100"}), (range(1; 4) | {op: "put", key: "n\(.)", value: "0"})')
    touch answers-{1,2,3}
    send 80 10
    expect 0 ctl checkpoint 1 # The other nodes have only their logs.
    wait
    send 400 300
    crash
    expect 0 test "$(answers)" -ge 300 -a "$(answers)" -lt 1440
    for client in 1 2 3; do record acknowledged-$client acknowledged $client; done
    store cluster
}

check() {
    reopen
    expect 0 ctl mget k{1..24}
    same "accounts and money" "24 2400" "$(awk -F'\t' '{sum += $2; count += $2 != ""} END {print count, sum}' <<<"$out")"
    for client in 1 2 3; do expect 0 test "$(ctl get n$client)" -ge "$(recorded acknowledged-$client)"; done
    expect 0 ctl mput k1 0 k2 0 k3 0
    await 60 status_is .healthy
    replicas_agree
}
