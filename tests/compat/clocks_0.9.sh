#!/usr/bin/env bash
# A slow clock leaves a cluster of version 0.9 ahead for good. After the upgrade that lead ends.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"
make_clock
[ -n "$shim" ] || skip "a build with a sanitizer cannot preload a library"

old() { PATH="$KV_RELEASED/bin:$PATH" "$@"; }
ctl() { kvctl --timeout 60s "$@"; }
lead_is() {
    token="$(ctl lock near far -q)" && ctl unlock "$token" -q && echo "${token%.*}" >>"$work/tokens" &&
        test $((${token%.*} / 1000000 - $(date +%s))) "$@"
}

old start --nodes 3 --partitions 2
expect 0 ctl create near 0 --on 1
expect 0 ctl create far 0 --on 2
LD_PRELOAD="$shim" old expect 0 ctl cluster restart 1
expect 0 ctl leader transfer 1 --to 1
expect 0 ctl leader transfer 2 --to 2
write_clock -10
expect 0 lead_is -le 1
write_clock 0
await 30 lead_is -ge 8

for node in 1 2 3; do
    expect 0 ctl cluster restart $node
    expect 0 lead_is -le 11
done
expect_soon 0 "ends by itself" kvctl status
await 60 lead_is -le 0
expect 0 sort -cnu "$work/tokens"
done_
