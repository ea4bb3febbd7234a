# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# Keys that look as if they had a tag, from before there were tags. None is ever out of reach.
keys=('{bank}'{1..40} '{shop}'{1..5} '{}a' '{open')
homes() { ctl where '{bank}'{1..40} -o json | jq -c '[.result[] | [.partition, .placed]] | unique'; }
all_there() {
    matches values ctl mget "${keys[@]}"
    same "the keys of a scan" ${#keys[@]} "$(ctl scan --prefix '{' | wc -l)"
}

write() {
    start --nodes 3 --partitions 3
    for key in "${keys[@]}"; do expect 0 ctl put "$key" 10; done
    expect 0 ctl move '{bank}'{1..5} --to 2
    expect 0 ctl put '{bank}6' 10 --ttl 1h
    expect 0 ctl checkpoint
    record values ctl mget "${keys[@]}"
    expect 0 kvctl cluster stop
    store cluster
}

check() {
    reopen
    all_there

    say "the keys that stand in the way are named, and moved only when that is wanted"
    before="$(homes)"
    expect 4 ctl tags enable </dev/null
    has "which" "such as {bank}" "$err"
    same "places" "$before" "$(homes)"
    while [ ! -e enough ]; do ctl incr "{bank}$((1 + RANDOM % 40))" 0 || echo lost; done >seen &
    use_procedures examples --yes --timeout 60s
    touch enough
    wait $!
    same "what a client saw meanwhile" 10 "$(sort -u seen)"
    same "one home" '[false]' "$(homes | jq -c 'map(.[1])')"
    all_there
    has "a ttl" ms "$(ctl ttl '{bank}6')"

    say "procedures use them, and a checkpoint has them"
    expect 0 ctl call '{bank}' transfer "1 2 7"
    expect 0 ctl call '{bank}' transfer "2 1 7"
    expect 0 ctl checkpoint
    expect 0 kvctl cluster stop
    expect 0 kvd check "$KV_CLUSTER/node-1/data"
    reopen
    all_there
}
