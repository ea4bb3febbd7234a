"""The calls and options that the application draws, and the check that the packages have no others."""
import inspect
import json
import os
import re
import subprocess

from harness import ROOT, kvclient

# "cancel" stands for a cancelled task or context, an aborted signal, and the option `stop`.
GIVING_UP = ["timeout", "cancel"]
LIFETIMES = ["ttl", "keep_ttl", "lease"]
RANGE = ["start", "end", "limit", "reverse"]

# Each call has a method in calls.py, and also takes the options of GIVING_UP.
CALLS = {
    "get": ["lock", "stale", "at"],
    "mget": ["lock"],
    "put": [*LIFETIMES, "lock", "if_version", "if_absent"],
    "mput": [*LIFETIMES, "lock", "leader"],
    "incr": [*LIFETIMES, "lock", "leader"],
    "delete": ["lock", "if_version"],
    "items": [*RANGE, "keys_only", "page", "at"],
    "create": [],
    "move": [],
    "where": [],
    "txn": [*LIFETIMES, "guards", "otherwise", "lock", "leader", "step.ttl", "step.lease"],
    "transact": ["prefix", "lock", "leader", "tx.get", "tx.mget", "tx.items", "tx.put", "tx.put.ttl", "tx.put.keep_ttl", "tx.delete",
                 "tx.incr", *(f"tx.items.{option}" for option in RANGE)],
    "lock": ["ttl", "wait", "shared"],
    "lease": ["ttl"],
    "elect": ["ttl"],
    "watch": ["ordered", "listing", "after", "since", "previous"],
    "history": ["since", "previous"],
    "close": [],
}
# A call has at most one option of each list.
EXCLUSIVE = [[*LIFETIMES, "step.ttl", "step.lease"], ["lock", "step.lease"],
             ["if_version", "if_absent"], ["lock", "stale", "at"], ["lock", "leader"], ["lock", "lease"], ["leader", "otherwise"],
             ["listing", "after", "since"], ["tx.put.ttl", "tx.put.keep_ttl"], ["keep_ttl", "if_absent"],
             *(["lock", option] for option in CALLS["transact"] if option.startswith("tx.items"))]

EXEMPT = {
    r"call( wait)?": "A default cluster has no procedures. A scenario loses the answers of calls.",
    r"call( borrow(_read)?|_borrowing)": "The test BesideBorrowingCalls makes such calls.",
    r"call_json( (wait|borrow(_read)?))?|call(_json)? read_only|call_with|(load|drop|show)_program|list_programs":
        "They need a Lua program. test_programs.py calls them.",
    r"transact_detailed( (prefix|lock|leader))?": "Each `transact` is this call without its details, which a scenario checks.",
    r"shutdown": "It would end the client. A scenario calls it beside all kinds of work.",
    r"client( (user|password|tls))?": "A default cluster has no users. The secure scenario has them.",
    r"client (gateways|timeout|attempt_timeout|connections|on_retry|logger)": "They are set once for a client, and not for a call.",
    r"hold\.(held|release|arelease|wait_lost|await_lost|context)": "They are called for every lock, lease and leadership.",
    r"hold\.(start|renew)": "JavaScript cannot hide them, but only the client calls them.",
}
# These are Go's names for a call or an option of the table.
GO_NAMES = {
    "IncrWith": "incr", "List": "items", "ListAt": "items at", "WatchSince": "watch since", "tx.List": "tx.items", "tx.PutTTL": "tx.put ttl",
    "tx.PutKeepTTL": "tx.put keep_ttl", "TTL": "put ttl", "KeepTTL": "put keep_ttl", "WithLease": "put lease", "WithLock": "put lock",
    "WithLeader": "txn leader", "IfVersion": "put if_version", "IfAbsent": "put if_absent", "Stale": "get stale", "At": "get at",
    "txn Then": "txn", "txn Else": "txn otherwise", "lock Keys": "lock", "items Prefix": "items", "watch Prefix": "watch",
}
GO_STRUCTS = {"Config": "client", "Range": "items", "Watching": "watch", "Locking": "lock", "Scope": "transact", "Txn": "txn"}
# The previous release has none, and neither has a cluster that is held at its level.
HAS_STEP_LIFETIMES = "KV_RELEASED" not in os.environ


