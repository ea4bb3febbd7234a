"""Increments that insist: each is sent with one Idempotency-Key until it is accepted, and then once more.

The packages give a refused call up, so only these requests span the end of a freeze or a promotion.
"""
import concurrent.futures
import contextlib
import http.client
import json
import threading

from harness import exchange
from rig import until


class Counters(contextlib.ExitStack):
    """They run within a `with` block, and report to `app`. `gate` may be replaced meanwhile."""

    def __init__(self, app, gate, count=6):
        super().__init__()
        self.app, self.gate, self.stopping = app, gate, threading.Event()
        self.sums = {f"{app.prefix}counters/{i}": 0 for i in range(count)}
        self.refused = {}  # This has the gateway that has refused each key's present request.
        threads = self.enter_context(concurrent.futures.ThreadPoolExecutor(count))
        for key in self.sums:
            self.callback(threads.submit(self.work, key).result)
        self.callback(self.stopping.set)

    def send(self, key, step, headers):
        def is_accepted():
            gate = self.gate
            with contextlib.suppress(ConnectionError, http.client.HTTPException):
                answer[:] = exchange(gate.http, "POST", "/v1/txn", json.dumps({"ops": [[step, key]]}), {"Content-Type": "application/json", **headers})
                self.refused[key] = answer[0] == 403 and gate
                return answer[0] == 200

        answer = []
        while not is_accepted():
            if self.stopping.wait(0.005):  # A freeze may last for long, but not beyond the test.
                until(is_accepted)
                break
        return json.loads(answer[1])

    def work(self, key):
        while not self.stopping.wait(0.1):
            for _ in range(2):
                self.send(key, "incr", {"Idempotency-Key": f"{key}/{self.sums[key]}"})
            found = int(self.send(key, "get", {})["rows"][0][1])
            self.app.check(found == self.sums[key] + 1, "a write takes effect once", key, self.sums[key], found)
            self.sums[key] = found

    def await_refusals(self):
        until(lambda: all(self.refused.get(key) is self.gate for key in self.sums))

    def await_progress(self):
        before = dict(self.sums)
        until(lambda: all(self.sums[key] > before[key] for key in before))
