# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# The time of a backup, receipts of requests, and a lock request that waits.
fill() { seq 3000 | sed "s/.*/put $1& &/" | ctl txn; }
a_lock_waits() { ctl locks | grep -i wait; }
add_once() { expect 0 post /v1/txn '{"ops": [["incr", "counter", 1]]}' -H "Idempotency-Key: $1"; }

write() {
    start --nodes 3 --partitions 3
    await 60 status_is '.level == 22'
    expect 0 ctl partition split on
    expect 0 fill row-a
    add_once checkpointed
    record token ctl lock held --ttl 10m
    kvctl lock held --ttl 10m --timeout 300s &
    await 30 a_lock_waits
    expect 0 ctl backup backup
    await 30 status_is '.last_backup_us > 0'
    record backup-time status_of .last_backup_us
    expect 0 ctl checkpoint
    expect 0 fill row-b
    add_once logged
    crash
    store cluster
}

check() {
    reopen
    await 60 status_is ".last_backup_us == $(recorded backup-time)"
    add_once checkpointed
    add_once logged
    same "requests that were sent again" 2 "$(ctl get counter)"
    expect 0 ctl unlock "$(recorded token)"
    expect 0 ctl put held free
    same "the rows and their sum" "6000 9003000" \
        "$(ctl scan --prefix row --limit 9999 | awk '{sum += $2} END {print NR, sum}')"
    replicas_agree
}
