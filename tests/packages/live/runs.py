"""A pipe sends dependent operations on one key at once, and a watch must get every value. The pipe also lists a bank.

The packages have no pipeline, so only these operations share commands as a run.
"""
import concurrent.futures
import contextlib
import itertools
import json
import threading

from rig import PATIENCE_S, kvctl

STEPS = 40


class Runs(contextlib.ExitStack):
    """They go on within a `with` block, and report to `app`."""

    def __init__(self, app):
        super().__init__()
        self.app, self.prefix, self.stopping = app, app.prefix + "runs/", threading.Event()
        self.acknowledged, self.seen, self.shared, self.listed = {}, {}, 0, 0
        events = app.store.watch(self.prefix)  # A timeout would count the whole run of the application.
        next(events)
        threads = self.enter_context(concurrent.futures.ThreadPoolExecutor(2))
        self.callback(self.check_values)
        self.callback(threads.submit(self.follow, events).result, PATIENCE_S)
        self.callback(app.store.put, self.prefix + "end", "")
        self.callback(threads.submit(self.work).result)
        self.callback(self.stopping.set)

    def work(self):
        bank = self.app.banks[0]
        for number in itertools.takewhile(lambda _: not self.stopping.wait(0.5), itertools.count()):
            key = f"{self.prefix}{number}"
            requests = [{"op": op, "key": key} for op in ("incr", "get") * STEPS] + [{"op": "scan", "from": bank, "to": bank + "~"}]
            lines = "\n".join(json.dumps({"id": i, **request}) for i, request in enumerate(requests))
            printed = kvctl("pipe", f"--timeout={PATIENCE_S}s", input=lines, check=False).splitlines()
            *steps, listing = sorted(map(json.loads, printed), key=lambda answer: answer["id"])
            results = [int(step["result"] or 0) for step in itertools.takewhile(lambda step: step["status"] == "ok", steps)]
            self.app.check(results == [i // 2 + 1 for i in range(len(results))], "a pipe keeps its order", key, results)
            self.acknowledged[key] = sum(step["status"] == "ok" for step in steps[::2])
            if listing["status"] == "ok":
                self.listed += 1
                self.app.check(sum(int(value) for _, value in listing["result"]) == self.app.money, "a read sees one moment", listing)

    def follow(self, events):
        version = None
        for change in (change for event in events for change in event.changes):
            if change.key.decode() == self.prefix + "end":
                return
            self.seen.setdefault(change.key.decode(), []).append(int(change.value))
            self.shared += change.version == version
            version = change.version

    def check_values(self):
        for key, count in self.acknowledged.items():
            values = self.seen.get(key, [])
            self.app.check(len(values) >= count and values == list(range(1, len(values) + 1)), "a watch has each change once", key, count, values)
        assert self.shared and self.listed, "no writes have shared a command, or no listing has succeeded"
