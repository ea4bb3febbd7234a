#!/usr/bin/env bash
# A seed gives the same trace in two processes, with other addresses and other garbage in memory;
# tracing does not change a run; and the command that a violation prints reproduces it.
# Another schedule changes the run, but not its cluster or its first faults.
set -euo pipefail
for seed in 1 2 3 "4 --gateways"; do
    read -ra run <<<"--seed $seed"
    first="$("$KV_BIN/kvsim-node" "${run[@]}" --trace)"
    [ "$first" = "$(MALLOC_PERTURB_=7 "$KV_BIN/kvsim-node" "${run[@]}" --trace)" ] ||
        { echo "seed $seed has two traces"; exit 1; }
    [ "$(tail -n 1 <<<"$first")" = "$("$KV_BIN/kvsim-node" "${run[@]}" | tail -n 1)" ] ||
        { echo "seed $seed changes when it is traced"; exit 1; }
done

scenario() {
    sed -n 1,3p <<<"$1" | cut -d : -f 2-
    sed -nE 's/.* fault: (.*) at node [0-9]+$/\1/p' <<<"$1" | sed -n 1,3p
}
first="$("$KV_BIN/kvsim-node" --bft --seed 3 --trace)"
other="$("$KV_BIN/kvsim-node" --bft --seed 3 --trace --schedule 1)"
[ "$first" != "$other" ] || { echo "two schedules have one trace"; exit 1; }
diff <(scenario "$first") <(scenario "$other") || { echo "a schedule changes the scenario"; exit 1; }

found="$("$KV_BIN/kvsim-node-planted" --planted ack_before_sync --seeds 10 --first 1 --schedule 1 || true)"
violation="$(grep -m 1 VIOLATION <<<"$found")"
replay="$(sed -n 's/^ *replay: //p' <<<"$found" | sed -n 1p)"
grep -qxF "$violation" <<<"$(eval "$replay" || true)" || { echo "'$replay' does not reproduce: $violation"; exit 1; }
