# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# Tags that were enabled in steps, and a mirror's record of its source's users. The variant, 'log' or
# 'checkpoint', says where they are.
mirror() { ctl mirror "$work/source" --prefix copy/ --once "$@"; }
mends() { ctl mirror --lag 1d -o json | jq -r '.result[].mend[].command'; }
contents() { ctl scan --limit 10000 && ctl where --prefix '{' --limit 10000 && mends; }

# The first step removes 2,048 forwarding entries of each group, so these keys need further steps.
tagged_rows() { seq 6000 | jq -c '{key: "{acme}\(.)", value: "\(.)"}'; }
is_pruned() { status_is '[.groups[0].members[].keys] | max == 0'; }

write() {
    at_source start --nodes 1
    await 60 at_source status_is '.level == 35'
    expect 0 at_source ctl keep-history '' --for 1d
    expect 0 at_source ctl put copy/key 1
    expect 0 at_source ctl user add ann --role writer --prefix copy/ --password <<<first
    start --nodes 3 --partitions 2
    await 60 status_is '.level == 35'
    expect 0 ctl import - --format json < <(tagged_rows)
    expect 0 ctl move --tag '{acme}' --to 2 --yes
    await 60 is_pruned
    expect 0 ctl user add ann --role writer --prefix copy/ --password <<<first
    expect 0 mirror
    expect 0 at_source ctl user add ann --role writer --prefix copy/ --password <<<second
    expect 0 mirror
    [ "$variant" = log ] || expect 0 ctl checkpoint
    record contents contents
    crash
    at_source crash
    store cluster source
}

check() {
    reopen
    at_source reopen
    matches contents contents
    await 60 is_pruned
    expect 0 mirror --no-copy-users
    same "the old password" "kvctl user add 'ann' --role writer --prefix 'copy/' --password" "$(mends)"
    expect 0 ctl user password ann <<<second
    same "the differences after its change" "" "$(mends)"
    replicas_agree
}
