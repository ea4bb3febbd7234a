# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# A parked node, a withdrawn lock request, and a write that waited for a lock while a backup and a
# checkpoint passed it.
fill() { seq 3000 | sed "s/.*/put $1& &/" | ctl txn; }
sum() { ctl scan --prefix row --limit 9999 | awk '{sum += $2} END {print NR, sum}'; }

write() {
    start --nodes 4 --partitions 3
    await 60 status_is '.level == 19'
    expect 0 kvctl node shrink 3 --timeout 120s
    expect 0 fill row-a
    record token ctl lock held --ttl 10m
    expect 4 kvctl lock held --timeout 1s
    # Unlike 'kvctl mput', which tries again and again, 'kvctl pipe' queues for the lock.
    kvctl pipe --timeout 120s >/dev/null <<<'{"op":"mput","pairs":[["held","late"],["a","1"],["b","1"],["c","1"]]}' &
    await 30 a_write_waits
    expect 0 ctl backup backup
    expect 0 ctl checkpoint 1
    expect 0 fill row-b
    crash
    store cluster backup
}

check() {
    reopen
    same "node 4" parked "$(ctl node list -o json | strict_jq -r '.nodes[3].state')"
    expect 0 ctl unlock "$(recorded token)"
    same "the waiting write" late "$(ctl get held)"
    same "the rows and their sum" "6000 9003000" "$(sum)"
    replicas_agree
    restore backup
    same "the backup's rows and their sum" "3000 4501500" "$(sum)"
}
