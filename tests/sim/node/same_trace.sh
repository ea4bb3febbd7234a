#!/usr/bin/env bash
# A seed gives the same trace in two processes, with other addresses and other garbage in memory;
# tracing does not change a run; and the command that a violation prints reproduces it.
set -euo pipefail
for seed in 1 2 3 "4 --gateways"; do
    read -ra run <<<"--seed $seed"
    first="$("$KV_BIN/kvsim-node" "${run[@]}" --trace)"
    [ "$first" = "$(MALLOC_PERTURB_=7 "$KV_BIN/kvsim-node" "${run[@]}" --trace)" ] ||
        { echo "seed $seed has two traces"; exit 1; }
    [ "$(tail -n 1 <<<"$first")" = "$("$KV_BIN/kvsim-node" "${run[@]}" | tail -n 1)" ] ||
        { echo "seed $seed changes when it is traced"; exit 1; }
done

found="$("$KV_BIN/kvsim-node-planted" --planted ack_before_sync --seeds 10 --first 1 || true)"
violation="$(grep -m 1 VIOLATION <<<"$found")"
replay="$(sed -n 's/^ *replay: //p' <<<"$found" | sed -n 1p)"
grep -qxF "$violation" <<<"$(eval "$replay" || true)" || { echo "'$replay' does not reproduce: $violation"; exit 1; }
