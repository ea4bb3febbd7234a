# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# Grants, the callers and results of Lua calls, receipts of errors and tables, a withdrawn call, and
# a history with single writes and several values of a command. Calls were running when the nodes
# were killed. The variant, 'log' or 'checkpoint', says where they are.
rows() { for prefix in '{ann}' '{platform}' '{mail}' app/; do ctl scan --prefix "$prefix" || return; done; }
changes() { ctl history --prefix app/; }
as_ann() { ctl --identity "$(kvctl keygen user ann)" "$@"; }
accounts=(--borrow '{platform}fee' --borrow '{platform}sellers')
acknowledged() { grep -c '"ok"' answers; }
has_answers() { [ "$(acknowledged)" -gt 2 ]; }

# once KEY PROCEDURE ARGUMENT: what the receipt of Ann's call says.
once() {
    post /v1/call "{\"tag\":\"{ann}\",\"procedure\":\"$2\",\"argument\":$3,\"borrow\":[\"{platform}fee\",\"{platform}sellers\"]}" \
        -u ann:secret -H "Idempotency-Key: $1" --no-fail | jq -c '{status, result, why, procedure_error}'
}
receipts() {
    once paid market.checkout '{"order":"o2","cents":100}' && once refused market.checkout '{"order":"o3","cents":9000}' &&
        once mistake extra.mistake '{}'
}

# Between calls, the rows 'by/ann' and '{platform2}all' are equal.
extra_program() {
    cat <<'END'
function mistake() return kv.get("mended") + 1 end
function fee() return kv.get("{platform}fee") end
function count()
  for _ = 1, 10000000 do end
  kv.add("by/" .. kv.user(), 1)
  kv.put("{platform2}all", (kv.get("{platform2}all") or 0) + 1)
end
END
}

write() {
    start --nodes 3 --partitions 2 --secure
    await 60 status_is '.level == 49'
    expect 0 ctl keep-history '' --for 1d
    for name in market jobs; do expect 0 ctl procedures load "$KV_RELEASED/released/docs/examples/$name.lua"; done
    expect 0 ctl procedures load - --name extra < <(extra_program)
    for place in ann:1 ann2:1 platform:2 platform2:2; do expect 0 ctl move --tag "{${place%:*}}" --to "${place#*:}"; done
    expect 0 ctl user add ann --role reader --prefix '{ann' --call market.checkout --call 'extra.*' --borrow '{platform' --password <<<secret
    expect 0 ctl user add bob --role writer --prefix app/ --password <<<hidden

    expect 0 ctl call '{ann}' market.top_up '{"cents":5000}'
    expect 0 as_ann call '{ann}' market.checkout '{"order":"o1","cents":1999}' "${accounts[@]}"
    expect 0 ctl call '{ann}' extra.fee --borrow-read '{platform}fee' --read-only
    record receipts receipts
    # Without their receipts, both failed calls would now succeed.
    expect 0 ctl mput '{ann}wallet' 10000 '{ann}mended' 1

    expect 130 timeout --preserve-status -s INT 2 kvctl call '{mail}' jobs.take --wait 60s
    expect 0 ctl call '{mail}' jobs.give '"stored"'

    printf 'SET app/piped %s\r\n' 1 2 3 | login=bob:hidden@ redis --pipe >/dev/null
    expect 0 ctl pipe < <(jq -nc '(range(1; 4) | {op: "incr", key: "app/run", by: 1}), (range(1; 21) | {op: "put", key: "app/single\(.)", value: "1"})')
    expect 0 ctl mput app/whole1 1 app/whole2 1
    record since cut -f1 < <(changes | head -n 1)
    record changes changes
    record rows rows
    record users ctl user list

    yes '{"op":"call","tag":"{ann2}","procedure":"extra.count","borrow":["{platform2}all"]}' | head -n 200 >calls
    kvctl --identity "$(kvctl keygen user ann)" pipe --no-ordered --timeout 120s <calls >answers 2>/dev/null &
    await 120 has_answers
    [ "$variant" = log ] || expect 0 ctl checkpoint
    expect 0 ctl backup backup
    crash
    record acknowledged acknowledged
    expect 0 test "$out" -lt 200
    store cluster backup
}

works() {
    matches rows rows
    matches changes changes
    # A restore adds the user of the new cluster's gateway, whose name widens the columns.
    same "the users" "$(recorded users | tr -s ' ')" "$(ctl user list | grep -vE '^gateway +gateway ' | tr -s ' ')"
    matches receipts receipts
    matches rows rows

    say "a stored grant allows its calls, and no others"
    expect 0 as_ann call '{ann2}' extra.count --borrow '{platform2}all' # It follows the stored calls of its tag.
    expect 0 ctl mget '{ann2}by/ann' '{platform2}all'
    read -r counted all < <(cut -f2 <<<"$out" | xargs)
    same "the calls that have counted for Ann" "$all" "$counted"
    expect 7 as_ann call '{ann}' market.top_up '{"cents":1}'

    say "undo takes back a single write, but no part of a transaction"
    expect 0 ctl undo app/single7 --since "$(recorded since)" --yes
    expect 4 ctl undo app/whole1 --since "$(recorded since)" --yes
    same "the job that the withdrawn call has left" '"stored"' "$(ctl call '{mail}' jobs.take)"
}

check() {
    reopen
    works
    expect 0 test "$counted" -gt "$(recorded acknowledged)"
    replicas_agree

    say "the backup, which was made beside those calls"
    restore backup
    works
}
