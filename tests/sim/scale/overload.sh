#!/usr/bin/env bash
# The simulated cluster keeps serving under overload, as docs/operations/overload.md says.
# usage: overload.sh KVSIM_SCALE MILLISECONDS
set -euo pipefail
shopt -s inherit_errexit
program="$1"
ms="$2"
missed=0

# field LINE NAME
field() {
    awk -v name="$2" '{ for (i = 1; i < NF; i += 2) if ($i == name) print $(i + 1) }' <<<"$1"
}

# expect WHAT EXPRESSION BOUND
expect() {
    awk "BEGIN { value = $2; printf \"%s: %.2f (must be $3)\\n\", \"$1\", value; exit !(value $3) }" || missed=1
}

# overload WHAT TIMES GOODPUT OPTION...
overload() {
    local what="$1 at $2 times the capacity" times="$2" goodput="$3" capacity lines loaded calm
    local options=(ps=4000 records=2000 "${@:4}")
    capacity="$(field "$("$program" "${options[@]}" clients=512 warm=300 ms=500)" rate)"
    lines="$("$program" "${options[@]}" deadline=1000 retries=2 light=1 warm=2000 "ms=$ms" \
        "rate=$((times * capacity))" "calm=$((capacity / 2))")"
    loaded="$(head -1 <<<"$lines")"
    calm="$(tail -1 <<<"$lines")"
    expect "$what: goodput" "$(field "$loaded" rate) / $capacity" ">= $goodput"
    expect "$what: in doubt" "$(field "$loaded" doubted) / $(field "$loaded" failed)" "<= 0.05"
    expect "$what: elections" "$(field "$loaded" elections) + $(field "$calm" elections)" "== 0"
    expect "$what: failures of the light client and its lock" \
        "$(field "$loaded" light_failed) + $(field "$calm" light_failed)" "== 0"
    expect "$what: its longest command in ms" "$(field "$loaded" light_us) / 1000" "<= 400"
    expect "$what: goodput 4 s later" "$(field "$calm" rate) / ($capacity / 2)" ">= 0.95"
    executed="$(field "$loaded" executed)"
}

overload "MPUTs" 2 0.75 keys=10 connections=64
expect "executed for each answered one" "$executed" "<= 1.2"
overload "MPUTs" 5 0.5 keys=10 connections=64
expect "executed for each answered one" "$executed" "<= 1.2"
overload "PUTs of unrelated callers" 2 0.75 connections=64 ordered=0
overload "PUTs in order" 2 0.75 connections=64
overload "MGETs" 2 0.75 keys=10 get=1 connections=64
overload "MPUTs on two partitions" 2 0.5 partitions=2 apart=1 keys=2 span=100 connections=16
overload "Locks" 4 0.6 locks=1 records=50000 connections=16
exit "$missed"