def options_of(call, language):
    if call == "history" and language == "go":
        return []
    return [option for option in CALLS[call] if (option, language) != ("page", "go") and (HAS_STEP_LIFETIMES or not option.startswith("step."))]


def deck(random, language):
    """Return each call alone and with each of its options, in a random order and with random further options."""
    cards = []
    for call in CALLS:
        options = options_of(call, language)
        cards.append((call, set()))
        for first in options + GIVING_UP:
            drawn = {first}
            for option in options + GIVING_UP:
                if random.random() < (0.1 if option in GIVING_UP else 0.3) and not any(option in each and drawn & set(each) for each in EXCLUSIVE):
                    drawn.add(option)
            cards.append((call, drawn))
    return random.sample(cards, len(cards))


def names_in_python():
    classes = {kvclient.Client: "", kvclient.AsyncClient: "", kvclient.Transaction: "tx.", kvclient.AsyncTransaction: "tx.",
               kvclient.Lock: "hold.", kvclient.Leadership: "hold."}
    calls = [(front + name, method) for kind, front in classes.items() for name, method in inspect.getmembers(kind, callable) if name[0] != "_"]
    for name, method in [*calls, ("client", kvclient.Client), ("client", kvclient.AsyncClient)]:
        yield name
        yield from (f"{name} {each.name}" for each in inspect.signature(method).parameters.values() if each.kind == each.KEYWORD_ONLY)


def names_in_javascript():
    script = """import { Client, Hold, Transaction } from './index.js';
        import { OPERATIONS } from './options.js';
        const calls = Object.entries({ '': Client, 'tx.': Transaction, 'hold.': Hold }).flatMap(([front, kind]) =>
            Object.getOwnPropertyNames(kind.prototype).filter((name) => name !== 'constructor').map((name) => front + name));
        console.log(JSON.stringify([...calls, ...Object.entries(OPERATIONS).flatMap(([call, known]) => known.map((name) => `${call} ${name}`))]));"""
    return json.loads(subprocess.check_output(["node", "--input-type=module", "-e", script], cwd=ROOT / "client/javascript/src"))


def names_in_go():
    source = "".join(path.read_text() for path in (ROOT / "client/go").glob("*.go"))
    names = re.findall(r"^func ([A-Z]\w*)\([^)]*\) Option", source, re.M)
    for kind, front in {"Client": "", "Tx": "tx.", "Hold": "hold.", "Leadership": "hold."}.items():
        names += [front + name for name in re.findall(rf"^func \(\w+ \*?{kind}\) ([A-Z]\w*)", source, re.M)]
    for struct, call in GO_STRUCTS.items():
        body = re.search(rf"^type {struct} struct ?{{([^}}]*)", source, re.M)[1]
        names += [f"{call} {name}" for line in re.findall(r"^\s([A-Z]\w*(?:, \w+)*)", body, re.M) for name in line.split(", ")]
    return [GO_NAMES.get(name, name) for name in names]


def has_row(name):
    name = re.sub(r"(?<=[a-z])(?=[A-Z])", "_", name).lower()
    name = re.sub(r" (timeout|signal|stop)$", "", name)
    owner = "transact " if name.startswith("tx.") else "txn " if name.startswith("step ") else ""
    call, _, option = (owner + name.replace(" ", ".") if owner else name).partition(" ")
    call = "txn" if call == "step" else call
    return call in CALLS and option in ["", *CALLS[call]] or any(re.fullmatch(pattern, name) for pattern in EXEMPT)
