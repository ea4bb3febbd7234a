#!/usr/bin/env bash
# The first 'move --tag' enables tags while a client keeps creating and locking keys with a tag, and
# no write fails. usage: tags_live.sh [KEYS [NODES]]
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

keys="${1:-5000}"
start_without_tags --nodes "${2:-1}" --partitions 4
seq "$keys" | awk '{ printf "{\"key\":\"{t%d}/%d\",\"value\":\"1\"}\n", $1 % 300, $1 }' >"$work/rows"
expect 0 kvctl import "$work/rows" --format json --timeout 60s

say "a timeout does not say that the cluster continues"
token="$(kvctl lock '{t3}/lock' --ttl 10m)" # Without it, a fast machine finishes in time.
expect_soon 6 "before hash tags were enabled" kvctl move --tag '{t1}' --to 2 --yes --timeout 50ms

say "a lock that stays holds up the writers only once"
expect 4 kvctl move --tag '{t1}' --to 2 --yes
same "the holds" 1 "$(grep -c 'writes to keys with a tag wait' <<<"$err")"
expect 0 kvctl unlock "$token"

say "tags are enabled beside a writer"
python3 -B "$(dirname "$0")/tags_writer.py" "$work/stop" >"$work/writer" &
writer=$!
(until [ -e "$work/stop" ]; do kvctl lock '{t2}/lock' -- true; done) 2>"$work/locker" &
await 30 kvctl get '{t0}/new0'
expect 0 kvctl move --tag '{t1}' --to 2 --yes
touch "$work/stop"
wait "$writer"
same "the writer's exit code" 0 "$?"
wait
read -r written longest_ms <"$work/writer"
echo "  $keys keys and $written new ones; the longest write took $longest_ms ms"
same "keys that are placed singly" "" "$(kvctl where --prefix '{' --placed | head -3)"
has_no_records() { [ "$(kvctl partition list -o json | strict_jq -c '[.result[].placed] | add')" = 0 ]; }
await 120 has_no_records
! is_timed || expect 0 test "$longest_ms" -lt 3500
same "all keys" "$((keys + written))" "$(kvctl scan --prefix '{' --count-only --timeout 60s)"
same "the tenant" 2 "$(kvctl where --prefix '{t1}' 2>/dev/null | cut -f2 | sort -u)"
done_
