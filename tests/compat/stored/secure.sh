# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# A cluster file with 'security:', its certificates and its users.
rows() { ctl scan; }

write() {
    start --nodes 3 --partitions 2 --secure
    await 60 status_is '.level == .nodes[0].level_max'
    expect 0 ctl mput a1 1 b1 2
    expect 0 ctl user add ann --role reader --prefix a --password <<<secret
    expect 0 ctl checkpoint
    expect 0 ctl user add bob --role writer --prefix b --password <<<hidden
    expect 0 ctl mput a2 3 b2 4
    record rows rows
    record users ctl user list
    crash
    store cluster
}

check() {
    reopen
    matches rows rows
    matches users ctl user list
    expect 7 env -u KV_CLUSTER kvctl --endpoints "$(status_of '.nodes[0].endpoint')" get a1 --timeout 60s
    replicas_agree
}
