# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# A cluster that was killed with commands in flight. Each group has a node of its own. A transaction
# of two partitions waits behind a lock. A write and a move have reached only the first partition,
# because the second hangs. A variant is the feature level at which the release was held. With '_off'
# after it, isolation is off, so the first partition does not reject those two commands.
keys_on() { ctl where k{1..24} | awk -v partition="$1" '$2 == partition {print $1}' | head -n 3 | xargs; }

write() {
    level="${variant%_off}"
    [ -z "$level" ] || export KV_LEVEL_MAX="$level"
    [ "$level" = "$variant" ] || KVD_OPTIONS+=" --isolation off"
    start --nodes 3 --partitions 2 --replicas 1
    is_before 0.2 || await 60 status_is ".level == ${level:-.nodes[0].level_max}"
    expect 0 ctl pipe < <(jq -nc 'range(1; 25) | {op: "put", key: "k\(.)", value: "0"}')
    read -r a c e < <(keys_on 1)
    read -r b d f < <(keys_on 2)
    record keys echo "$a" "$b" "$c" "$d" "$e" "$f"
    expect 0 ctl mput "$a" 1 "$b" 1
    record token ctl lock "$c" --ttl 10m
    second="$(status_of '.groups[2].leader')"
    kvctl pipe --timeout 60s <<<"{\"op\":\"txn\",\"ops\":[[\"put\",\"$c\",\"2\"],[\"put\",\"$d\",\"2\"]]}" &>/dev/null &
    sleep 2 # Early releases do not show what waits.
    expect 0 kvctl cluster pause "$second"
    kvctl mput "$e" 3 "$f" 3 --timeout 2s &>/dev/null
    kvctl move "$a" --to 2 --timeout 2s &>/dev/null
    crash
    store cluster
}

check() {
    read -r a b c d e f < <(recorded keys)
    reopen
    expect 0 ctl unlock "$(recorded token)"
    expect 0 ctl mget "$a" "$b" "$c" "$d" "$e" "$f"
    values="$(cut -f2 <<<"$out" | tr -d '\n')"
    say "the values are $values"
    expect 0 grep -Ex '11(00|22)(00|33)' <<<"$values" # Each write in flight is whole or absent.
    same "the number of rows" 24 "$(ctl scan --count-only)"
    expect 0 ctl mput "$a" 9 "$b" 9 "$c" 9 "$d" 9 "$e" 9 "$f" 9
    await 60 status_is .healthy
}
