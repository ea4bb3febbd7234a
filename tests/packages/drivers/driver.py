"""Runs the commands of harness.py with the Python package."""
import json
import ssl
import sys
import threading

import kvclient

output = threading.Lock()
holds = {}


def say(**fields):
    with output:
        print(json.dumps(fields, default=lambda data: data.decode("latin-1")), flush=True)


def raw(word):
    return word.encode("latin-1") if isinstance(word, str) else word


def failure(error):
    say(text=error.text)
    return {"error": type(error).__name__, "code": error.code, "not_executed": isinstance(error, kvclient.NotExecuted)}


def steps(words):
    return [[word if str(word).isascii() else raw(word) for word in step] for step in words]


def keep(hold):
    holds[hold.token] = hold
    threading.Thread(target=lambda: hold.wait_lost() and say(lost=hold.token), daemon=True).start()
    return hold.token


def entry(found):
    return found and {"key": found.key, "value": found.value, "version": found.version, "expires": found.expires is not None}


def txn(then, guards=(), otherwise=(), **options):
    result = client.txn(steps(then), guards=steps(guards), otherwise=steps(otherwise), **options)
    try:
        return {"held": result.held, "values": result.values}
    except kvclient.ResultsLost:
        return {"held": result.held, "values": "lost"}


def add(keys, amounts, **options):
    def attempt(tx):
        for key, amount in zip(keys, amounts):
            total = int(tx.get(key) or 0) + amount
            tx.put(key, str(total)) if total else tx.delete(key)
    client.transact(attempt, **options)


def script(lines, **options):
    def run(tx, op, **fields):
        result = getattr(tx, op)(**fields)
        return [[each.key, each.value] for each in result] if op == "items" else result
    runs = []
    results = client.transact(lambda tx: runs.append(tx) or [run(tx, **line) for line in lines], **options)
    say(runs=len(runs))
    return results


def execute(line):
    command = {name: READERS.get(name, lambda same: same)(value) for name, value in line.items()}
    try:
        return COMMANDS[command.pop("op")](**command)
    except kvclient.Error as error:
        return failure(error)


def spawn(lines):
    for line in lines:
        threading.Thread(target=lambda line=line: say(spawned=execute(line)), daemon=True).start()


def follow(**options):
    try:
        for event in client.watch(**options):
            say(event=event.kind, token=event.token, changes=event.changes, details=[[c.version, entry(c.previous)] for c in event.changes])
    except kvclient.Error as error:
        say(event=type(error).__name__, token="", changes=[])


COMMANDS = {
    "get": lambda **fields: entry(client.get(**fields)),
    "put": lambda **fields: client.put(**fields),
    "delete": lambda **fields: client.delete(**fields),
    "incr": lambda key, by: str(client.incr(key, int(by))),
    "items": lambda **fields: [entry(each) for each in client.items(**fields)],
    "history": lambda key: [[c.kind, c.value, c.time] for c in client.history(key)],
    "mget": lambda keys: [entry(each) for each in client.mget(keys)],
    "mput": lambda keys, value, **fields: client.mput(dict.fromkeys(keys, value), **fields),
    "create": lambda **fields: client.create(**fields),
    "move": lambda **fields: client.move(**fields),
    "where": lambda key: client.where(key),
    "script": script,
    "spawn": spawn,
    "txn": txn,
    "add": add,
    "call": lambda value: client.call("{tag}", "procedure", value),
    "lock": lambda keys, **fields: keep(client.lock(*keys, **fields)),
    "lease": lambda ttl: keep(client.lease(ttl)),
    "elect": lambda key, value, **fields: keep(client.elect(key, value, **fields)),
    "held": lambda lock: lock.held,
    "release": lambda lock: lock.release(),
    "watch": lambda **fields: threading.Thread(target=follow, kwargs=fields, daemon=True).start(),
}
READERS = {"key": raw, "value": raw, "prefix": raw, "lock": holds.get, "lease": holds.get, "leader": holds.get}

config = json.loads(sys.argv[1])
if "ca" in config:
    config["tls"] = ssl.create_default_context(cafile=config.pop("ca"))
client = kvclient.Client(**config, on_retry=lambda error: say(retry=error.code))
for line in sys.stdin:
    say(result=execute(json.loads(line)))
