# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# Commands on thousands of keys, offers, zones and leader preferences. The checkpoint has a write
# that waits for a lock.
KVD_OPTIONS+=" --isolation on"
fill() { seq 3000 | sed "s/.*/put $1& &/" | ctl txn; }
rows() { ctl scan --prefix row --limit 9999; }

write() {
    start --zones a,b,c --partitions 3
    await 60 status_is '.level == 15'
    expect 0 ctl leader prefer b c
    expect 0 fill row-a
    record token ctl lock held --ttl 10m
    kvctl pipe --timeout 5s <<<'{"op":"mput","pairs":[["held","late"],["a","1"],["b","1"],["c","1"]]}'
    await 30 a_write_waits
    expect 0 ctl checkpoint
    expect 0 fill row-b
    crash
    store cluster
}

check() {
    reopen
    same "the zones" '["a","b","c"]' "$(status_of '[.nodes[].zone]')"
    same "the preference" "b c" "$(ctl leader prefer -o json | jq -r .preferred)"
    expect 0 ctl unlock "$(recorded token)"
    same "the waiting write" late "$(ctl get held)"
    same "the rows and their sum" "6000 9003000" "$(rows | awk '{sum += $2} END {print NR, sum}')"
    replicas_agree
}
