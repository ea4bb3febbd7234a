#!/usr/bin/env bash
# The speed targets of scripts, queues, large collections and ordered pipelines in kvgate, on 3 nodes, in interleaved rounds. Each line
# is a ratio, taken round by round: its median and range. OLD is the directory of the previous release's kvgate,
# built with the same optimization: the one that the tests build has none.
#
# usage: bench/scripts/redis_apps.sh [BIN [OLD [ROUNDS]]]
set -euo pipefail
PATH="$(realpath "${1:-build/bin}"):$PATH"
old_bin="${2:-}" rounds="${3:-5}" elements="${KV_ELEMENTS:-1000000}"
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-redis-apps-XXXXXX")"
export KV_CLUSTER="$work/cluster"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
trap 'jobs -p | xargs -r kill; wait; kvctl cluster destroy -q; rm -rf "$work"' EXIT
gate="$(kvctl cluster start | sed -n 's/^redis .*://p')"

# start_gate VARIABLE PROGRAM [OPTION]...
start_gate() {
    "${@:2}" --redis 127.0.0.1:0 --addresses "$work/$1" >/dev/null &
    until [ -s "$work/$1" ]; do sleep 0.05; done
    printf -v "$1" %s "$(sed 's/.*://' "$work/$1")"
}
by_key="" old=""
start_gate by_key kvgate --pipeline-order key
[ -z "$old_bin" ] || start_gate old "$old_bin/kvgate"
until redis=$((RANDOM % 10000 + 10000)) && ! (: <>"/dev/tcp/127.0.0.1/$redis") 2>/dev/null; do :; done
redis-server --port "$redis" --bind 127.0.0.1 --dir "$work" --save '' --appendonly yes --appendfsync always >/dev/null &

# The names are those that redis-benchmark makes of __rand_int__.
/usr/bin/python3 - "$gate" "$elements" <<'PYTHON'
import sys
import redis
gate = redis.Redis("127.0.0.1", int(sys.argv[1]))
for size, count in (("small", 100), ("large", int(sys.argv[2]))):
    for first in range(0, count, 62500):
        names = {"%012d" % i: i for i in range(first, min(count, first + 62500))}
        gate.hset("hash:" + size, mapping=names)
        gate.zadd("zset:" + size, names)
        gate.rpush("list:" + size, *names)
PYTHON
sleep 10 # the sweeper deletes what that has replaced

# rate PORT REQUESTS ARGUMENT...
rate() { redis-benchmark -p "$1" -n "$2" --csv "${@:3}" 2>/dev/null | tail -n 1 | awk -F '","' '{ print $2 }'; }

# What the node that has logged most has logged.
logged() { kvctl status -o json | jq '[.nodes[].log_bytes] | max'; }

# figures TITLE COMMAND: it prints two numbers; the line has the median of each, and their ratio.
figures() {
    for _ in $(seq "$rounds"); do "${@:2}" | xargs | tr ' ' ',' | sed 's/.*/[&]/'; done | jq -s -r --arg title "$1" '
        def median(f): map(f) | sort | .[length / 2 | floor] | floor;
        (map(.[0] / .[1] * 100 | round / 100) | sort) as $ratios
        | "| \($title) | \(median(.[0])) | \(median(.[1])) | \($ratios[length / 2 | floor]) (\($ratios[0])..\($ratios[-1])) |"'
}

# by_size COMMAND TYPE WORD...: one client, on 100 elements and on the large collection.
by_size() {
    rate "$gate" 300 -c 1 -r 100 "$1" "$2:small" "${@:3}"
    rate "$gate" 300 -c 1 -r "$elements" "$1" "$2:large" "${@:3}"
}
list_by_size() {
    for size in small large; do rate "$gate" 300 -c 1 lmove "list:$size" "list:$size" left right; done
}
log_of_zadd() {
    local before
    before="$(logged)"
    rate "$gate" 200 -c 1 -r "$elements" zadd zset:large __rand_int__ __rand_int__ >/dev/null
    echo $((($(logged) - before) / 200)) 64000
}
script_and_set() {
    rate "$gate" 500 -c 1 set key value
    rate "$gate" 500 -c 1 eval "return redis.call('set', KEYS[1], ARGV[1])" 1 key value
}
one_list() {
    for port in "$gate" "$redis"; do
        redis-benchmark -p "$port" -n 3000 -c 8 -d 100 -t lpush,rpop --csv | awk -F '","' 'NR > 1 { time += 1 / $2 } END { print 2 / time }'
    done
}
# plain PORT OTHER_PORT TEST DEPTH
plain() {
    for port in "$1" "$2"; do rate "$port" $((15000 * ($4 > 1 ? 4 : 1))) -c 50 -r 10000 -d 100 -t "$3" -P "$4"; done
}

echo "| A against B | A, 1/s | B, 1/s | A / B |"
echo "|---|---|---|---|"
figures "HSET on 100 and on $elements fields (at most 3)" by_size hset hash __rand_int__ __rand_int__
figures "ZADD on 100 and on $elements members (at most 3)" by_size zadd zset __rand_int__ __rand_int__
figures "LMOVE on 100 and on $elements elements (at most 3)" list_by_size
figures "bytes that a node logs for that ZADD, and their limit (at most 1)" log_of_zadd
figures "SET, and a script with one SET (at most 2)" script_and_set
figures "8 clients on one list: kvgate, and Redis with appendfsync always (at least 0.3)" one_list
figures "SET at -P 16: strict order, and order by key" plain "$gate" "$by_key" set 16
for test in ${old:+set get}; do
    figures "${test^^}: this gateway, and the old one (at least 0.9)" plain "$gate" "$old" "$test" 1
    figures "${test^^} at -P 16: order by key, and the old gateway (at least 0.9)" plain "$by_key" "$old" "$test" 16
done
