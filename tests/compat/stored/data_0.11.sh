# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# Calls that ran ahead, and calls that borrowed keys. The variant, 'log' or 'checkpoint', says where
# they are.
rows() { ctl scan --limit 10000; }
counts() { yes '{"op":"call","tag":"{a}","procedure":"count","argument":"0"}' | head -n 300; }
borrow() { ctl call '{a}' shift '{b}dated {c}near' --borrow '{b}dated' --borrow '{c}near'; }

write() {
    for file in unruly lending; do build_procedures tests/system/$file.c $file; done
    start --nodes 3 --partitions 2
    await 60 status_is '.level == 39'
    install_procedures
    for file in unruly lending; do expect 0 ctl procedures use $file; done
    for place in a:1 c:1 b:2; do expect 0 ctl move --tag "{${place%:*}}" --to "${place#*:}"; done
    expect 0 ctl pipe < <(counts)
    expect 0 ctl put '{b}dated' 5 --ttl 1d
    expect 0 borrow
    expect 0 ctl call '{b}' shift '{a}count {b}own' --borrow '{a}count'
    [ "$variant" = log ] || expect 0 ctl checkpoint
    record rows rows
    crash
    store cluster
}

check() {
    reopen
    matches rows rows
    expect 0 borrow
    same "the calls of that tag" 2 "$out"
    replicas_agree
}
