"""The commands of kvctl that run beside the application. Each row is a script for bash, and each group has a cluster.

A row uses the application's own keys where its rules allow that: $A and $B are accounts of its busiest bank. It checks its own effect.
"""
import re

from rig import kvctl

PRELUDE = r"""
set -euo pipefail
A=live/bank/0/0 B=live/bank/0/1 K=live/operator/
kvctl() {
    if [[ $({ command kvctl help "$1" "${2:-}" || command kvctl help "$1"; } 2>&1) = *'  --timeout'* ]]; then set -- --timeout 120s "$@"; fi
    command kvctl "$@"
}
is() { local found; found="$("${@:2}")"; [ "$found" = "$1" ] || { echo "${*:2} gave '$found', and not '$1'"; false; }; }
# A key that the application has changed or locked meanwhile is a reason to refuse.
may_conflict() { "$@" || [ $? = 4 ]; }
free_address() { python3 -c 'import socket; print("127.0.0.1:%d" % socket.create_server(("127.0.0.1", 0)).getsockname()[1])'; }
join() {
    until kvctl node list | grep -F "$2"; do sleep 0.2; done
    kvd --node "$1" --join "$(kvctl node list | grep -oE '127[.0-9:]+' | sed -n 1p)" --dir "joined-$1" >"joined-$1.log" 2>&1 &
}
"""

GROUPS = {
    "Few": [
        """jq -nc --arg a $A --arg b $B '{op: "txn", ops: [["incr", $a, -1], ["incr", $b, 1]]}' | kvctl lock $A $B -- kvctl pipe --strict --timeout 60s""",
        "for keys in leaders services; do kvctl undo --prefix live/$keys/ --since $BEGAN --no-whole --yes; done",
        r"""since=@$(date +%s.%N); printf 'then\n incr %s -5\n incr %s 5\n' $A $B | kvctl txn
            for keys in $A "--prefix live/bank/0/"; do may_conflict kvctl undo $keys --since $since --whole --yes; done""",
        "kvctl move --prefix live/bank/ --to 2; kvctl move --prefix live/bank/ --home",
        "kvctl leader transfer 1; kvctl checkpoint",
    ],
    "Data": [
        "kvctl put ${K}a 1; kvctl cas ${K}a 1 2; kvctl append ${K}a 0; is 21 kvctl incr ${K}a; kvctl incr $A 0",
        "kvctl put-if-absent ${K}b 1; kvctl create ${K}c 1 --on 2; kvctl mput ${K}b 2 ${K}c 2; is 2 kvctl get ${K}c",
        "kvctl delete ${K}a; kvctl undo ${K}a --whole --yes; is 21 kvctl get ${K}a",
        r"printf 'get %s\nput %s 1\ncommit\n' ${K}a ${K}d | kvctl begin; is 1 kvctl get ${K}d",
        "kvctl trace put ${K}e 1; is 1 kvctl get ${K}e",
        """seq 3000 | jq -c --arg k ${K}row '{key: ($k + tostring), value: tostring}' | kvctl import - --format json
           kvctl export all.json; since=@$(date +%s.%N); kvctl delete --prefix ${K}row; kvctl undo --prefix $K --since $since --whole --yes
           is 3000 kvctl scan --count-only --prefix ${K}row; kvctl delete --prefix $K --atomic; is 0 kvctl scan --count-only --prefix $K""",
        "grep live/bank/ all.json | kvctl import - --format json --if-absent",
        "kvctl unlock $(kvctl lock $A $B --ttl 1h -q)",
        "lease=$(kvctl session open --ttl 1h -q); kvctl put ${K}leased 1 --lease $lease; kvctl session end $lease",
        "name=$(kvctl snapshot open -q); kvctl get $A --at $name; kvctl snapshot close $name",
        "kvctl backup full.kvb; kvctl backup later.kvb --since full.kvb",
        "kvctl move $A $B --to 1; kvctl move --prefix live/services/ --to 2; kvctl move --prefix live/leaders/ --to 1",
        "kvctl move --prefix live/ --to 2; kvctl move --prefix live/ --home",
    ],
    "Settings": [
        "kvctl keep-history live/ --for 2d; kvctl keep-history other/ --for 1h; kvctl keep-history other/ --forget; kvctl keep-history other/ --off --yes",
        "kvctl watch keep-previous live/; kvctl watch keep-previous live/ --off",
        "kvctl log debug --slow 1ms; kvctl log info; kvctl workers 2",
        "kvctl workers auto; kvctl compact",
        "kvctl upgrade",
        "kvctl put ${K}a 1; kvctl freeze $K; kvctl put ${K}a 2 || is 1 kvctl get ${K}a; kvctl freeze $K --off; is 2 kvctl incr ${K}a",
        "for node in 1 2 3; do kvctl node label $node host$node --zone zone$node; done; kvctl leader prefer zone2",
        "kvctl leader prefer any; kvctl rebalance keys",
        "kvctl user add ann --role writer --prefix live/; kvctl user password ann --yes <<<secret; kvctl user rotate ann; kvctl user remove ann",
        "kvctl cluster restart 2",
        "kvctl cluster stop; kvctl cluster start",
        "kvctl rebalance off; kvctl rebalance on",
    ],
    "Partitions": [
        "kvctl partition split on; kvctl partition add 2 --yes",
        "kvctl move --tag '{acme}' --to 3 --yes; kvctl put '{acme}a' 1; kvctl move --tag '{acme}' --to 1; is 1 kvctl get '{acme}a'",
        "kvctl partition retire 3 4",
        "kvctl partition even; kvctl tags enable --yes; kvctl procedures tags --yes",
        "kvctl partition list --bytes; kvctl partition even --by load --interval 2s",
        """kvctl procedures new bank; cc -shared -fPIC -o bank.so bank.c; install -D -t "$KV_CLUSTER/procedures" bank.so
           kvctl procedures use bank; kvctl procedures mode '{demo}' verify; is 5 kvctl call '{demo}' bank 5; kvctl procedures drop bank""",
        """echo 'function add(n) kv.put("n", (kv.get("n") or 0) + n) return kv.get("n") end' >sum.lua; kvctl procedures load sum.lua
           kvctl procedures show sum | cmp - sum.lua; is 5 kvctl call '{sum}' sum.add 5
           kvctl procedures stats | grep sum.add; kvctl procedures drop sum""",
    ],
    "Nodes": [
        "kvctl cluster add-node; kvctl node even",
        "kvctl node shrink 3",
        "kvctl node resize 4",
        "address=$(free_address); kvctl node add $address; join 5 $address; kvctl node remove 4",
        "address=$(free_address); join 6 $address & kvctl node replace 2 $address",
    ],
}

