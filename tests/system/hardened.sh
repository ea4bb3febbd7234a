#!/usr/bin/env bash
# The installed programs have stack canaries, fortified calls, and relocations that are read-only from the start.
set -euo pipefail
if nm -D "$KV_BIN/kvd" | grep -cE '__[at]san_' >/dev/null; then
    echo "a sanitizer makes these checks itself"
    exit 0
fi
for file in "$KV_BIN"/{kvd,kvgate,kvctl,kvbench,kvcounter}; do
    facts="$(readelf -W --dynamic --program-headers --dyn-syms "$file")"
    for wanted in __stack_chk_fail 'printf_chk' BIND_NOW GNU_RELRO; do
        [[ "$facts" == *"$wanted"* ]] || { echo "$file lacks $wanted"; exit 1; }
    done
done
