#!/usr/bin/env bash
# What was written against the released version runs unchanged: its example, its scripts, its binaries.
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"

check_library

say "its example, with either header and this library"
start --nodes 3 --partitions 2
endpoints="$(kvctl status -o json | jq -r '[.nodes[].endpoint] | join(",")')"
for tree in "$source" "$here"; do
    expect 0 cc ${KV_SANITIZE:+-fsanitize=$KV_SANITIZE} -I"$tree/client/lib" -I"$tree" "$source/docs/examples/client_hello.c" "$KV_LIBRARY" \
        -Wl,-rpath,"$(dirname "$KV_LIBRARY")" -o "$work/hello"
    expect 0 "$work/hello" "$endpoints"
done

say "its binaries against these nodes"
expect 0 "$KV_RELEASED/bin/kvbench" bank --accounts 20 --clients 4 --moves 20 --seconds 1
expect 0 "$KV_RELEASED/bin/kvctl" lock a -- "$KV_RELEASED/bin/kvctl" put a 1
await 30 "$KV_RELEASED/bin/kvctl" status
check_fields status

say "its binaries follow a node that is added, and are refused once a partition is"
expect 0 kvctl cluster add-node --timeout 60s
expect 0 kvctl node even --timeout 60s
expect 0 "$KV_RELEASED/bin/kvctl" --endpoints "$endpoints" mput a 2 b 2 c 2 d 2
expect 0 kvctl partition add --yes --timeout 120s
expect_soon 7 "" "$KV_RELEASED/bin/kvctl" --endpoints "$endpoints" put a 3 --timeout 2s
same "what it was refused" 2 "$(kvctl get a)"

say "its scripts with these programs"
for script in pipe_shapes placement; do expect 0 bash "$source/tests/system/$script.sh"; done
done_
