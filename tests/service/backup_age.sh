#!/usr/bin/env bash
# A BFT service knows the time of its last backup, and so does whatever is restored from that backup.
source "$(dirname "$0")/lib.sh"
monitored=1
describe process 3
deploy
make_clock
later() { LD_PRELOAD="$shim" ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" "$@"; }

say "only a backup that finished counts, whichever command took it"
expect 0 service_is '.last_backup_us == null'
expect 0 figure_is 1 last_backup_timestamp_seconds = 0
tend
for command in "service backup" "ask backup"; do
    # shellcheck disable=SC2086 # words are wanted
    time_us="$($command vault.kvb -o json | strict_jq -r .created_us)"
    expect 1 service backup /dev/full
    expect 0 service_is ".last_backup_us == $time_us"
    for i in 1 2 3; do await 60 figure_is $i last_backup_timestamp_seconds = $((time_us / 1000000)); done
done
end_tend

if [ -n "$shim" ]; then
    say "three days later, the status warns"
    write_clock $((3 * 86400))
    has "the warning" "3 days ago; if backups are scheduled" "$(later kvctl service status vault.yaml 2>&1)"
fi

say "a restored service or cluster begins with that time"
cp vault.kvs old.kvs
expect 0 service destroy --yes
deploy --from vault.kvb --cluster old.kvs
expect 0 service_is ".last_backup_us == $time_us"
expect 0 kvctl restore vault.kvb --dir copy --nodes 1 --timeout 120s
KV_CLUSTER=copy await 30 status_is ".last_backup_us == $time_us"
expect 0 kvctl cluster destroy --dir copy --yes
done_
