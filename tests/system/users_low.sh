#!/usr/bin/env bash
# The doctor notes a table of users that fills up, and warns of a nearly full one, while an admin can still be added.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

warns() { grep -q "the table of users is 8" <(kvctl doctor); }
verdicts() { kvctl doctor -o json | jq -r '.result[] | select(.kind // "" | startswith("users_")) | .verdict' | xargs; }
is_full() { [ "$(verdicts)" = "note warning" ]; }
add_users() { seq "$1" "$2" | xargs -P 4 -I N kvctl user add userN --role reader -q; }

start --secure --nodes 1
expect 0 add_users 1 800
expect 1 warns
expect 0 add_users 801 830
await 30 warns
same "the verdict" "note" "$(verdicts)"
expect 0 add_users 831 1005
await 30 is_full
expect 0 kvctl user add spare --role admin
done_
