#!/usr/bin/env bash
# Replicas are spread over zones, and leaders go where the operator wants them, also after a failure.
. "$(dirname "$0")/../system/lib.sh"

warned='any(.findings[]; .kind == "shared_zone")'
# shellcheck disable=SC2016 # jq expands these
zones_of() { echo '(.nodes | map({key: "\(.node)", value: .zone}) | from_entries) as $in | '"$1"; }
# shellcheck disable=SC2016
are_apart() { status_is "$(zones_of 'all(.groups[]; [.members[] | $in["\(.node)"]] | unique | length == 3)') and ($warned | not)"; }
# shellcheck disable=SC2016
led_from() { status_is "$(zones_of '[.groups[] | $in["\(.leader)"]]') | join(\" \") == \"$*\""; }

say "wrong options are refused"
expect 2 kvctl cluster start --zones a,b,3
has "the error" "'3' is not a zone name" "$err"
expect 2 kvctl cluster start --zones a,b,c --delay a:d=10ms
has "the error" "'d', which is not in --zones" "$err"
expect 2 kvctl cluster start --delay 10ms

say "bootstrap: without the zones, the oracle would be on nodes 1 to 3"
start --zones a,a,b,c --partitions 2
await 60 are_apart
has "the exported file" 'zone: "c"' "$(kvctl cluster export)"

say "preferences for the cluster and for one group"
expect 2 kvctl leader prefer b d
has "the error" "'d' is no zone or node" "$err"
expect 2 kvctl leader prefer b --group 7
expect 0 kvctl leader prefer b c
expect 0 kvctl leader prefer a --group 2
await 60 led_from b b a
same "what is stored" '{"preferred":"b c","groups":[{"group":2,"preferred":"a"}]}' "$(kvctl leader prefer -o json | jq -c .)"

say "the second choice leads during a failure, and the first after it"
expect 0 kvctl cluster kill 3
await 90 led_from c c a
expect 0 kvctl cluster restart 3
await 90 led_from b b a

say "a wrong label is reported, and node even follows the corrected one"
expect 0 kvctl node label 4 --zone b
await 60 status_is "$warned"
expect 0 kvctl status
expect 10 kvctl doctor
has "the warning" "would lose their majority with one zone" "$out"
expect 2 kvctl cluster add-node
has "the error" "--zone" "$err"
expect 0 kvctl cluster add-node --zone c --timeout 60s
expect 0 kvctl node even --timeout 60s
await 60 are_apart

say "a restore takes its zones from the new cluster, and keeps the preferences that fit"
expect 0 kvctl backup "$work/backup.kvb"
expect 0 kvctl cluster destroy -q
expect 0 kvctl restore "$work/backup.kvb" --zones x,y,c
has "what is dropped" "'a' of group 2 becomes 'any'" "$err"
await 60 are_apart
await 60 led_from c c c
expect 0 kvctl leader prefer x --group 1
await 60 led_from c x c
same "the preference" c "$(kvctl leader prefer -o json | jq -r .preferred)"
done_
