#!/usr/bin/env bash
# `partition even`, `add` and `retire` spread tenants by their size. With the argument "load", they
# also follow the load, and `--every` comes to rest. With "beside", `add` runs during a plan.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

sizes() { kvctl partition list --bytes -o json | strict_jq -c "[.result[].size_bytes] | $1"; }
peak_is_below() { [ "$(sizes "map(select(. > 0)) | max / (add / length) < $1")" = true ]; }
homes() { kvctl where --prefix '{' --limit 5000 | cut -f1,2 | grep $'/1\t'; }
count_keys() { kvctl scan --prefix '{' --count-only; }
as_ann() { KV_IDENTITY="$KV_CLUSTER/keys/user-ann.pem" "$@"; }

# Tenant N has 300 / N values of 10 kB. With three partitions, their hashes give a peak of 1.3.
fill() {
    seq 60 | awk -v value="$(printf '%10000s' '')" '{ t = $1
        for (i = 1; i <= 300 / t; i++)
            printf "{\"op\":\"put\",\"key\":\"{t%d}/%d\",\"value\":\"%s\"}\n", t, i, value }' >"$work/rows"
    expect 0 kvctl pipe <"$work/rows"
    keys="$(wc -l <"$work/rows")"
}

follows_the_load() {
    say "top names the tag that causes the load"
    expect 0 kvctl partition even --by size --timeout 120s
    # The tenants of partition 1 get all reads, and the first of them a quarter.
    mapfile -t hot < <(homes | awk '$2 == 1 { print $1 }')
    for i in $(seq 2000); do
        echo "{\"op\":\"get\",\"key\":\"${hot[i % 4 ? i % ${#hot[@]} : 0]}\"}"
    done >"$work/reads"
    while [ ! -e "$work/stop" ]; do kvctl pipe <"$work/reads" >/dev/null || exit 1; done &
    local reader=$!
    heaviest_is() { [ "$(kvctl top -o json | strict_jq -r '.tables.heavy_tags[0].tag')" = "$1" ]; }
    await 60 heaviest_is "${hot[0]%/1}"

    say "--every relieves the busy partition, and then rests"
    kvctl partition even --every 6s >"$work/every" 2>&1 &
    local keeper=$!
    rests() { [ "$(grep -E 'the plan moves|no data moves' "$work/every" | tail -3 | grep -c 'no data')" = 3 ]; }
    await 120 grep -q "the plan moves" "$work/every"
    await 180 rests
    kill "$keeper"
    wait "$keeper"
    same "its exit code" 130 $?
    expect 0 kvctl partition even --dry-run --interval 6s -o json
    same "the load is spread" true "$(strict_jq -c '.load.peak < 1.6' <<<"$out")"
    expect 0 peak_is_below 1.3
    touch "$work/stop"
    expect 0 wait "$reader"
    same "all keys" "$keys" "$(count_keys)"
    done_
}

adds_beside_a_plan() {
    seq 1000 | awk -v value="$(printf '%10000s' '')" '{
        for (i = 1; i <= 1 + 300 / $1; i++)
            printf "{\"op\":\"put\",\"key\":\"{u%d}/%d\",\"value\":\"%s\"}\n", $1, i, value }' >"$work/rows"
    expect 0 kvctl pipe <"$work/rows"
    kvctl partition even --timeout 240s >"$work/even" 2>&1 &
    await 120 grep -q "the plan moves" "$work/even"
    expect 0 kvctl partition add --yes --timeout 240s
    has "its result" "partition 4: serving" "$out"
    expect 0 wait $!
    done_
}

rest_needs_tls
start --secure --nodes 1 --partitions 3

say "without tagged keys nothing is weighed"
expect 0 kvctl partition even --timeout 60s
same "its notes" "" "$err"
fill
[ "${1:-}" != load ] || follows_the_load
[ "${1:-}" != beside ] || adds_beside_a_plan

say "a dry run shows the plan, and moves nothing"
before="$(homes)"
same "the weighed bytes" "$(jq -s 'map((.key + .value | length) + 35) | add' "$work/rows")" "$(sizes add)"
expect 1 peak_is_below 1.15
expect 0 kvctl partition even --dry-run -o json
same "the plan" '["{t1}",true,null]' \
    "$(strict_jq -c '[.size.heaviest_tag, .size.planned_peak < 1.05, .["load"]]' <<<"$out")"
same "its sizes" "$(sizes .)" "$(strict_jq -c '[.result[].size_bytes]' <<<"$out")"
expect 0 kvctl partition add 5 --dry-run
has "the tenant that bounds the peak" "because the tag {t1}" "$err"
same "the rows" 9 "$(wc -l <<<"$out")"
expect 0 kvctl partition retire 1 --dry-run
expect 0 kvctl partition even --by count --timeout 60s
same "the homes" "$before" "$(homes)"
same "the columns without --bytes" "PARTITION KEYS PLACED LEADER BUCKETS STATE" "$(kvctl partition list | head -1 | xargs)"

expect 0 kvctl compact --timeout 120s
same "the checkpoints" true "$(kvctl partition list --bytes -o json |
    strict_jq -c 'all(.result[]; .checkpoint_bytes >= .size_bytes and .limit_bytes == 256 * 1073741824)')"

say "slips are refused, and only an admin weighs"
expect 2 kvctl partition even --by bytes
expect 2 kvctl partition even --by count --every 1m
expect 0 kvctl keygen user ann
expect 0 kvctl user add ann --role writer --prefix '{t1}'
expect 7 as_ann kvctl partition even --dry-run
expect 0 as_ann kvctl partition list --bytes -o json
same "what ann sees" '[null]' "$(strict_jq -c '[.result[] | .size_bytes, .checkpoint_bytes] | unique' <<<"$out")"

say "even spreads the sizes, leaves a placed tag, and does not undo itself"
placed="$(kvctl where '{t60}/1' | cut -f2)"
expect 0 kvctl move --tag '{t60}' --to "$placed" --timeout 60s
expect 0 kvctl partition even --timeout 120s
has "its result" "partition 1: serving, 1366 buckets" "$out"
expect 0 peak_is_below 1.05
same "the placed tag" "$placed" "$(kvctl where '{t60}/1' | cut -f2)"
before="$(homes)"
expect 0 kvctl partition even --timeout 120s
expect 0 kvctl partition even --by count --timeout 120s
same "the homes" "$before" "$(homes)"

say "add and retire weigh too"
expect 0 kvctl partition add --yes --timeout 120s
expect 0 peak_is_below 1.05
same "the new partition has its share" true "$(sizes '.[3] > 0.9 * add / 4')"
expect 0 kvctl partition retire 2 --timeout 120s
expect 0 peak_is_below 1.1
same "the retired partition" 0 "$(sizes '.[1]')"
same "all keys" "$keys" "$(count_keys)"
done_
