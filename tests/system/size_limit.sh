#!/usr/bin/env bash
# The doctor warns before a partition reaches --state-gib-max, and no command moves data beyond it.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"
export KVD_OPTIONS="--unsafe-no-sync --state-gib-max 1"

# fill TAG COUNT: values of 1 MB.
head -c 1000000 /dev/zero | tr '\0' v >"$work/value"
fill() {
    local i
    for i in $(seq "$2"); do
        kvctl put "$1$i" - --read-files --timeout 60s -q <"$work/value" || return
    done
}
space() { { kvctl doctor -o json || true; } | strict_jq -c '.result[] | select(.check == "space")'; }

start --nodes 1 --partitions 3
expect 0 kvctl move --tag '{big}' --to 1 --yes --timeout 60s
expect 0 kvctl move --tag '{other}' --to 2 --timeout 60s
expect 0 kvctl move --tag '{small}' --to 3 --timeout 60s
expect 0 fill '{big}' 900
expect 0 fill '{other}' 200
expect 0 fill '{small}' 90

say "a move that would overfill its target is held back"
expect 8 kvctl move --tag '{other}' --to 1 --dry-run
expect 8 kvctl move --tag '{other}' --to 1 --timeout 120s
has "the option" "--state-gib-max" "$err"
same "the tag's partition" 2 "$(kvctl where '{other}1' | cut -f2)"
expect 8 kvctl partition retire 2 3 --timeout 120s
expect 8 kvctl partition retire 2 3 --by count --timeout 120s
expect 0 kvctl put '{big}more' v

say "a move that comes near the limit gets a warning, and then the doctor warns too"
expect 0 kvctl compact --timeout 120s
same "findings at 84 %" 0 "$(space | grep -c size_limit)"
expect 0 kvctl move --tag '{small}' --to 1 --timeout 120s
has "the warning" "of its --state-gib-max" "$err"
expect 0 kvctl compact --timeout 120s
has "the finding" "% of --state-gib-max" "$(space | grep size_limit)"
done_
