#!/usr/bin/env bash
# The commands of docs/guide/quickstart.md, docs/operations/security.md and docs/operations/backup.md
# work as written, and print what those pages show.
. "$(dirname "$0")/../system/lib.sh"
. "$(dirname "$0")/../operate/manual.sh"

# The pages rely on the default directory, so only lib.sh sees this variable.
export -n KV_CLUSTER="$work/kv-cluster"
destroy_all() {
    for file in "$work"/kv-*/cluster.yaml; do
        [ ! -f "$file" ] || kvctl cluster destroy -q --dir "${file%/*}"
    done
}
trap 'destroy_all; finish' EXIT
PATH="$(realpath "$KV_BIN"):$PATH"
cd "$work" || exit 1

for step in start put accounts txn kill survive; do manual "local-$step"; done
await 60 exits 10 kvctl status
manual local-restart
manual local-destroy

for step in start disk lose salvage; do manual "drill-$step"; done
same "groups that lost their majority" 3 "$(grep -c '1 of 3 replicas left' <<<"$out")"
for step in restore compare end; do manual "drill-$step"; done

if [ "${KV_TRANSPORT:-}" != zeromq ]; then
    for step in start user; do manual "secure-$step"; done
    expect 7 kvctl --identity kv-cluster/keys/user-ann.pem put other 1
    has "the refusal" "$(sed -n 's/^    \(kvctl: put other: .*\); \.\.\.$/\1/p' "$docs/operations/security.md")" "$err"
    same "advice about versions" "" "$(grep -E 'release|version' <<<"$err")"
fi
done_
