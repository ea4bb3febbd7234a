#!/usr/bin/env bash
# kvbench on a real cluster: an open loop while a node is killed and started again, commands over several partitions.
. "$(dirname "$0")/lib.sh"

if is_timed; then timeout=10s; else timeout=60s; fi

# does_everything SECONDS APPLICATION OPTION...: its answers are right, and every kind of operation
# succeeds. A busy machine gets longer runs until it has done that much.
does_everything() {
    local seconds all
    for ((seconds = $1; seconds <= 8 * $1; seconds *= 2)); do
        expect 0 kvbench "${@:2}" --seconds "$seconds" --prefix "$2$seconds:" --timeout $timeout -o json
        same "the answers of $2 are right" true "$(jq .correct <<<"$out")"
        all="$(jq '[.by_operation[].ok > 0] | all' <<<"$out")"
        if [ "$all" != false ] || is_timed; then break; fi
    done
    same "everything took place" true "$all"
}

start --nodes 3 --partitions 2

say "an open loop goes on while a node is killed and started again"
expect 0 kvbench run -w a -n 1000 --rate 300 --seconds 5 --timeout $timeout --at 1s kill 3 --at 2s restart 3 -o json
same "no operation failed" 0 "$(jq .run.failed <<<"$out")"
same "none was left out" 0 "$(jq .run.unsent <<<"$out")"
same "the node was killed and started" "kill 0,restart 0" "$(jq -r '[.faults[] | "\(.what) \(.status)"] | join(",")' <<<"$out")"
same "there is a timeline" true "$(jq '.run.timeline | length >= 5' <<<"$out")"
cp "$work/out" "$work/result.json"
expect 0 kvbench report "$work/result.json"
has "a page of it has the fault" "kill 3</text>" "$out"
expect 2 kvbench report "$KV_CLUSTER/cluster.yaml"
expect 1 kvbench run -w get -n 1000 --no-load --rate 100 --seconds 2 --at 500ms restart 9
has "what failed is said" "kvctl cluster restart 9 failed" "$err"

say "commands with keys on several partitions"
expect 0 kvbench run -w a -n 1000 --no-load --closed --operations 2000 --multi 25 -o json
share="$(jq '.run.multi_partition.ok.count / .run.operations' <<<"$out")"
same "a quarter of them cross" true "$(jq -n "$share > 0.2 and $share < 0.3")"

say "YCSB's options and property files"
file=(-P "$(dirname "$0")/../../docs/examples/sessions.properties" -p insertorder=ordered -p zeropadding=8
    -p recordcount=300 -p operationcount=600 -threads 8 --timeout 30s)
expect 1 kvbench run "${file[@]}"
has "a run does not load" "run 'kvbench load'" "$err"
expect 1 kvbench run "${file[@]}" --ycsb-errors
same "the only outcomes" "Return=ERROR" "$(grep -o 'Return=[A-Z_]*' <<<"$out" | grep -v OK | sort -u)"
expect 0 kvbench load "${file[@]}" -p insertcount=100 -target 500 -p table=t -s -o json
same "YCSB's status lines count every insert" 100 "$(grep -E '^[-0-9]{10} [0-9:]{12} [0-9]+ sec: [0-9]+ operations; [0-9.]+ current ops/sec; ' <<<"$err" |
    grep -oP '\[INSERT: Count=\K[0-9]+(?=, Max=[0-9]+, Min=[0-9]+, Avg=[0-9.]+, 90=[0-9]+, 99=)' | jq -s add)"
has "the other line" "kvbench: load" "$err"
same "the target throttles a load" "100 true" "$(jq -r '.load | "\(.operations) \(.runtime_us >= 198000)"' <<<"$out")"
has "what is ignored is named" "ignored table=t" "$err"
expect 0 kvctl get user00000099 -o json
expect 0 timeout 30 kvbench load -n 5 -target 10 # its 1024 clients do not each wait for a turn to finish
expect 0 kvbench load "${file[@]}" -p insertstart=100 -o json
same "another process loads the rest" 200 "$(jq .load.operations <<<"$out")"
expect 0 kvbench run "${file[@]}" -target 3000 -o json
same "the mix is run" "600 INSERT,READ,SCAN,UPDATE" "$(jq -r '.run | "\(.operations) \(.by_operation | keys | join(","))"' <<<"$out")"

say "names of keys, deletes, skew and a file for the report"
own=(-p keyprefix=own: -p keylength=10 -p insertorder=ordered -p recordcount=100 -threads 8 --timeout 30s)
expect 0 kvctl put own:000007 precious
expect 2 kvbench load "${own[@]}"
has "a foreign key is named" "'own:000007'" "$err"
same "it is kept" precious "$(kvctl get own:000007)"
expect 0 kvbench load "${own[@]}" --overwrite -p exportfile="$work/report"
has "the report" "[OVERALL]" "$(cat "$work/report")"
expect 0 kvbench run "${own[@]}" -p operationcount=200 -p deleteproportion=1 -p updateproportion=0 \
    -p requestdistribution=zipfian -p zipfianconstant=4
same "a few hot keys are deleted" 1 "$(kvctl scan --prefix own: -o json | jq '.result | length' | grep -c '^9.$')"

say "placed keys"
expect 2 kvbench run -p 'keyprefix={q}' --pinned
expect 0 kvbench placement -n 100
has "the moves" "[MOVE], Throughput" "$out"
same "none is left" "" "$(kvctl where --prefix '' --placed)"

