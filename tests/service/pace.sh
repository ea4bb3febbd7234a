#!/usr/bin/env bash
# A leader that adds 300 ms is replaced within 15 s, and a healthy one stays for $1 seconds (600) under full load, and as long with syncs
# of 10 ms. This measures time, so it needs a quiet machine.
source "$(dirname "$0")/lib.sh"
seconds=${1:-600} monitored=1
load() { exec kvbench run -w put --no-load --clients "$1" --threads "$2" --seconds "$3" --timeout 60s -o json; }
changes() { echo $(($(figure 1 leader_changes_total) + $(figure 2 leader_changes_total) + $(figure 3 leader_changes_total))); }
begin() { describe process 3; deploy "$@"; }
stays() {
    load "$1" "$2" "$3" | jq -r '.run | "  \(.throughput | floor) puts/s, median \(.all.p50_us) us, \(.failed) failed"'
    echo "  late packets: $(figure 2 late_packets_total) and $(figure 3 late_packets_total)"
    same "leader changes" 0 "$(changes)"
}

for clients in 1 64; do
    say "a slow leader, $clients in flight"
    begin --kvd "$KV_BIN/kvd-liar"
    load $clients $((clients > 8 ? 8 : 1)) 60 >/dev/null 2>&1 &
    loader=$!
    await 60 figure_is 2 executed_index -gt 50
    touch "$(home_of a)/lie-slow"
    began=$(now_ms)
    await 30 figure_is 2 leader = 1
    echo "  replaced after $(($(now_ms) - began)) ms"
    expect 0 test $(($(now_ms) - began)) -le 15000
    kill $loader
    wait $loader
    expect 0 service destroy --yes
done

say "full load"
begin
stays 1024 64 "$seconds"
expect 0 service destroy --yes

say "syncs of 10 ms"
KV_FAILPOINTS=file.sync=delay:10@1+ begin
stays 64 16 "$seconds"
echo "  $(figure 2 sync_seconds_total) s for $(figure 2 syncs_total) syncs of log and counter"
done_
