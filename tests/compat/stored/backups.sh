# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# A series of a full backup and two increments, an encrypted backup, and the node that they are of.
rows() { ctl scan --limit 9999; }
next() { ctl backup --keep 9 series -o json; }

write() {
    start --nodes 1
    await 60 status_is .id
    expect 0 ctl pipe < <(jq -nc 'range(1000) | {op: "put", key: "row\(.)", value: ("\(.) " * 250)}')
    expect 0 next
    expect 0 ctl put a 1
    expect 0 next
    expect 0 ctl delete row7
    expect 0 next
    record rows rows
    expect 0 kvctl cluster stop
    if is_before 0.5; then
        store cluster series
        return
    fi

    # Encrypted bytes do not compress, so this backup is of a small cluster.
    at_source start --nodes 1
    await 60 at_source status_is .id
    expect 0 at_source ctl mput a secret b hidden
    expect 0 kvctl keygen backup key
    expect 0 at_source ctl backup encrypted --backup-key key
    record encrypted at_source rows
    store cluster series key encrypted
}

check() {
    expect 0 kvctl backup check series/*
    same "increments" 2 "$(grep -c incremental <<<"$out")"
    cp -r series continued

    say "an increment on an old parent transfers only changes"
    reopen
    matches rows rows
    expect 0 ctl put c 3
    expect 0 ctl backup --keep 9 continued -o json
    same "it has read little" true "$(jq '.received_bytes < .bytes / 5' <<<"$out")"
    record continued rows

    say "the old chain restores, and so does the continued one"
    restore "$(printf '%s\n' series/* | tail -n 1)"
    matches rows rows
    restore "$(printf '%s\n' continued/* | tail -n 1)"
    matches continued rows
    is_before 0.5 && return
    restore encrypted --backup-key key
    matches encrypted rows
}
