"""What happens to the application's gateways and nodes."""
import contextlib
import itertools
import json
import socket
import time

from harness import kill, pause, resume
from rig import PATIENCE_S, kvctl, place, until


@contextlib.contextmanager
def nodes_down(verb, *nodes):
    kvctl("cluster", verb, *nodes)
    try:
        yield
    finally:
        kvctl("cluster", *{"pause": ["resume"], "kill": ["restart", f"--timeout={PATIENCE_S}s"]}[verb], *nodes)


@contextlib.contextmanager
def gateway_down(verb, app, proxy):
    {"pause": pause, "kill": kill}[verb](proxy.gate)
    yield
    if verb == "pause":
        resume(proxy.gate)
    else:
        proxy.gate = app.stage.gateway()


def disturb(app, proxy_faults):
    """Cause each kind of fault, and go on until every language has played its decks."""
    random = app.random("faults")
    kinds = random.sample(list(itertools.product(("pause", "kill"), ("node", "gateway"))), 4)
    for proxy in app.proxies:
        proxy.faults = proxy_faults
    for number, (verb, victim) in enumerate(itertools.cycle(kinds)):
        if number >= len(kinds) and app.has_played_all():
            return
        for _ in range(random.randint(2, 4) * sum(not job.done() for job in app.jobs)):
            before = app.played.total()
            until(lambda: app.played.total() > before or app.has_played_all())
        app.node_faults += victim == "node"
        with nodes_down(verb, random.randint(1, 3)) if victim == "node" else gateway_down(verb, app, random.choice(app.proxies)):
            time.sleep(random.uniform(0.2, 4))


def replay(app):
    """Every acknowledged write arrives once more, when nearly all TTLs and leases have passed."""
    for proxy in app.proxies:
        for request in proxy.acknowledged:
            if b"once=" in request or b"Idempotency-Key" in request:
                with socket.create_connection(place(proxy.gate.http), PATIENCE_S) as gate:
                    gate.sendall(request)
                    assert gate.recv(1 << 16)


def desert(app):
    """Callers give up on long locks while no node can grant them. No grant is lost, so the final check must find none."""
    random = app.random("desert")
    with nodes_down("pause", 1, 2, 3):
        calls = [client.submit("lock", keys=[f"{app.prefix}deserted/{language}/{i}"], ttl=3600, wait=random.choice([0, 600]), shared=i % 2 == 0,
                               **{random.choice(["timeout", "cancel"]): random.uniform(0.1, 0.5)})
                 for language, client in app.clients.items() for i in range(5)]
        assert all(call.result(PATIENCE_S)["code"] == "ABORTED" for call in calls)
        until(lambda: not any(proxy.unsettled for proxy in app.proxies))
    app.store.lock(*app.accounts).release()


def hurry(app):
    """Callers give up at about the moment of their grant. No proxy is in the way, so the final check must find none of these locks."""
    random = app.random("hurry")
    for language, stage in app.stages.items():
        client = stage.client()
        for batch in range(8):
            calls = [client.submit("lock", keys=[f"{app.prefix}hurried/{language}/{batch}/{i}"], ttl=3600, cancel=10 ** random.uniform(-2.5, -1))
                     for i in range(5)]
            for result in (call.result(PATIENCE_S) for call in calls):
                if isinstance(result, str):
                    client.submit("release", lock=result).result(PATIENCE_S)


def stall(app):
    """Many calls wait for the keys of partition 2. Its node pauses if it has one of its own, and otherwise the keys are locked."""
    random, keys = app.random("stall"), {"1": [], "2": []}
    for key, partition in map(str.split, kvctl("where", *(f"{app.prefix}stall/{i}" for i in range(200))).splitlines()):
        keys[partition].append(key)
    healthy, stuck = keys["1"][0], keys["2"][:60]
    nodes = [member["node"] for member in json.loads(kvctl("status", "-o", "json", "--timeout=30s", check=False))["groups"][2]["members"]]
    clients = {language: stage.client(connections=4) for language, stage in app.stages.items()}
    waiting, passing = [], []
    with nodes_down("pause", *nodes) if len(nodes) == 1 else app.store.lock(*stuck, ttl=600):
        for language, client in clients.items():
            for key in stuck:
                line = random.choice([{"op": "get", "key": key}, {"op": "mget", "keys": [healthy, key]}, {"op": "incr", "key": key, "by": "1"}])
                waiting.append(client.submit(**line))
            passing += [(language, client.submit(key=healthy, timeout=10, **line)) for line in ({"op": "get"}, {"op": "put", "value": ""})]
        for language, call in passing:
            app.check("error" not in (call.result(PATIENCE_S) or ""), "a healthy partition's calls finish", language, call.result())
    for call in waiting:
        app.check("error" not in (call.result(PATIENCE_S) or ""), "a correct call fails only for a fault", call.result())
