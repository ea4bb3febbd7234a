#!/usr/bin/env bash
# Placement never changes a result, and a range within a tag needs only the tag's partition.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

compare() {
    expect 0 placed "$endpoints" placed
    same "the differences" "" "$(diff <(echo "$at_home") <(echo "$out"))"
}

reads() { status_of "[.groups[] | select(.group > 0 and .group != $1) | .members[].reads] | add"; }

# The node also reads all partitions now and then, so one try may fail.
reads_only_home() {
    local before
    before="$(reads "$home")"
    kvctl "$@" && [ "$(reads "$home")" = "$before" ]
}

start_without_tags --nodes 1 --partitions 3
endpoints="$(status_of '[.nodes[].endpoint] | join(",")')"
say "a placed key gives the same answers and changes as one at home"
expect 0 placed "$endpoints" home
at_home="$out"
has "a deletion under a lock" "operation 4, step 0, lock 1: OK" "$at_home"
compare

say "also after the cluster map has changed"
expect 0 kvctl procedures tags --yes
compare

say "a range within a tag is read from one partition"
expect 0 kvctl mput '{acme}/a' 1 '{acme}/b' 2
home="$(kvctl where -q '{acme}/a')"
for option in --all --keys-only --reverse --count-only --snapshot; do
    await 30 reads_only_home scan --prefix '{acme}' "$option"
done
await 30 reads_only_home ls '{acme}/'
await 30 reads_only_home get '{acme}/b' --at "$(kvctl snapshot open --prefix '{acme}' -q)"
done_
