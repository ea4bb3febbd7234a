#!/usr/bin/env bash
# A store of the released version has keys that look as if they had a tag. None is ever out of reach, not for its own programs either.
. "$(dirname "$0")/lib.sh"
old() { "$KV_RELEASED/bin/kvctl" --timeout 60s "$@"; }
keys=('{bank}'{1..40} '{shop}'{1..5} '{}a' '{open')
all_there() {
    for program in old kvctl; do
        same "$1, $program" "$(printf '%s\t10\n' "${keys[@]}")" "$($program mget "${keys[@]}")"
        same "$1, $program scans" ${#keys[@]} "$($program scan --prefix '{' | wc -l)"
    done
}
homes() { kvctl where '{bank}'{1..40} -o json | jq -c '[.result[] | [.partition, .placed]] | unique'; }

start --nodes 3 --partitions 3 --kvd "$KV_RELEASED/bin/kvd"
# shellcheck disable=SC2046 # words are wanted
expect 0 old mput $(printf '%s 10 ' "${keys[@]}")
expect 0 old move '{bank}'{1..5} --to 2
expect 0 old put '{bank}6' 10 --ttl 1h
expect 0 old checkpoint
expect 0 kvctl cluster stop
start --kvd "$KV_BIN/kvd"
await 60 status_is '.level == .nodes[0].level_max'
all_there "as it is"

say "the keys that stand in the way are named, and moved only when that is wanted"
before="$(homes)"
expect 4 kvctl procedures tags </dev/null; has "which" "such as {bank}" "$err"
same "places" "$before" "$(homes)"
while [ ! -e "$work/enough" ]; do old incr "{bank}$((1 + RANDOM % 40))" 0 || echo lost; done >"$work/seen" &
use_procedures examples --yes
touch "$work/enough"
wait $!
same "what a program saw meanwhile" 10 "$(sort -u "$work/seen")"
same "one home" '[false]' "$(homes | jq -c 'map(.[1])')"
all_there "with tags"
has "a ttl" ms "$(kvctl ttl '{bank}6')"

say "old programs and procedures share them"
for n in 1 2 3 4; do
    expect 0 old create "{bank}new$n" 7
    expect 0 kvctl call '{bank}' transfer "new$n $n 7"
    expect 0 old mput "{bank}$n" 10 "plain$n" 1 --policy move --on $((n % 3 + 1))
    expect 0 old lock "{bank}new$n" -- "$KV_RELEASED/bin/kvctl" get "{bank}new$n"; same "what the call has left" 0 "$out"
    expect 0 old delete "{bank}new$n"
    expect 3 kvctl get "{bank}new$n"
done
expect 0 kvctl checkpoint
expect 0 kvctl cluster stop
expect 0 kvd check "$KV_CLUSTER/node-1/data"
start
all_there "behind a checkpoint"
await 60 kvctl status
done_
