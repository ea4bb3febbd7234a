#!/usr/bin/env bash
# budget_calls.sh [BIN [--check]]: system calls, syncs and messages of one client's operation on
# three real nodes, all four processes together, counted by strace. Prints the lowest decile over
# the operations: a call that every operation makes shows in it, while the calls of timers do not.
# --check fails if that decile is above the figure in BUDGET.md, or the upper quartile is below it.
set -euo pipefail
here="$(cd "$(dirname "$0")" && pwd)"
bin="$(realpath "${1:-$here/../../build/bin}")" check="${2:-}"
strace -o /dev/null true || exit 77
# In memory, where it can be: behind a slow sync the leader has news for its followers.
work="$(mktemp -d /dev/shm/kv-budget-XXXXXX 2>/dev/null || mktemp -d)"
export PATH="$bin:$PATH" KV_CLUSTER="$work/cluster" KV_TRANSPORT=direct KVD_OPTIONS="--segment-mib 4 --reserve-mib 1"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
trap 'kvctl cluster destroy -q; rm -rf "$work"' EXIT
kvctl cluster start --nodes 3 --partitions 1 >/dev/null
kvbench run -w put -n 100 --load-only >/dev/null 2>&1
nodes="$(cat "$KV_CLUSTER"/node-*/pid | paste -sd ,)"

# percentile COLUMN PERCENT
percentile() {
    cut -d ' ' -f "$1" "$work/counts" | sort -n |
        awk -v percent="$2" '{ at[NR] = $1 } END { print at[int(NR * percent / 100)] }'
}

# count OPERATION: appends a line for each operation to the counts. A stalled node takes its disk for
# slow and syncs on another thread, at other costs; those operations are left out.
count() {
    # The tracer would stay with the nodes: its command ends it.
    strace -qq -I 1 -f -xx -s 8 -o "$work/trace" -p "$nodes" sh -c \
        "kvbench run -w $1 -n 100 --no-load --clients 1 --operations 500 >/dev/null; kill \$PPID" &
    wait $! 2>/dev/null || true
    grep -q "^${nodes%%,*} " "$work/trace" || { echo "skipped: strace cannot attach to the nodes"; exit 77; }
    # An operation begins with the client's first frame after an answer; a get sends two.
    # The seventh byte of a frame counts its messages.
    awk -v nodes=",$nodes," '
        { off_loop = !index(nodes, "," $1 ",") }
        off_loop && $2 ~ /^recv/ { answered = 1 }
        off_loop && $2 ~ /^sendmsg/ && answered {
            if (!stalled) print waits + 0, syncs + 0, frames + 0, messages + 0, others + 0
            answered = stalled = waits = syncs = frames = messages = others = 0
        }
        $2 ~ /^(recv|epoll_p?wait)/ { waits++; next }
        $2 ~ /^f(data)?sync/ { syncs++; stalled += off_loop; next }
        $2 ~ /^sendmsg/ && (at = index($0, "\\x4b\\x56\\x46\\x31")) { frames++; messages += index("123456789abcdef", substr($0, at + 27, 1)); next }
        $2 ~ /^[a-z]/ { others++ }
    ' "$work/trace" >>"$work/counts"
}

columns=(operation "waits and receives" syncs frames messages "other calls")
printf '| %s ' "${columns[@]}"
printf '|\n|---|---|---|---|---|---|\n'
misses=()
for operation in put get; do
    : >"$work/counts"
    while (($(wc -l <"$work/counts") < 300)); do
        if ((SECONDS > 200 * ${KV_PATIENCE:-1})); then
            echo "timed out: too few ${operation}s had quick syncs; the machine may be too busy"
            exit 75
        fi
        count "$operation"
    done
    read -ra budget < <(grep -E "^\| $operation( \| [0-9]+){5} \|$" "$here/../BUDGET.md" | tr -d '|')
    row="| $operation |"
    for column in 1 2 3 4 5; do
        low="$(percentile "$column" 10)" high="$(percentile "$column" 75)"
        slack=$((column == 1)) # frames that arrive together share a wake-up
        row+=" $low |"
        if ((low > budget[column] + slack || high < budget[column] - slack)); then
            misses+=("$operation: $low to $high ${columns[column]}, the budget is ${budget[column]}")
        fi
    done
    echo "$row"
done
[ "$check" = --check ] || exit 0
if ((${#misses[@]} > 0)); then
    printf '%s\n' "${misses[@]}"
    exit 1
fi
echo "within the budget"
