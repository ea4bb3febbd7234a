"""Runs the commands of harness.py with the Python package: with Client, or after the argument "asyncio" with AsyncClient.

The commands are coroutines. With Client they never suspend, and threads run them.
"""
import asyncio
import contextlib
import inspect
import json
import os
import ssl
import sys
import threading
import time
import traceback

import kvclient

ASYNC = sys.argv[1] == "asyncio"
output = threading.Lock()
holds, tasks = {}, set()


def say(**fields):
    with output:
        print(json.dumps(fields, default=lambda data: data.decode("latin-1")), flush=True)


async def got(result):
    return await result if inspect.isawaitable(result) else result


async def elements(source):
    if ASYNC:
        async for element in source:
            yield element
    else:
        for element in source:
            yield element


def finish(coroutine):
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value


def start(coroutine):
    async def guarded():
        try:
            await coroutine
        except Exception:
            traceback.print_exc()
            os._exit(1)

    if ASYNC:
        tasks.add(task := asyncio.create_task(guarded()))
        task.add_done_callback(tasks.discard)
    else:
        threading.Thread(target=finish, args=[guarded()], daemon=True).start()


def raw(word):
    return word.encode("latin-1") if isinstance(word, str) else word


def steps(words):
    def read(word):
        if isinstance(word, dict) and "lease" in word:
            return {"lease": holds[word["lease"]]}
        return word if str(word).isascii() else raw(word)

    return [list(map(read, step)) for step in words]


async def keep(granted):
    async def report():
        await got(hold.await_lost() if ASYNC else hold.wait_lost())
        say(lost=hold.token)

    hold = await got(granted)
    holds[hold.token] = hold
    start(report())
    return hold.token


def entry(found):
    return found and {"key": found.key, "value": found.value, "version": found.version, "expires": found.expires is not None}


async def shown(show, result):
    return show(await got(result))


async def listed(show, source):
    return [show(each) async for each in elements(source)]


async def items(slow_rows=0, **fields):
    rows = []
    async for each in elements(client.items(**fields)):
        rows.append(entry(each))
        if len(rows) <= slow_rows:
            time.sleep(1)
    return rows


async def txn(then, guards=(), otherwise=(), **options):
    result = await got(client.txn(steps(then), guards=guards and steps(guards), otherwise=steps(otherwise), **options))
    try:
        return {"held": result.held, "values": result.values}
    except kvclient.ResultsLost:
        return {"held": result.held, "values": "lost"}


def transact(function, **options):
    return got(client.transact(function if ASYNC else lambda tx: finish(function(tx)), **options))


async def details(keys):
    """Return the details of a transaction that increments the keys, and those of a later `txn`."""
    async def raise_keys(tx):
        return [tx.incr(key) for key in keys]

    commit = await got(client.transact_detailed(raise_keys if ASYNC else lambda tx: finish(raise_keys(tx))))
    assert len(commit.value) == len(keys)
    return [[each.timestamp or 0, each.partitions or 0] for each in (commit, await got(client.txn([("incr", "details", 1)])))]


async def add(tx, keys, amounts):
    for key, amount in zip(keys, amounts):
        total = int(await got(tx.get(key)) or 0) + amount
        tx.put(key, str(total)) if total else tx.delete(key)


async def script(lines, **options):
    async def step(tx, op, **fields):
        if op == "incr":  # Packages before 0.11 skip it. A failure must prevent the commit by itself.
            with contextlib.suppress(kvclient.Conflict):
                return tx.incr(fields["key"], int(fields["by"])) if hasattr(tx, op) else None
            return None
        result = await got(add(tx, **fields) if op == "add" else getattr(tx, op)(**fields))
        return [[each.key, each.value] for each in result] if op == "items" else result

    async def run(tx):
        runs.append(tx)
        results = [await step(tx, **line) for line in lines]
        say(saw=results)
        return results

    runs = []
    results = await transact(run, **options)
    say(runs=len(runs))
    return results


async def kept(lock):
    with contextlib.suppress(kvclient.Lost):
        await got(lock.__aexit__(None) if ASYNC else lock.__exit__(None))
        return True
    return False