say "one thread serves many connections"
for loop in "--clients 40" "--rate 2000"; do
    # shellcheck disable=SC2086
    expect 0 kvbench run -w a -n 1000 --no-load $loop --connections 20 --operations 2000 --timeout 30s -o json
    same "all are answered" "20 2000 0" "$(jq -r '"\(.settings.connections) \(.run.operations) \(.run.failed)"' <<<"$out")"
done
expect 2 kvbench run --clients 4 --connections 5

if command -v etcd >/dev/null && [[ "$(kvbench run --driver etcd --endpoints 127.0.0.1:1 2>&1)" != *"has no driver"* ]]; then
    say "the same on etcd"
    etcd --data-dir "$work/etcd" --listen-client-urls http://127.0.0.1:0 --advertise-client-urls http://127.0.0.1:0 \
        --listen-peer-urls http://127.0.0.1:0 >"$work/etcd.log" 2>&1 &
    etcd=$!
    await 30 grep -i 'serving.*client.*127.0.0.1:[1-9]' "$work/etcd.log"
    at="$(grep -i 'serving.*client' "$work/etcd.log" | grep -o '127.0.0.1:[1-9][0-9]*' | head -n 1)"
    expect 0 kvbench run --driver etcd --endpoints "$at" -w e -n 200 --closed --operations 200
    expect 0 kvbench run --driver etcd --endpoints "$at" -w a -n 20 --value-bytes 100000 --closed --operations 100
    expect 0 kvbench run --driver etcd --endpoints "$at" -w a -n 200 --clients 8 --connections 3 --operations 200
    kill "$etcd"
    wait "$etcd" 2>/dev/null
    expect 5 kvbench run --driver etcd --endpoints "$at" -n 500 --no-load
else
    echo "skipped: etcd is not installed, or kvbench has no driver for it"
fi

if command -v redis-server >/dev/null && [[ "$(kvbench run --driver redis --endpoints 127.0.0.1:1 2>&1)" != *"has no driver"* ]]; then
    say "the same on Redis"
    port=
    for _ in 1 2 3 4 5; do
        port=$((RANDOM % 20000 + 20000))
        redis-server --port "$port" --bind 127.0.0.1 --dir "$work" --save '' --appendonly no >"$work/redis" 2>&1 &
        redis=$!
        await 10 kvbench run --driver redis --endpoints "127.0.0.1:$port" -n 2 --load-only && break
        kill "$redis" 2>/dev/null
    done
    expect 0 kvbench run --driver redis --endpoints "127.0.0.1:$port" -w f -n 500 --closed --operations 3000 -k 3 -o json
    same "everything is there" 3000 "$(jq '.run.by_operation | .READ.ok.count' <<<"$out")"
    for connections in 1 3; do
        expect 0 kvbench run --driver redis --endpoints "127.0.0.1:$port" -w a -n 500 --clients 30 \
            --connections "$connections" --operations 3000
    done
    expect 0 kvbench run --driver redis --endpoints "127.0.0.1:$port" -w d -n 500 --no-load --rate 2000 --seconds 1
    kill "$redis"
    wait "$redis" 2>/dev/null
    expect 5 kvbench run --driver redis --endpoints "127.0.0.1:$port" -n 500 --no-load
else
    echo "skipped: redis-server is not installed, or kvbench has no driver for it"
fi

say "every count is done exactly once, also while a node is killed and started again"
does_everything 4 counter --multi 30 --at 1s kill 1 --at 2s restart 1
same "there were counts" true "$(jq '.by_operation.count.ok > 0 and .by_operation["count two"].ok > 0' <<<"$out")"

say "timelines are right while nodes are killed and started again"
does_everything 5 chirper --users 30 --follows 4 --at 1s kill 2 --at 2s restart 2

say "and while the communities change; the result can be plotted"
expect 0 kvbench chirper --users 60 --communities 5 --skew 3 --bot 50 --regroup 1s \
    --seconds 2 --timeout $timeout --prefix regroup: -o json
same "the timelines are right" true "$(jq .correct <<<"$out")"
echo "$out" >"$work/two.json"
same "the observer has counted" true "$(jq 'any(.timeline[]; .keys_away != null)' "$work/two.json")"
jq '.timeline[].keys_away = 0' "$work/two.json" >"$work/still.json"
expect 0 kvbench report "$work/still.json"
has "the page" "kvbench chirper" "$out"
same "plots of what does not vary" 0 "$(grep -c 'Scaling\|Moved keys' <<<"$out")"
jq '.cluster.partitions = 4 | del(.all.p99_99_us) | .timeline[0].keys_away = 0 | .timeline[1].keys_away = 9' "$work/two.json" >"$work/four.json"
expect 0 kvbench report "$work/four.json" "$work/still.json"
same "plots of what varies" 2 "$(grep -c 'Scaling\|Moved keys' <<<"$out")"
same "the partitions, and the dashes" "2 1,4 2" "$(grep '<td>closed' <<<"$out" | awk -F'</td><td>' '{print $5, gsub(/&ndash;/, "")}' | paste -sd,)"

say "timelines can begin as long as those of a long run"
expect 0 kvbench chirper --users 1000 --warm --scatter --clients 1 --seconds 1 --timeout $timeout --prefix filled:
same "timelines of 16 posts or more" 1000 "$(kvctl scan --prefix filled:t --limit 1000 --timeout $timeout | awk 'length > 16 * 140' | wc -l)"

say "only the workload's own commands follow the policy, so separate communities stay where they are"
expect 0 kvbench chirper --users 100 --locality 100 --policy move --seconds 1 --timeout $timeout --prefix apart: -o json
same "places of moved keys that the client has used" 0 "$(jq .client.places_hit <<<"$out")"
done_
