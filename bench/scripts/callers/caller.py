"""Python's caller of interfaces.py, which describes its input."""
import contextlib
import sys
from collections.abc import Callable
from pathlib import Path

import kvclient


def serve(kv: kvclient.Client, feature: str, times: int, prefix: str, keys: list[str],
          value: bytes) -> None:
    def rewrite(tx: kvclient.Transaction) -> None:
        tx.mget(keys)
        for key in keys:
            tx.put(key, value)

    features: dict[str, Callable[[], object]] = {
        "get": lambda: kv.get(keys[-1]),
        "put": lambda: kv.put(keys[-1], value),
        "txn": lambda: kv.txn([("put", key, value) for key in keys]),
        "transact": lambda: kv.transact(rewrite),
        "list": lambda: list(kv.items(prefix))[len(keys) - 1],
        "lock": lambda: kv.lock(*keys).release(),
        "call": lambda: kv.call("{tag}", "p.echo", value)}
    if feature != "watch":
        for _ in range(times):
            features[feature]()
        return
    with contextlib.closing(kv.watch(prefix)) as events:
        next(events)
        for _ in range(times):
            features["txn"]()
            seen = 0
            while seen < len(keys):
                seen += len(next(events).changes)


with kvclient.Client(sys.argv[1], timeout=60) as client:
    for line in sys.stdin:
        name, repeats, count, front, file = line.rstrip("\n").split(" ", 4)
        serve(client, name, int(repeats), front, [f"{front}{i:05}" for i in range(int(count))],
              Path(file).read_bytes())
        print("done", flush=True)
