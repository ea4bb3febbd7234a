#!/usr/bin/env bash
# Redis 7.0's own tests against a gate. They come from Debian's source package, or from $REDIS_SOURCE. Fails if one fails that
# redis_suite_known.txt does not list. Needs tcl.
here="$(cd "$(dirname "$0")" && pwd)"
KV_OWN_NETWORK=shared source "$here/../system/lib.sh"
if [ -z "${REDIS_SOURCE:-}" ]; then
    mkdir -p "$work/lists/partial"
    echo 'deb-src [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian bookworm main' >"$work/sources.list"
    apt=(apt-get -qq -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work")
    (cd "$work" && "${apt[@]}" update && "${apt[@]}" source --download-only redis && tar xf redis_*.orig.tar.*) || exit 1
    REDIS_SOURCE="$(echo "$work"/redis-7*)"
fi
# The tests of scripts run twice, first as functions, which the gateway does not have.
mkdir "$work/suite" && cp -r "$REDIS_SOURCE"/{runtest,tests} "$work/suite" || exit 1
sed -i 's/^foreach is_eval {0 1}/foreach is_eval {1}/' "$work/suite/tests/unit/scripting.tcl"
start --nodes "${NODES:-3}" --partitions 4
port="$(sed -n 's/^redis .*://p' "$work/out")"
sed -n 's/^skip | \(.*\) | .*/\1/p' "$here/redis_suite_known.txt" >"$work/skipped"
for unit in ${UNITS:-type/string type/incr keyspace expire scan multi protocol quit type/hash type/list type/set type/zset type/stream type/stream-cgroups pubsub pubsubshard scripting}; do
    (cd "$work/suite" && TERM=dumb ./runtest --timeout "${PATIENCE_S:-300}" --host 127.0.0.1 --port "$port" --durable --ignore-encoding --ignore-digest \
        --tags "-needs:debug -needs:repl -needs:save -slow" --skipfile "$work/skipped" --single "unit/$unit")
done | tee "$work/report"
while read -r name; do
    grep -qF "fail | $name |" "$here/redis_suite_known.txt" || complain "$name"
done < <(sed -n 's/^\[\(err\|exception\)\]: //p' "$work/report" | sed 's/ in tests\/.*//')
passed="$(grep -c '^\[ok\]' "$work/report")"
echo "$passed tests of Redis passed"
expect 0 test "$passed" -ge 1060
done_
