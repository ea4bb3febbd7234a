#!/usr/bin/env bash
# bench/scripts/tpcc.py measures every system, with consistent data, and leaves nothing behind.
. "$(dirname "$0")/lib.sh"

[ -x "$(pg_config --bindir)/initdb" ] || skip "PostgreSQL is not installed"

# The server runs as another user, who may be unable to reach the test's own directory.
data="$(mktemp -d /tmp/kv-postgres-XXXXXX)"
chmod 755 "$data"
TMPDIR="$data" expect 0 "$(dirname "$0")/../../bench/scripts/tpcc.py" "$KV_BIN" --other "$KV_BIN" \
    --rounds 1 --seconds 1 --warehouses 2 --terminals 1 8 --customers 30 --items 100 \
    --reports "$work/reports"
echo "$out"
same "a row for each of six systems and two loads" 12 "$(grep -cE '^\| [18] \|' <<<"$out")"
expect 0 rmdir "$data"

retries() {
    jq -s --arg system "$1" \
        'map(select(.system == $system).by_kind.all | .attempts > .count) | any' "$work/reports"
}
same "all are consistent" true "$(jq -s 'all(.correct)' "$work/reports")"
same "row locks never deadlock" false "$(retries locks)"
same "serialization failures are retried" true "$(retries serializable)"
done_
