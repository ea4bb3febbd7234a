#!/usr/bin/env bash
# What a history costs: its bytes for a change, its disk under steady writes, and the undo of a
# deleted prefix. usage: history.sh [BIN [KEYS]]
set -euo pipefail
PATH="$(realpath "${1:-build/bin}"):$PATH"
keys="${2:-1000000}"
work="$(mktemp -d)"
export KV_CLUSTER="$work/cluster"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
trap 'kvctl cluster destroy -q >/dev/null 2>&1; rm -rf "$work"' EXIT
kvctl cluster start --partitions 2 --timeout 60s -q >/dev/null

# fill COUNT: writes values of 100 bytes.
fill() {
    seq "$1" | awk '{ printf "{\"key\":\"app/%07d\",\"value\":\"%0100d\"}\n", $1, $1 }' |
        kvctl import -q - --timeout 60s
}
saved() {
    kvctl checkpoint --timeout 60s >/dev/null
    du -sB1 --exclude=wal "$KV_CLUSTER/node-1/data" | cut -f1
}
terms() { cat "$KV_CLUSTER"/node-*/log | grep -c 'leads in term'; }

# LMDB needs a few checkpoints before it reuses the pages of overwritten keys.
for _ in 1 2 3 4; do fill 20000 && before="$(saved)"; done
kvctl keep-history app/ --for 1d --max-mib 10 -q
for round in $(seq 15); do
    fill 20000
    grown=$(($(saved) - before))
    ((round != 3)) || echo "bytes of checkpoints for a change: $((grown / 60000))"
    ((round % 3 != 0)) || echo "MiB after $((20000 * round)) changes, with a limit of 20: $((grown >> 20))"
done

kvctl keep-history app/ --off -q
fill "$keys"
since="$(kvctl keep-history app/ --for 1d -o json | jq -r '.histories[0].since')"
before="$(terms)"
kvctl delete --prefix app/ --timeout 60s
python3 - kvctl undo --prefix app/ --since "$since" --yes --timeout 60s <<'END' | tail -2
import resource, subprocess, sys, time
began = time.monotonic()
subprocess.run(sys.argv[1:], check=True)
print(f"{time.monotonic() - began:.0f} s, {resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss >> 10} MiB in kvctl")
END
echo "elections: $(($(terms) - before)); keys: $(kvctl scan --prefix app/ --count-only --timeout 60s)"
