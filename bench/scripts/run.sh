#!/usr/bin/env bash
# This build beside another one, and beside a bare program with the same hops and syncs: three nodes with sync on, two partitions led by
# two of them, in interleaved rounds. One JSON object per case, of this build, on stdout; the table of medians and ranges on stderr.
# usage: run.sh [BIN [ROUNDS [SECONDS]]]
#   OTHER=BIN    the other build; default: this one again, which shows the noise
#   CASES="..."  of WORKLOAD:CLIENTS[:VALUE_BYTES]
#   START="..."  further options of kvctl cluster start for this build
set -euo pipefail
bin="$(realpath "${1:-build/bin}")" rounds="${2:-5}" seconds="${3:-2}"
declare -A programs=([this]="$bin" [other]="$(realpath "${OTHER:-$bin}")") options=([this]="${START:-}" [other]="")
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-bench-XXXXXX")"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS

# on SIDE COMMAND...
on() { PATH="${programs[$1]}:$PATH" KV_CLUSTER="$work/$1" "${@:2}"; }
trap 'for side in this other; do on $side kvctl cluster destroy -q || true; done; rm -rf "$work"' EXIT

for side in this other; do
    # shellcheck disable=SC2086
    on $side kvctl cluster start --nodes 3 --partitions 2 ${options[$side]} >/dev/null
    for group in 1 2; do on $side kvctl leader transfer $group --to $group >/dev/null; done
done

# note SIDE: keeps throughput and p50 of a run of the present case.
note() {
    jq -c --arg side "$1" --arg case "$case" \
        '{$side, $case, throughput: (.run // .).throughput, p50: (.run.all // . | .ok // .).p50_us}' >>"$work/runs"
}

for case in ${CASES:-get:1 get:64 put:1 put:64 a:1 a:64}; do
    IFS=: read -r workload clients bytes <<<"$case"
    load=(--workload "$workload" --records $((${bytes:-0} > 1000 ? 200 : 10000)) ${bytes:+--value-bytes "$bytes"})
    echo "-- workload $workload, $clients clients" >&2
    for side in this other; do on $side kvbench run "${load[@]}" --load-only >/dev/null; done
    for round in $(seq "$rounds"); do
        if ((round % 2)); then sides="this other"; else sides="other this"; fi
        for side in $sides; do
            on "$side" kvbench run "${load[@]}" --no-load --seconds "$seconds" --clients "$clients" -o json >"$work/$side.json"
            note "$side" <"$work/$side.json"
        done
        case "$case" in get:1 | put:1) "$bin/kvbare" "$workload" "$seconds" "$work" | note bare ;; esac
    done
    cat "$work/this.json"
done

jq -rs --arg other "${programs[other]}" '
    def spread(scale): if length == 0 then "" else sort | map(. * scale | round / scale) | "\(.[length / 2 | floor]) (\(.[0])..\(.[-1]))" end;
    def of($side; field): map(select(.side == $side) | field);
    def ratio($side; field): [of("this"; field), of($side; field)] | transpose | map(select(.[1]) | .[0] / .[1]) | spread(100);
    "other: \($other)",
    "| case | operations/s | p50 us | throughput to other | p50 to other | p50 to bare |", "|---|---|---|---|---|---|",
    (group_by(.case)[] | [.[0].case, (of("this"; .throughput), of("this"; .p50) | spread(1)),
        ratio("other"; .throughput), ratio("other"; .p50), ratio("bare"; .p50)] | "| \(join(" | ")) |")' "$work/runs" >&2
