# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# Lua programs, receipts of calls, rows that expire and C procedures. Lua calls were running and
# waiting when the nodes were killed. The variant, 'log' or 'checkpoint', says where they are.
rows() { ctl scan --prefix '{bank}' && ctl scan --prefix '{shop}' && ctl scan --prefix '{hall}' && ctl scan --prefix '{c}'; }
pay_once() { post /v1/call '{"tag":"{bank}","procedure":"bank.transfer","argument":"{\"from\":\"ann\",\"to\":\"bob\",\"amount\":1}"}' -H 'Idempotency-Key: order'; }
refuse_once() { post /v1/call '{"tag":"{bank}","procedure":"bank.transfer","argument":"{\"from\":\"eve\",\"to\":\"bob\",\"amount\":1}"}' -H 'Idempotency-Key: refused' --no-fail | jq -r .why; }
programs() { ctl procedures show bank && ctl procedures show jobs && ctl procedures show slow; }
acknowledged() { grep -c '"ok"' "answers-$1"; }
has_answers() { [ "$(acknowledged "$1")" -gt "$2" ]; }

# The rows 'one' and 'two' are equal between calls. 'lend' moves 1 to a key of another partition.
slow_program() {
    cat <<'END'
local function add(name, amount) kv.put(name, (kv.get(name) or 0) + amount) end
local function compute() for _ = 1, 10000000 do end end
function count() add("one", 1) compute() add("two", 1) return kv.get("two") end
function lend() add("own", -1) compute() add("{shop2}got", 1) return kv.get("own") end
END
}

write() {
    build_procedures docs/examples/procedures.c examples
    start --nodes 3 --partitions 2
    await 60 status_is '.level == 44'
    for name in bank jobs seats; do expect 0 ctl procedures load "$KV_RELEASED/released/docs/examples/$name.lua"; done
    expect 0 ctl procedures load - --name slow <<<'function count() return "replaced" end'
    expect 0 ctl call '{slow}' slow.count
    expect 0 ctl procedures load - --name slow < <(slow_program)
    expect 0 ctl procedures load - --name dropped <<<'function f() return 1 end'
    expect 0 ctl procedures drop dropped
    install_procedures
    expect 0 ctl procedures use examples
    for place in bank:1 lender:1 shop:2 shop2:2; do expect 0 ctl move --tag "{${place%:*}}" --to "${place#*:}"; done

    expect 0 ctl call '{bank}' bank.deposit '{"to":"ann","amount":100}'
    expect 0 ctl call '{bank}' bank.transfer '{"from":"ann","to":"{shop}till","amount":5}' --borrow '{shop}till'
    record receipt pay_once
    record refusal refuse_once
    expect 0 ctl call '{hall}' seats.hold '{"seat":"a1","user":"ann","ms":3600000}'
    expect 0 ctl mput '{c}ann' 10 '{c}bob' 0
    expect 0 ctl call '{c}' transfer 'ann bob 3'
    expect 0 ctl call '{post}' jobs.give '"stored"'
    record rows rows
    record programs programs

    for tag in mail late; do kvctl call "{$tag}" jobs.take --wait 60s &>/dev/null & done
    yes '{"op":"call","tag":"{slow}","procedure":"slow.count"}' | head -n 100 >count
    yes '{"op":"call","tag":"{lender}","procedure":"slow.lend","borrow":["{shop2}got"]}' | head -n 100 >lend
    for name in count lend; do kvctl pipe --timeout 120s <$name >answers-$name 2>/dev/null & done
    for name in count lend; do await 120 has_answers $name 2; done
    [ "$variant" = log ] || expect 0 ctl checkpoint
    expect 0 ctl backup backup
    same "the callers that wait" 2 "$(jobs -r | grep -c jobs.take)"
    crash
    for name in count lend; do
        record acknowledged-$name acknowledged $name
        expect 0 test "$out" -lt 100
    done
    store cluster backup procedures
}

calls_are_whole() {
    expect 0 ctl call '{slow}' slow.count # It follows the stored calls of its tag.
    counted="$out"
    expect 0 ctl call '{lender}' slow.lend --borrow '{shop2}got'
    expect 0 ctl mget '{slow}one' '{slow}two' '{lender}own' '{shop2}got'
    read -r one two own got < <(cut -f2 <<<"$out" | xargs)
    same "the rows of 'count', and the sum of 'lend'" "$two 0" "$one $((own + got))"
}

works() {
    matches rows rows
    matches programs programs
    same "a repeat's result" "$(recorded receipt | jq .result)" "$(pay_once | jq .result)"
    expect 0 ctl put '{bank}eve' 1
    matches refusal refuse_once
    same "what the repeats have paid" 1 "$(ctl get '{bank}bob')"
    expect 0 strict_jq -e '.ttl_ms > 0 and .ttl_ms < 3600000' < <(ctl ttl '{hall}a1' -o json)
    same "the stored job" '"stored"' "$(ctl call '{post}' jobs.take)"
    same "the dropped program" "" "$(ctl procedures list | grep dropped)"
    calls_are_whole
}

check() {
    say "a stored call that waits takes no job, because its caller has gone"
    start --timeout 60s
    expect 0 ctl call '{mail}' jobs.give 1
    same "the job that it has left" 1 "$(ctl call '{mail}' jobs.take)"
    reopen
    works
    say "$(recorded acknowledged-count) and $(recorded acknowledged-lend) calls were acknowledged; there are $counted and $got"
    expect 0 test "$counted" -gt "$(recorded acknowledged-count)" -a "$got" -gt "$(recorded acknowledged-lend)"
    expect 0 ctl call '{c}' transfer 'ann bob 3'

    say "the other one is withdrawn although no job comes"
    expect 4 ctl call '{clock}' jobs.take --wait 12s
    expect 0 ctl call '{late}' jobs.give 1
    same "the job that it has left" 1 "$(ctl call '{late}' jobs.take)"
    replicas_agree

    say "the backup, which was made beside those calls"
    restore backup
    works
}
