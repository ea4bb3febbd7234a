#!/usr/bin/env bash
# A call that crashes keeps its lent key stuck, and nothing else of the lender. A stopped lender delays
# only the calls that borrow from it. [borrowing.md, BC6]
. "$(dirname "$0")/lib.sh"
alarms_expected=1
trap 'kill $(jobs -p) 2>/dev/null; finish' EXIT
call() { kvctl call --timeout 120s "$@"; }
pid_of() { head -n 1 "$KV_CLUSTER/node-$1/pid" | cut -d ' ' -f 1; }
start --nodes 4 --partitions 3 --replicas 1
for file in unruly lending; do use_procedures "$file"; done
for place in a:1 c:1 b:2 d:2; do expect 0 kvctl move --tag "{${place%:*}}" --to "${place#*:}" --timeout 60s; done
target="$(leader_of 1)" lender="$(leader_of 2)"
expect 0 kvctl mput '{b}lent' 1 '{b}free' 2

say "a quarantined call"
call '{a}' crash --borrow '{b}lent' 2>"$work/crashed" &
crashed=$!
is_quarantined() { # as a service manager would
    grep -qs kvd "/proc/$(pid_of "$target")/cmdline" || kvctl cluster restart "$target" --timeout 200ms
    status_is '[.problems[] | select(contains("quarantined"))] | length == 1'
}
await 240 is_quarantined
expect 0 call '{c}' shift '{d}x {d}y' --borrow '{d}x' --borrow '{d}y' # Neither group counts as failed now.
expect_soon 5 "the key '{b}lent' is stuck" kvctl get '{b}lent' --timeout 500ms
expect_soon 5 "the tag '{b}' is stuck" kvctl call '{b}' count --timeout 500ms
expect 0 kvctl put '{b}free' 3 --timeout 60s
expect 0 call '{d}' count
expect 0 call '{c}' peek '{b}free' --borrow-read '{b}free'; same "another key of its tag" 3 "$out"
expect 0 kvctl cluster restart "$lender" --timeout 60s
expect_soon 5 "the key '{b}lent' is stuck" kvctl get '{b}lent' --timeout 500ms
expect 0 kvctl procedures skip '{a}' --timeout 60s
expect 1 wait $crashed; has "its client" FAILED "$(cat "$work/crashed")"
expect 0 kvctl get '{b}lent' --timeout 60s; same "the lent key" 1 "$out"
expect 0 call '{b}' count

say "a stopped lender"
expect 0 kvctl cluster pause "$lender"
call '{a}' shift '{a}x {b}lent' --borrow '{b}lent' >"$work/shifted" &
shifted=$!
expect 0 call '{c}' count
expect 0 kvctl put '{c}plain' 1 --timeout 60s
expect 0 kvctl cluster resume "$lender"
expect 0 wait $shifted; same "it ran once" 1 "$(cat "$work/shifted")"
expect 0 kvctl get '{b}lent' --timeout 60s; same "the lent key" 2 "$out"

say "a scan passes slow calls while a partition that neither uses is down"
expect 0 kvctl cluster kill "$(leader_of 3)"
touch "$work/busy"
for row in 1 2; do
    while [ -e "$work/busy" ]; do call '{a}' idle 1500 --borrow "{b}$row"; done >>"$work/idled" &
done
await 60 awk 'END { exit NR < 4 }' "$work/idled"
expect 0 kvctl scan --prefix '{b}' --timeout 60s
rm "$work/busy"
wait
expect 0 kvctl cluster destroy

say "a quarantine does not spread where all groups have the same nodes, and so make no offers"
start --nodes 1 --partitions 3
for file in unruly lending; do use_procedures "$file"; done
for place in a:1 c:1 b:2 d:3; do expect 0 kvctl move --tag "{${place%:*}}" --to "${place#*:}" --timeout 60s; done
target=1
call '{a}' crash --borrow '{b}lent' --borrow '{c}lent' 2>"$work/crashed" &
crashed=$!
await 240 is_quarantined
for tag in '{b}' '{c}'; do
    expect_soon 5 "the key '${tag}lent' is stuck: it waits for a queued, slow or quarantined" kvctl get "${tag}lent" --timeout 500ms
    expect_soon 5 "the tag '$tag' is stuck" kvctl call "$tag" count --timeout 500ms
    expect 0 kvctl put "${tag}free" 1 --timeout 60s
    expect 1 exits 0 kvctl call '{d}' peek "${tag}lent" --borrow "${tag}lent" --timeout 500ms
    expect 0 call '{d}' count
done
expect 1 exits 0 kvctl call '{a}' peek '{d}free' --borrow '{d}free' --timeout 500ms
expect 0 kvctl put '{d}free' 1 --timeout 60s
expect 0 kvctl procedures skip '{a}' --timeout 60s
expect 1 wait $crashed
expect 0 call '{d}' shift '{b}lent {c}lent' --borrow '{b}lent' --borrow '{c}lent'

say "a slow call after another holds up no plain key, and a killed scan no call"
expect 0 call '{a}' idle 8000 --borrow '{b}slow'
call '{a}' idle 15000 --borrow '{b}slow' &
slow=$!
expect_soon 5 "is stuck" kvctl get '{b}slow' --timeout 500ms
expect_soon 5 "a key is not lent" kvctl call '{d}' peek '{b}slow' --borrow '{b}slow' --timeout 500ms
expect 0 kvctl put '{d}free' 2 --timeout 60s
expect 137 timeout --foreground -s KILL 1 kvctl scan --prefix '{b}' --timeout 60s
expect 0 call '{d}' peek '{b}free' --borrow '{b}free'
expect 5 kvctl get '{b}slow' --timeout 500ms # The slow call is still running.
expect 0 wait $slow

say "slow loans that take turns starve no call on their tag, and no command on both keys"
expect 0 kvctl move --tag '{e}' --to 3 --timeout 60s
for command in 'call {b} count' 'mput {b}a 1 {b}e 1' 'mget {b}a {b}e'; do
    touch "$work/busy"
    for tag in a e; do
        while [ -e "$work/busy" ]; do call "{$tag}" idle 3000 --borrow "{b}$tag"; done >/dev/null &
        sleep 1.5 # One key is then always stuck.
    done
    read -ra words <<<"$command"
    expect 0 kvctl "${words[@]}" --timeout 30s
    rm "$work/busy"
    wait
done

say "calls that take seconds and overlap starve no scan, snapshot or move"
for caller in a:1500 e:2300; do
    line="\"op\":\"call\",\"tag\":\"{${caller%:*}}\",\"procedure\":\"idle\",\"argument\":\"${caller#*:}\""
    kvctl pipe --no-ordered >>"$work/called" \
        < <(yes "{$line,\"timeout_ms\":600000,\"borrow\":[\"{b}$caller\",\"{c}$caller\"]}") &
done
await 60 test -s "$work/called"
for tag in '{b}' '{c}' '{'; do
    expect 0 kvctl scan --prefix "$tag" --timeout 60s
    expect 0 kvctl snapshot open --prefix "$tag" --timeout 60s
done
expect 0 kvctl move --tag '{b}' --to 3 --timeout 60s
same "calls that failed" "" "$(grep '"error"' "$work/called")"
done_
