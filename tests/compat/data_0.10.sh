#!/usr/bin/env bash
# A store that version 0.10 wrote with its new features opens whole: tags that were enabled in steps,
# and a mirror's record of its source's users. One store has them in its log, and one in its checkpoint.
# shellcheck disable=SC2317 # expect calls the functions
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"
trap 'at_source kvctl cluster destroy -q; finish' EXIT

old() { PATH="$KV_RELEASED/bin:$PATH" "$@"; }
at_source() { KV_CLUSTER="$work/source" "$@"; }
ctl() { kvctl --timeout 60s "$@"; }
mirror() { ctl mirror "$work/source" --prefix copy/ --once; }
mends() { ctl mirror --lag 1d -o json | jq -r '.result[].mend[].command'; }
contents() { ctl scan --limit 10000 | cksum && ctl where --prefix '{' --limit 10000 | cksum && mends; }

# The first step removes 2,048 forwarding entries of each group, so these keys need further steps.
tagged_rows() { seq 6000 | jq -c '{key: "{acme}\(.)", value: "\(.)"}'; }
is_pruned() { status_is '[.groups[0].members[].keys] | max == 0'; }

old at_source start --nodes 1
await 60 at_source status_is '.level == 35'
expect 0 old at_source ctl keep-history '' --for 1d
expect 0 old at_source ctl put copy/key 1
expect 0 old at_source ctl user add ann --role writer --prefix copy/ --password <<<first

for form in log checkpoint; do
    say "version 0.10 writes a $form"
    old start --nodes 3 --partitions 2
    await 60 status_is '.level == 35'
    expect 0 old ctl import - --format json < <(tagged_rows)
    expect 0 old ctl move --tag '{acme}' --to 2 --yes
    await 60 is_pruned
    expect 0 old ctl user add ann --role writer --prefix copy/ --password <<<first
    expect 0 old mirror
    # Older nodes also change only the password.
    expect 0 at_source ctl user password ann <<<"$form"
    expect 0 old mirror
    [ $form = log ] || expect 0 old ctl checkpoint
    expect 0 old contents
    written="$out"
    expect 0 old kvctl cluster kill 1 2 3 gate
    [ "$failures" = 0 ] || done_

    say "this version opens it"
    start --kvd "$KV_BIN/kvd" --timeout 60s
    await 60 status_is '.level == .nodes[0].level_max'
    same "the rows, their places and the mirror's differences" "$written" "$(contents)"
    await 60 is_pruned
    expect 0 mirror
    same "the old password" "kvctl user add 'ann' --role writer --prefix 'copy/' --password" "$(mends)"
    expect 0 ctl user password ann <<<"$form"
    same "the differences after its change" "" "$(mends)"
    await 60 status_is 'all(.groups[]; [.members[].digest] | unique | length == 1)'
    expect 0 kvctl cluster destroy -q
done
done_