async def follow(**options):
    try:
        async for event in elements(client.watch(**options)):
            say(event=event.kind, token=event.token, changes=event.changes, details=[[c.version, entry(c.previous)] for c in event.changes])
    except kvclient.Error as error:
        say(event=type(error).__name__, token="", changes=[])


async def peek(limit, **options):
    changes = []
    async with contextlib.aclosing(elements(client.watch(**options))) as events:
        async for event in events:
            changes = [] if event.kind == "reset" else changes + [[c.value, entry(c.previous)] for c in event.changes]
            if len(changes) >= limit:
                break
    return changes


async def give_up(seconds, op, command):
    if ASYNC:
        timer = asyncio.get_running_loop().call_later(seconds, asyncio.current_task().cancel)
    elif op in ("lock", "elect", "peek"):
        timer = threading.Timer(seconds, command.setdefault("stop", threading.Event()).set)
        timer.start()
    else:
        return await got(COMMANDS[op](**{**command, "timeout": seconds}))
    try:
        return await got(COMMANDS[op](**command))
    except asyncio.CancelledError:
        raise kvclient.InDoubt("ABORTED", "the task was cancelled") from None
    finally:
        timer.cancel()


async def execute(op, cancel=None, id=None, **line):
    command = {name: READERS.get(name, lambda same: same)(value) for name, value in line.items()}
    try:
        return await got(give_up(cancel, op, command) if cancel else COMMANDS[op](**command))
    except kvclient.Error as error:
        say(text=error.text)
        return {"error": type(error).__name__, "code": error.code, "not_executed": isinstance(error, kvclient.NotExecuted)}
    except TypeError as error:
        say(text=str(error))
        return {"error": "TypeError", "not_executed": True}


def spawn(lines):
    async def run(line):
        say(spawned=await execute(**line), id=line.get("id"))

    for line in lines:
        start(run(line))


async def main():
    while line := await got(asyncio.to_thread(sys.stdin.readline) if ASYNC else sys.stdin.readline()):
        say(result=await execute(**json.loads(line)))


COMMANDS = {
    **{op: lambda op=op, **fields: getattr(client, op)(**fields) for op in ("put", "delete", "create", "move", "where", "close", "shutdown")},
    "get": lambda **fields: shown(entry, client.get(**fields)),
    "incr": lambda key, by, **fields: shown(str, client.incr(key, int(by), **fields)),
    "items": items,
    "history": lambda **fields: listed(lambda c: [c.kind, c.value, c.time], client.history(**fields)),
    "mget": lambda **fields: shown(lambda found: list(map(entry, found)), client.mget(**fields)),
    "mput": lambda keys, value, **fields: client.mput(dict.fromkeys(keys, value), **fields),
    "script": script,
    "spawn": spawn,
    "txn": txn,
    "details": details,
    "add": lambda keys, amounts, **fields: transact(lambda tx: add(tx, keys, amounts), **fields),
    "call": lambda value: client.call("{tag}", "procedure", value),
    "wait_call": lambda key, procedure, wait: client.call(key.decode(), procedure, wait=wait),
    "borrow": lambda keys, procedure, value: client.call("{teller}", procedure, value, borrow=keys[:2], borrow_read=keys[2:]),
    "lock": lambda keys, **fields: keep(client.lock(*keys, **fields)),
    "lease": lambda **fields: keep(client.lease(**fields)),
    "elect": lambda key, value, **fields: keep(client.elect(key, value, **fields)),
    "held": lambda lock: lock.held,
    "release": lambda lock: lock.arelease() if ASYNC else lock.release(),
    "kept": kept,
    "watch": lambda **fields: start(follow(**fields)),
    "peek": peek,
}
READERS = {"key": raw, "value": raw, "prefix": raw, "lock": holds.get, "lease": holds.get, "leader": holds.get}

config = json.loads(sys.argv[-1])
if "ca" in config:
    config["tls"] = ssl.create_default_context(cafile=config.pop("ca"))
client = (kvclient.AsyncClient if ASYNC else kvclient.Client)(**config, on_retry=lambda error: say(retry=error.code))
(asyncio.run if ASYNC else finish)(main())
