#!/usr/bin/env bash
# Bundles are invisible to their callers and in the metrics, and lone gets have confirmers.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

scenario() {
    say "${1//_/ }"
    expect 0 bundles "$(status_of '[.nodes[].endpoint] | join(",")')" "$1"
}

# metric PATTERN: the sum of these lines at all nodes
metric() {
    local monitor
    for monitor in $(status_of '.nodes[].monitor'); do curl -fsS --noproxy '*' "$monitor/metrics"; done |
        awk -v pattern="$1" '$1 ~ pattern { sum += $2 } END { print sum + 0 }'
}

at_least() { [ "$(metric "$2")" -ge "$1" ]; }

start --partitions 2
scenario each_caller_gets_its_own_result
for command in put get; do await 20 at_least 200 "^kv_command_duration_seconds_count.*\"$command\""; done
await 20 at_least 200 '^kv_group_reads_total.*group="[12]"'
await 20 at_least 600 '^kv_group_commands_total.*group="[12]"'
same "MPUTs" 0 "$(metric '^kv_command_duration_seconds_count.*"mput"')"
for name in $(bundles); do
    [[ "$name" = *own_result || "$name" = *forbidden* ]] || scenario "$name"
done

say "transfers count singly, although they share commands"
expect 0 kvbench run -w transfer -n 1000 --clients 64 --operations 1000
await 20 at_least 1000 '^kv_command_duration_seconds_count.*"txn"'
same "the sum of the balances" 1000000000000 "$(kvctl scan --prefix user --all | awk '{ sum += $2 } END { printf "%.0f", sum }')"

say "a bundle that meets a lock after a change of leader is still split"
read -ra keys < <(kvctl where k{1..40} | awk '$2 == 1 { printf "%s ", $1 }')
expect 0 kvctl lock "${keys[3]}" --ttl 10m -q
coproc kvctl pipe --timeout 120s
put() { printf '{"op":"put","key":"%s","value":"1"}\n' "$@" >&"${COPROC[1]}"; }
put "${keys[0]}"
read -r _ <&"${COPROC[0]}"
leader="$(leader_of 1)"
expect 0 kvctl cluster pause "$leader"
put "${keys[@]:1:6}"
await 60 kvctl get "${keys[6]}"
kill "$COPROC_PID"
expect 0 kvctl cluster resume "$leader"

expect 0 kvctl cluster destroy
start --secure --partitions 2
expect 0 kvctl keygen user ann
expect 0 kvctl user add ann --role writer --prefix a/
endpoints="$(status_of '[.nodes[].endpoint] | join(",")')"
export KV_IDENTITY="$KV_CLUSTER/keys/user-ann.pem"
await 60 kvctl put a/ready 1
for name in only_the_forbidden_key_is_refused lone_gets_have_confirmers; do
    say "with a user's rights, ${name//_/ }"
    expect 0 bundles "$endpoints" "$name"
done
for name in $(bundles | grep -E '^(each|only_the_(locked_key|forbidden)|a_moved|the_limit|closing)'); do
    say "as transactions, ${name//_/ }"
    AS_TRANSACTIONS=1 expect 0 bundles "$endpoints" "$name"
done
done_
