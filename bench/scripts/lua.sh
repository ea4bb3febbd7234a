#!/usr/bin/env bash
# Transfers a second on one tag, by redis-benchmark: a Lua procedure on three nodes, the same script
# by EVAL at the gateway, and by EVAL at one server that syncs every write.
# usage: lua.sh [BIN]      ROUNDS=3 SERVER=redis-server
set -euo pipefail
bin="$(realpath "${1:-build/bin}")" work="$(mktemp -d "${TMPDIR:-/tmp}/kv-bench-XXXXXX")"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
export PATH="$bin:$PATH" KV_CLUSTER="$work/cluster"
trap 'jobs -p | xargs -r kill || :; wait; kvctl cluster destroy -q; rm -rf "$work"' EXIT

accounts=10000
script='local has = tonumber(redis.call("get", KEYS[1]) or 0)
if has < 1 then return redis.error_reply("not enough") end
redis.call("set", KEYS[1], has - 1)
redis.call("set", KEYS[2], tonumber(redis.call("get", KEYS[2]) or 0) + 1)
return has - 1'

gate="$(kvctl cluster start --nodes 3 --partitions 1 --tags | sed -n 's/^redis .*://p')"
kvctl procedures load "$(dirname "$0")/../../docs/examples/bank.lua" >/dev/null
# In this copy, a row's name is no string of the argument.
sed 's/kv\.\(get\|put\)(\(a\.from\|account\)/&:sub(2)/' "$(dirname "$0")/../../docs/examples/bank.lua" >"$work/computed.lua"
kvctl procedures load "$work/computed.lua" >/dev/null
until peer=$((RANDOM % 10000 + 10000)) && ! (: <>"/dev/tcp/127.0.0.1/$peer") 2>/dev/null; do :; done
"${SERVER:-redis-server}" --port "$peer" --bind 127.0.0.1 --dir "$work" --save '' \
    --appendonly yes --appendfsync always >/dev/null &
timeout 10 sh -c "until redis-cli -p $peer ping >/dev/null 2>&1; do sleep 0.1; done"
for port in "$gate" "$peer"; do
    seq -f '{bank}%012.0f 1000000' 0 $((accounts - 1)) | xargs -n 1000 redis-cli -p "$port" mset >/dev/null
    hash="$(redis-cli -p "$port" script load "$script")"
done

# rate PORT COMMAND...: redis-benchmark fails at the first error.
rate() {
    redis-benchmark -p "$1" -c "$connections" -n "$requests" -r "$accounts" --csv "${@:2}" 2>"$work/errors" |
        tail -n 1 | rev | cut -d '"' -f 14 | rev || { cat "$work/errors" >&2; return 1; }
}

echo '| connections | Lua procedure, calls/s | EVAL at the gateway | the server | procedure, relative to the server | with computed names |'
echo '|---|---|---|---|---|---|'
for connections in 1 64; do
    requests=$((connections == 1 ? 4000 : 50000))
    for _ in $(seq "${ROUNDS:-3}"); do
        rate "$gate" kv.call '{bank}' bank.transfer '{"from":"__rand_int__","to":"__rand_int__","amount":1}'
        for port in "$gate" "$peer"; do
            rate "$port" evalsha "$hash" 2 '{bank}__rand_int__' '{bank}__rand_int__'
        done
        rate "$gate" kv.call '{bank}' computed.transfer '{"from":"x__rand_int__","to":"x__rand_int__","amount":1}'
    done | jq -rs --arg connections "$connections" '
        def spread(unit): map(. * unit | round / unit) | sort | "\(.[length / 2 | floor]) (\(.[0])..\(.[-1]))";
        [range(0; length; 4) as $i | .[$i:$i + 4]] |
        "| \($connections) | \(map(.[0]) | spread(1)) | \(map(.[1]) | spread(1)) | \(map(.[2]) | spread(1)) | \(map(.[0] / .[2]) | spread(100)) | \(map(.[3] / .[2]) | spread(100)) |"'
done