EXEMPT = {
    r"m?get|scan|ls|du|ttl|locks|history|top|slow|doctor|ready|status|where|audit|version|help|completion|cluster (status|export)"
    r"|(session|partition|node|procedures|user) list|partition history|rebalance (plan|status)": "They change nothing.",
    r"keygen( backup)?|cluster layout|backup check|salvage": "They use only files.",
    r"demo|restore|cluster (run|destroy)": "They begin or end a cluster, which has no application then.",
    r"service (plan|deploy|status|replace|renew|tend|backup|skip|stop|destroy|keygen|receipt|verify)":
        "They manage services on other hosts, which have their own tests under load.",
    r"cluster (kill|pause|resume)": "They are the faults of the application's own test.",
    r"mirror|promote": "They need a second cluster, and run beside the application in system.live_mirror and system.live_switch.",
    r"cluster secure": "It shuts out clients without a user, such as the application.",
    r"procedures skip": "It is for a partition whose replicas have all crashed.",
}


def names():
    listing = kvctl("help", "--all").partition("\nOptions")[0]
    return re.findall(r"^  ([a-z-]+(?: [a-z-]+(?= ))?)", listing, re.M)


def has_row(name):
    rows = " ".join(row for group in GROUPS.values() for row in group)
    return bool(re.search(rf"kvctl {name}(?![\w-])", rows)) or any(re.fullmatch(pattern, name) for pattern in EXEMPT)
