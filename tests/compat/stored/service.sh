# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# A BFT service that was killed while a client counted: its replicas, counters, keys and client file,
# a receipt, and from 0.3 on a backup and a key with a TTL.
# Tests rules 22 to 24, 41 and 42 of bft.md.
rows() { ctl scan --prefix row; }
has_counted() { [ "$(wc -l <counted)" -gt 20 ]; }
halt() { flock "${1%.pid}.lock" true; }

write() {
    describe_service "security: keys"
    expect 0 service deploy --anyway
    expect 0 ctl pipe < <(jq -nc 'range(100) | {op: "put", key: "row\(.)", value: "\(.)"}')
    expect 0 put_stdin row-large < <(yes large | head -c 500000)
    expect 0 ctl txn <<<$'get row-large\nput row-seen 1'
    record receipt ctl get --receipt row1
    if ! is_before 0.3; then
        expect 0 ctl put dated 1 --ttl 60m
        expect 0 service backup backup # It makes a checkpoint.
        record backed-up rows
    fi
    expect 0 ctl delete row5
    record rows rows
    : >counted
    while ctl incr n; do :; done >>counted 2>/dev/null &
    await 120 has_counted
    mapfile -t pids < <(cat vault.service/places/vault/*/member-*/kvd.pid)
    kill -9 "${pids[@]}" $!
    wait 2>/dev/null
    record counted tail -n 1 counted
    expect 0 service stop
    if is_before 0.3; then store vault.*; else store vault.* backup; fi
}

check() {
    say "salvage reads a replica's directory"
    expect 0 cp -a vault.service/places/vault/p3/member-*/data survivor
    expect 0 kvctl salvage saved.kvb survivor --cluster vault.kvs <<<"lose data of group 1"

    say "the replicas start, and the stored client file and receipt hold"
    install_programs
    cp vault.kvs stored.kvs
    export KV_CLUSTER="$work/stored.kvs"
    expect 0 service deploy
    matches rows rows
    expect 0 ctl incr n
    expect 0 test $((out - $(recorded counted))) -ge 1 -a $((out - $(recorded counted))) -le 2
    expect 0 kvctl service verify expected/receipt
    is_before 0.3 || expect 0 strict_jq -e '.ttl_ms > 0' < <(ctl ttl dated -o json)

    say "renewed replicas have the rows, and today's features"
    await 200 service renew
    matches rows rows
    expect 0 ctl put brief 1 --ttl 500ms
    await 120 exits 3 ctl get brief
    expect 0 ctl service receipt row1 proof
    expect 0 service backup renewed.kvb
    expect 1 grep -r --include='*.log' ALARM vault.service/places
    expect 0 service stop

    say "the backups restore"
    restore saved.kvb --no-secure
    matches rows rows
    is_before 0.3 && return
    restore backup --no-secure
    matches backed-up rows
}
