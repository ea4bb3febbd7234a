#!/usr/bin/env bash
# One wrong clock costs no key and no history. If most clocks were ahead, the lead is shown, TTLs
# still end, and the manual's way out works.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"
manual="$(realpath "$(dirname "$0")/../../docs/operations/clocks.md")"
make_clock
[ -n "$shim" ] || skip "a build with a sanitizer cannot preload a library"
year=31536000

ctl() { kvctl --timeout 60s "$@"; }
dated() { curl --noproxy '*' -fsS --retry 10 -X PUT -d x "$(sed -n 's/^http //p' "$KV_CLUSTER/gate/addresses")/v1/keys/$1?ttl=$2"; }
lead() { token="$(ctl lock near far -q)" && ctl unlock "$token" -q && echo $((${token%.*} / 1000000 - $(date +%s))); }
has_lead() { [ "$(lead)" -gt $((year / 2)) ]; }
is_gone() { ctl get "$1"; [ $? = 3 ]; }
lives_for_minutes() { ctl ttl "$1" -o json | jq -e '[.. | .ttl_ms? // empty][0] | . > 300000 and . < 490000'; }

start --nodes 3 --partitions 2
expect 0 ctl create near 0 --on 1
expect 0 ctl create far 0 --on 2
expect 0 ctl keep-history '' --for 1h
LD_PRELOAD="$shim" expect 0 ctl cluster restart 1
expect 0 ctl leader transfer 1 --to 1

say "one leader's clock is wrong, and is corrected"
for error in -600 $year; do
    for i in {1..10}; do expect 0 dated "key/$error/before$i" 480; done
    since="@$(date +%s.%N)"
    write_clock "$error"
    expect 0 test "$(lead)" -le 1
    for i in {1..10}; do expect 0 dated "key/$error/during$i" 480; done
    for i in {1..10}; do expect 0 lives_for_minutes "key/$error/before$i"; done
    expect 0 dated brief 2
    await 30 is_gone brief
    write_clock 0
    expect 0 test "$(lead)" -le 1
    same "the keys" 20 "$(ctl scan --prefix "key/$error/" --count-only)"
    expect 0 ctl get "key/$error/before1" --at "$since"
done

say "two of three clocks were a year ahead"
LD_PRELOAD="$shim" expect 0 ctl cluster restart 2
write_clock $year
await 30 has_lead
write_clock 0
expect 0 ctl cluster stop
expect 0 ctl cluster start
expect_soon 0 "ends by itself at $(date -ud "+$((4 * year)) seconds" +%Y-)" kvctl status
same "the doctor" note "$(ctl doctor -o json | jq -r '[.. | objects | select(.check == "clock") | .verdict] | unique[]')"
expect 0 dated brief 2
await 30 is_gone brief

say "a new cluster has the keys without the lead"
expect 0 dated kept 480
cd "$work" || exit 1
expect 0 bash -ec "$(sed -n '/^    kvctl freeze/,/^$/p' "$manual")"
expect 0 kvctl cluster destroy
start --nodes 1
expect 0 bash -ec "$(grep '^    kvctl import' "$manual")"
expect 0 lives_for_minutes kept
expect 0 ctl get far
expect 0 test "$(lead)" -le 1

expect 0 kvctl cluster destroy
start --nodes 5 --partitions 2
expect 0 dated kept 480
expect 0 ctl backup "$work/backup"
expect 0 ctl cluster stop
write_clock 3600
trap 'kill $(jobs -p) 2>/dev/null; wait; finish' EXIT
# Each letter is a node's machine, and is a capital if that node is an hour ahead.
for machines in AbcAA Aaaaa; do
    say "--restore on the machines $machines keeps the key"
    nodes=()
    for node in 1 2 3 4 5; do
        machine="${machines:node-1:1}"
        LD_PRELOAD="$([ "$machine" != A ] || echo "$shim")" kvd --config "$KV_CLUSTER/cluster.yaml" \
            --node $node --machine "${machine,}" --dir "$work/$machines-$node" --monitor off \
            --restore "$work/backup" 2>>"$work/restored.log" &
        nodes+=($!)
    done
    await 60 kvctl status
    expect 0 test "$(lead)" -le 1
    expect 0 lives_for_minutes kept
    kill "${nodes[@]}"
    wait "${nodes[@]}"
done
expect 0 kvd restore --config "$KV_CLUSTER/cluster.yaml" --node 1 --dir "$work/ahead" \
    --clock "$(date -d '1 hour' +%s%6N)" "$work/backup"
has "the warning" "s ahead of this machine's" "$err"
done_
