#!/usr/bin/env bash
# bench/scripts/interfaces.py gets a figure from every interface for each feature that it has.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

for program in go node; do command -v $program >/dev/null || skip "$program is not installed"; done
GOCACHE="$("$(dirname "$0")/../../cmake/cache-directory.sh" go || echo "$work/go")"
export GOCACHE
TMPDIR="$work" expect 0 "$(dirname "$0")/../../bench/scripts/interfaces.py" "$KV_BIN" \
    --rounds 1 --operations 1 --pages 1
# Of nine features, three interfaces lack one each. Four more are only in libkv and kvctl.
echo "$out"
same "figures for two sizes" $((2 * (9 * 7 - 3 + 4 * 2))) "$(grep -oE '[0-9]\.\.[0-9]' <<<"$out" | wc -l)"
done_
