#!/usr/bin/env bash
# The whole job ends before its lock or lease does, and nothing else is ended.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$work" || exit
start --nodes 1 --partitions 1

# Each process of the job holds the file lock "alive". One is an orphan, started through "$@".
cat >job <<EOF
exec 9>alive && flock 9
("\$@" sh -c 'echo "\$KV_LOCK_TOKEN\$KV_SESSION" >token; exec tail --pid=$$ -f /dev/null' &)
tail --pid=$$ -f /dev/null
touch went-on
EOF
begin() {
    rm -f token
    "$@" 2>said &
    holder=$!
    await 30 test -s token
}
ends_with() {
    expect "$1" wait "$holder"
    expect 0 flock -n alive true
}

say "a signal, also with a process in another session"
begin kvctl lock a -- sh job setsid
kill "$holder"
ends_with 143
[ "$failures" = 0 ] || done_

say "a lost lease spares a child that kvctl has inherited"
with_child() {
    tail --pid=$$ -f /dev/null &
    echo $! >inherited
    exec "$@"
}
begin with_child kvctl session open --ttl 3s -- sh job
expect 0 kvctl session end "$(cat token)"
ends_with 4
expect 0 kill "$(cat inherited)"

say "a killed kvctl"
begin kvctl lock b -- sh job
kill -KILL "$holder"
await 30 flock -n alive true

say "a finished job's daemon stays"
expect 0 kvctl lock c --strict -- sh -c "tail --pid=$$ -f /dev/null & echo \$! >daemon"
expect 0 kill "$(cat daemon)"

say "only a job has a TTL of 30 s"
left_ms() { kvctl locks | awk -v key="$1" '$1 == key { print $NF + 0 }'; }
export -f left_ms
expect 0 kvctl lock e -- bash -c 'left_ms e'
((out > 10000 && out <= 30000)) || complain "a job's lock has $out ms left"
expect 0 kvctl session open -- kvctl session list -o json
same "a job's lease" true "$(jq 'any(.left_ms > 10000)' <<<"$out")"
expect 0 kvctl lock f
(("$(left_ms f)" <= 10000)) || complain "a lock without a job has a job's TTL"

say "the end of a job needs no answer, and kills what ignores SIGTERM"
cut_off() {
    begin kvctl lock d --ttl 4s -- sh job env --ignore-signal=TERM
    local began
    began="$(now_ms)"
    expect 0 kvctl cluster pause 1
    expect 0 timeout 30 flock alive true
    kept_time "until the job has ended" $(($(now_ms) - began)) 3900
    expect 0 kvctl cluster resume 1
    ends_with 4
    has "why" "not renewed in time" "$(cat said)"
}
on_time cut_off
expect 1 test -e went-on
done_
