#!/usr/bin/env bash
# The demo: three real processes on loopback, real commands over partitions, a killed leader, a YCSB load. Cleans up after itself.
set -euo pipefail
bin="$(realpath "${1:-build/bin}")"
export PATH="$bin:$PATH"
command -v jq >/dev/null || { echo "the demo needs jq; install it, and run the demo again" >&2; exit 1; }
work="$(mktemp -d /tmp/kv-demo-XXXXXX)"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
export KV_CLUSTER="$work/cluster"

finish() {
    kvctl cluster stop --dir "$KV_CLUSTER" >/dev/null 2>&1 || true
    rm -rf "$work"
}
trap finish EXIT

step() { printf '\n\033[1m== %s\033[0m\n' "$*"; }
run() {
    local word line='$'
    for word; do
        [[ "$word" =~ ^[-[:alnum:]_./:]+$ ]] || word="${word@Q}"
        line+=" $word"
    done
    printf '%s\n' "$line"
    "$@"
}
# brief PATTERN COMMAND...: shows only the lines that match, or all of them if the command fails.
brief() {
    local pattern="$1" status=0
    shift
    run "$@" >"$work/output.$BASHPID" 2>&1 || { status=$? pattern=""; }
    grep -E -e '^\$ ' -e "$pattern" "$work/output.$BASHPID"
    return "$status"
}
figures='^\[(OVERALL\], (Throughput|Failed)|(READ|UPDATE)\], (50|99)thPercentile)'

step "A cluster of three nodes: an oracle and four partitions, three replicas each"
run kvctl cluster start --dir "$KV_CLUSTER" --nodes 3 --partitions 4

step "In the background, each command of a load changes three keys of one of eight shops"
echo '$ kvbench shops --shops 8 --seconds 30 --clients 4 &'
kvbench shops --shops 8 --seconds 30 --clients 4 >/dev/null &
shops=$! began=$SECONDS

step "Commands: every acknowledged write is on a majority's disks"
run kvctl put greeting "hello, world"
run kvctl get greeting
run kvctl incr visits 41
run kvctl incr visits 1
run kvctl cas visits 42 43
run kvctl put-if-absent greeting "never stored" || echo "   exit status $?: it exists"

step "Placement: a key's hash selects its partition, unless you place or move it"
run kvctl create account:1 100 --on 1
run kvctl create account:2 0 --on 2
run kvctl where account:1 account:2 greeting
run kvctl move account:1 --to 3
run kvctl where account:1
run kvctl partition list
run kvctl partition history

step "An atomic transaction across partitions"
cat >"$work/transfer" <<'TRANSFER'
if
  at-least account:1 60
then
  incr account:1 -60
  incr account:2 60
else
  get account:1
TRANSFER
run cat "$work/transfer"
run kvctl txn "$work/transfer"
run kvctl txn "$work/transfer"
run kvctl mget account:1 account:2 greeting visits
run kvctl scan "" "" --limit 10

step "A Lua program runs inside the store, atomically over two partitions"
run kvctl move --tag '{bank}' --to 1
run kvctl move --tag '{shop}' --to 2
if run kvctl procedures load "$(dirname "$0")/bank.lua"; then
    run kvctl incr '{bank}ann' 100
    run kvctl call '{bank}' bank.transfer '{"from":"ann","to":"{shop}till","amount":5}' --borrow '{shop}till'
    run kvctl get '{shop}till'
else
    [ "$?" = 7 ] # A build without Lua refuses programs.
fi

step "A lock: its holder may write the key, and all others wait"
run kvctl lock account:2 -- sh -c 'kvctl locks && kvctl incr account:2 5'

step "Hashing has scattered the shops' keys; the cluster gathers them without any command"
for second in 1 8 16 24 26 28; do
    ((SECONDS - began >= second)) || sleep $((began + second - SECONDS))
    kvctl rebalance status -o json | jq -r --arg second $((SECONDS - began)) 'select(.rate > 0) |
        "after \($second) s, \(.spanning_share * 100 | round) % of the commands span partitions"'
done
wait "$shops"
brief ': plan ' kvctl rebalance status

step "The leader of the partition that holds 'greeting' is killed with kill -9"
partition="$(kvctl where -q greeting)"
leader="$(kvctl status -o json | jq -r --argjson g "$partition" \
    '.groups[] | select(.group == $g).leader')"
run kvctl cluster kill "$leader"
run kvctl get greeting
run kvctl incr visits 1
run kvctl cluster restart "$leader"

step "YCSB workload A: half reads, half updates, zipfian, 16 clients, everything synced to disk"
brief "$figures" kvbench run --workload a --records 2000 --seconds 5 --clients 16

step "Under the same load, node 1 is replaced and a partition is added"
brief "$figures" kvbench run --workload a --records 2000 --seconds 15 --clients 4 >"$work/load" &
load=$!
run kvctl cluster add-node
run kvctl node remove 1
run kvctl partition add --yes
wait "$load"
cat "$work/load"
run kvctl node list

step "The cluster is healthy; status would fail if the replicas of a group disagreed"
brief '^cluster ' kvctl status

step "Done. This cluster is removed now; next, start your own"
printed="the address of the status page; this build has no gateway"
[ ! -x "$bin/kvgate" ] || printed="the addresses of the status page and the Redis and HTTP gateway"
cat <<NEXT
export PATH="$bin:\$PATH"
kvctl cluster start          # prints $printed
kvctl put greeting hello
kvctl                        # a prompt with completion; 'kvctl --help' lists the commands
kvctl cluster destroy

docs/clients/kvctl.md has the command line, docs/clients/c.md the C library, docs/operations/ real machines.
NEXT
