# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# A cluster whose logs have a node that joined, a node that was removed, and a partition that retired.
KVD_OPTIONS+=" --unsafe-no-sync" # hundreds of buckets are handed over
rows() { ctl scan --limit 9999 && ctl where k{1..40}; }
voters() { status_of '[.groups[] | [.members[].node] | sort]'; }

write() {
    start --nodes 3 --partitions 3
    await 60 status_is '.level == .nodes[0].level_max'
    expect 0 ctl pipe < <(jq -nc 'range(300) | {op: "put", key: "k\(.)", value: "\(.)"}')
    expect 0 ctl move k{1..5} --to 3
    expect 0 ctl cluster add-node
    expect 0 kvctl node remove 2 --timeout 120s
    expect 0 kvctl partition retire 3 --timeout 200s
    expect 0 ctl mput k1 after k2 after k3 after
    record rows rows
    record voters voters
    expect 0 kvctl cluster stop
    store cluster
}

check() {
    reopen
    matches rows rows
    matches voters voters
    expect 0 ctl mput k1 0 k2 0 k3 0
    replicas_agree
}
