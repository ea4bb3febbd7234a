#!/usr/bin/env bash
# Monitoring, expiry, leases, procedures, receipts and backups of a service of the kind $1, while its replica a is Byzantine.
# Tests rules 31 to 35 and 37 to 40 of bft.md.
source "$(dirname "$0")/lib.sh"
kind=$1 count=3 monitored=1
[ "$kind" = machine ] && count=4
install -D -t code "$KV_BIN/procedures/examples.so"
describe "$kind" $count "procedures: code" "threads: 4"
deploy --kvd "$KV_BIN/kvd-liar"
liar=$(home_of a) # it leads the first term, and is the first to be asked for a snapshot

say "replicas serve probes, and the metrics that the alerts use"
for i in 1 2 3; do await 120 probe $i readyz; done
expect 0 probe 2 livez
alerts="$root/docs/examples/service-alerts.yml"
probe 2 metrics >scraped
while read -r name; do expect 0 grep "^$name " scraped; done < <(grep -o 'kv_bft_[a-z_]*' "$alerts" | sort -u)
if command -v promtool >/dev/null; then
    expect 0 promtool check metrics <scraped
    expect 0 promtool test rules "$root/tests/service/alerts_test.yml"
else
    echo "skipped: promtool is not installed"
fi

say "a replica that hurries the clock ends nothing early, and sets no time"
touch "$liar/lie-time"
began=$(now_ms)
expect 0 ask put brief 1 --ttl 1s
await 120 exits 3 ask get brief
expect 0 test $(($(now_ms) - began)) -ge 1000
began=$(now_ms)
expect 4 ask call '{jobs}' take --wait 500ms
expect 0 test $(($(now_ms) - began)) -ge 400
expect 0 ask call '{api}' limit 'eve 1'
expect 0 test "$(ask get '{api}eve')" -le $((($(date +%s) + 3601) * 1000000))
rm "$liar/lie-time"

say "a lease's keys end with it"
# shellcheck disable=SC2016 # the inner shell expands it
expect 0 ask session open --ttl 60s -- sh -c 'kvctl --timeout 60s put owned 1 --session "$KV_SESSION" && kvctl --timeout 60s get owned'
expect 3 ask get owned

say "a waiting call gets its result"
ask call '{jobs}' take --wait 50s >taken &
expect 0 ask call '{jobs}' give parcel
wait $!
same "what was taken" parcel "$(cat taken)"

say "a receipt has one signature, also if a signer's part is wrong"
touch "$liar/lie-shares"
expect 0 ask put a 1
for key in a a a none; do
    expect 0 ask service receipt $key proof-$key
    expect 0 is_receipt proof-$key
done
has "the receipt" "value: $(printf 1 | sha256sum | cut -d ' ' -f 1)" "$(cat proof-a.txt)"
has "the receipt" "value: absent" "$(cat proof-none.txt)"
expect 2 kvctl service verify proof-a.txt
has "the refusal" "a threshold receipt, which this command does not check" "$err"
sed -i s/absent/gone/ proof-none.txt
expect 1 is_receipt proof-none

say "a backup has all answered writes, whatever snapshot a replica offers"
touch "$liar/lie-images"
head -c 1000000 /dev/urandom >large
expect 0 service backup first.kvb
expect 0 ask put a 2
expect 0 ask put timed 1 --ttl 1h
# A replica that is slow to report is not asked, so this may take more than one backup.
is_noticed() { ask backup second.kvb 2>warning && grep "the snapshot from a differs from the certified state" warning; }
await 200 is_noticed
rm "$liar/lie-images"
expect 0 ask mput --read-files large1 @large large2 @large
lease=$(ask session open --ttl 1h)
expect 0 ask put owned 1 --session "$lease"
expect 0 ask backup vault.kvb
expect 0 ask session end "$lease"
ask scan --encoding base64 >rows
expect 0 kvctl backup check vault.kvb
{ head -c 5000 vault.kvb; printf 'changed'; tail -c +5008 vault.kvb; } >damaged.kvb
expect 1 kvctl backup check damaged.kvb

say "the bank is right on four threads in every mode, while the leader proposes 'verify' and stores wrong values"
accounts=('{bank}'{0..9})
# shellcheck disable=SC2046 # words are wanted
expect 0 ask mput $(printf '%s 100 ' "${accounts[@]}")
transfer() {
    awk -v seed=$RANDOM 'BEGIN { srand(seed); for (i = 0; i < 300; i++) {
        from = int(rand() * 10); to = int(rand() * 10); order = from " " to " " 1 + int(rand() * 30)
        printf "{\"id\":\"%s\",\"op\":\"call\",\"tag\":\"{bank}\",\"procedure\":\"transfer\",\"argument\":\"%s\",\"keys\":[\"%d\",\"%d\"]}\n", order, order, from, to } }' |
        kvctl pipe --no-ordered --timeout 120s >>answers 2>/dev/null
}
is_parallel() { transfer; figure_is 2 parallel_batches_total -gt "$1" && figure_is 2 batch_threads_max = 4; }
transfer
touch "$liar/lie-plans"
transfer
for mode in order declared turns; do
    describe "$kind" $count "procedures: code" "threads: 4" "mode: $mode"
    deploy
    [ $mode != turns ] || touch "$liar/lie-state"
    transfer
    [ $mode = order ] || await 120 is_parallel "$(figure 2 parallel_batches_total)"
done
is_accused() { figure_is 2 accused_replicas = 1 || { transfer; false; }; } # a replica that lags signs no answers
await 120 is_accused
same "the answers" "DECLINED ok" "$(jq -r '.error // .status' answers | sort -u | xargs)"
same "the accounts" "$(jq -r 'select(.status == "ok").id' answers |
    awk '{ has[$1] -= $3; has[$2] += $3 } END { for (i = 0; i < 10; i++) print 100 + has[i] }')" "$(ask mget "${accounts[@]}" | cut -f 2)"
expect 1 grep 'ALARM: the [^r]\|ALARM: the replica at [^a]' at/vault/[bcd]/*/kvd.log

say "a new replica gets the procedures and a share, and the receipt key stays"
cp vault.pem before.pem
await 200 service renew a
halt b kvd
expect 0 ask call '{api}' limit 'bob 1'
expect 0 ask service receipt a renewed
expect 0 is_receipt renewed
expect 0 cmp vault.pem before.pem
halt a kvd
await 120 exits 22 probe 3 readyz

say "the backup becomes a new service, or an ordinary cluster"
expect 4 service deploy --from vault.kvb
cp vault.kvs old.kvs
expect 0 service destroy --yes
describe "$kind" $count
sed "s/^key: .*/key: $(kvctl service keygen other.key)/" old.kvs >other.kvs
expect 4 service deploy --from vault.kvb --cluster other.kvs
expect 1 service deploy --from damaged.kvb --cluster old.kvs
expect 4 service deploy --from vault.kvb --cluster old.kvs
has "what would be lost" "the old service had procedures" "$err"
deploy --from vault.kvb --cluster old.kvs --anyway
expect 0 cmp rows <(ask scan --encoding base64)
expect 0 test "$(ask ttl timed -o json | jq '.. | .ttl_ms? // empty')" -gt 3000000
expect 1 cmp vault.pem before.pem
expect 0 kvctl restore vault.kvb --dir copy --nodes 1 --timeout 120s
expect 0 cmp rows <(ask --cluster copy scan --encoding base64)
expect 0 kvctl cluster destroy --dir copy --yes
done_
