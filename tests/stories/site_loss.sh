#!/usr/bin/env bash
# The commands of docs/operations/mirror.md work as written.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
# shellcheck source=tests/operate/manual.sh
. "$(dirname "$0")/../operate/manual.sh"
tests="$(realpath "$(dirname "$0")/..")"
export KVD_OPTIONS=--unsafe-no-sync
destroy_all() {
    for file in "$work"/kv-*/cluster.yaml; do
        [ ! -f "$file" ] || kvctl cluster destroy -q --dir "${file%/*}"
    done
}
trap 'destroy_all; finish' EXIT
PATH="$(realpath "$KV_BIN"):$PATH"
cd "$work" || exit 1
export -n KV_CLUSTER

for step in standby promote return; do manual "site-$step"; done
expect 0 grep lost east.jsonl
expect 0 kvctl --cluster kv-east history --prefix '' --since "$(kvctl --cluster kv-west promote | awk '{ print $NF }')"
same "the lost writes" lost "$(cut -f3 <<<"$out")"
for step in switch again compare; do manual "site-$step"; done

KV_CLUSTER=kv-west manual mirror-metric
expect 0 grep -E '^kv_mirror_complete_timestamp_seconds\{prefix=""\} [0-9]{10}' kv-mirror.prom
expect 0 grep -x 'kv_mirror_differences{prefix=""} 0' kv-mirror.prom
expect 0 grep -E '^kv_mirror_covered_seconds\{prefix=""\} [1-9]' kv-mirror.prom
if command -v promtool >/dev/null; then expect 0 promtool test rules "$tests/system/mirror/alerts_test.yml"; fi

say "one tenant returns to a backup, twice, and the others stay"
expect 0 kvctl --cluster kv-east mput acme/a 1 acme/b 1 other 1
expect 0 kvctl --cluster kv-east backup monday.kvb
for round in 2 3; do
    expect 0 kvctl --cluster kv-east mput acme/a "$round" acme/c "$round" other "$round"
    expect 0 kvctl --cluster kv-east put acme/leader "$round" --lease "$(kvctl --cluster kv-east session open --ttl 1h -q)"
    KV_CLUSTER=kv-east manual mirror-tenant
    same "the keys" "acme/a 1 acme/b 1 acme/leader $round $round" "$({ kvctl --cluster kv-east scan --prefix acme/ && kvctl --cluster kv-east get other; } | xargs)"
done
manual site-end
done_
