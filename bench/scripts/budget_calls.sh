#!/usr/bin/env bash
# System calls, syncs and messages of one client's operation on three real nodes, all four processes together, counted by strace. A figure
# is the lowest decile over the operations: a call that every operation makes shows in it, while the calls of timers do not, although a slow
# machine has them in most operations. Prints a table; with --check fails if a figure is more
# than a twentieth above that of BUDGET.md.
set -euo pipefail
here="$(cd "$(dirname "$0")" && pwd)"
bin="$(realpath "${1:-$here/../../build/bin}")" check="${2:-}"
strace -o /dev/null true || exit 77
# In memory, where it can be: behind a slow sync the leader has news for its followers.
work="$(mktemp -d /dev/shm/kv-budget-XXXXXX 2>/dev/null || mktemp -d)"
export PATH="$bin:$PATH" KV_CLUSTER="$work/cluster" KV_TRANSPORT=direct KVD_OPTIONS="--segment-mib 4 --reserve-mib 1"
unset KV_ENDPOINTS
trap 'kvctl cluster destroy -q; rm -rf "$work"' EXIT
kvctl cluster start --nodes 3 --partitions 1 >/dev/null
kvbench run -w put -n 100 --load-only >/dev/null 2>&1
nodes="$(cat "$KV_CLUSTER"/node-*/pid | paste -sd ,)"

decile() { cut -d ' ' -f "$1" "$work/counts" | sort -n | awk '{ at[NR] = $1 } END { if (NR < 500) exit 1; print at[int(NR / 10)] }'; }

printf '| operation | system calls | syncs | frames | messages |\n|---|---|---|---|---|\n'
for operation in put get; do
    # The tracer would stay with the nodes: its command ends it.
    strace -qq -I 1 -f -xx -s 8 -o "$work/trace" -p "$nodes" sh -c \
        "kvbench run -w $operation -n 100 --no-load --clients 1 --operations 1000 >/dev/null; kill \$PPID" &
    wait $! 2>/dev/null || true
    grep -q "^${nodes%%,*} " "$work/trace" || exit 77 # it may not attach here
    # An operation begins with a frame of the client. The seventh byte of a frame counts its messages.
    awk -v nodes=",$nodes," '
        $2 ~ /^sendmsg/ && !index(nodes, "," $1 ",") { print calls + 0, syncs + 0, frames + 0, messages + 0; calls = syncs = frames = messages = 0 }
        $2 ~ /^[a-z]/ { calls++ }
        $2 ~ /^f(data)?sync/ { syncs++ }
        $2 ~ /^sendmsg/ && (at = index($0, "\\x4b\\x56\\x46\\x31")) { frames++; messages += index("123456789abcdef", substr($0, at + 27, 1)) }
    ' "$work/trace" >"$work/counts"
    row="| $operation |"
    for column in 1 2 3 4; do row+=" $(decile $column) |"; done
    echo "$row" | tee -a "$work/found"
done
[ "$check" = --check ] || exit 0

grep -E '^\| (put|get)( \| [0-9]+){4} \|$' "$here/../BUDGET.md" | paste - "$work/found" | tr -d '|' | awk '
    NF != 10 { bad = 1 }
    { for (i = 2; i <= 5; i++) if ($(i + 5) > $i * 1.05) { print $1 ": " $(i + 5) " in column " i ", the budget is " $i; bad = 1 } }
    END { exit bad }'
echo "within the budget"
