#!/usr/bin/env -S python3 -B
"""How long writes pause when the leader fails, beside etcd (docs/bench/README.md).

One node leads all groups when it is killed or frozen.
"""
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Callable
from typing import Any, cast

import harness
from harness import PATIENCE_S, insist

WRITE_INTERVAL_S = 0.005
WRITES_AROUND_FAULT = 20
# etcd loses the proposals that it forwards to a dead leader. libkv resends after the same time.
ETCD_RESEND_S = 0.2
SIGNALS = {"kill": signal.SIGKILL, "pause": signal.SIGSTOP}

Write = Callable[[], object]


def request(address: str, method: str, path: str, body: object, timeout: float = PATIENCE_S) -> Any:
    with contextlib.closing(http.client.HTTPConnection(address, timeout=timeout)) as connection:
        text = None if body is None else json.dumps(body)
        connection.request(method, path, text, {"Content-Type": "application/json"})
        answer = connection.getresponse()
        if answer.status >= 300:
            raise OSError(f"{method} {path} failed: {answer.read()!r}")
        return json.loads(answer.read() or "null")


class Kv:
    def __init__(self, cluster: harness.Cluster) -> None:
        self.cluster = cluster
        self.leader = 0
        self.http = cluster.gate["http"].split("//")[-1]
        host, port = cluster.gate["redis"].split(":")
        self.redis = cluster.enter_context(socket.create_connection((host, int(port))))
        self.writes = {
            "libkv, put": self.pipe({"op": "put", "key": "put", "value": "1"}),
            "libkv, spanning": self.pipe({"op": "mput", "pairs": dict.fromkeys("abcdefgh", "1")}),
            "Redis": self.set, "HTTP, put": self.put, "HTTP, lock": self.lock}

    def pipe(self, operation: object) -> Write:
        process = self.cluster.start(self.cluster.bin / "kvctl", "pipe", f"--timeout={PATIENCE_S}s",
                                     env=self.cluster.environment, stdin=subprocess.PIPE,
                                     stdout=subprocess.PIPE)

        def write() -> None:
            assert process.stdout is not None
            print(json.dumps(operation), file=process.stdin, flush=True)
            answer = json.loads(process.stdout.readline())
            assert answer["status"] == "ok", answer
        return write

    def set(self) -> None:
        self.redis.sendall(b"SET set 1\r\n")
        if (answer := self.redis.recv(4096)) != b"+OK\r\n":
            raise OSError(f"SET failed: {answer!r}")

    def put(self) -> None:
        request(self.http, "PUT", "/v1/keys/http", 1)

    def lock(self) -> None:
        grant = request(self.http, "POST", "/v1/locks", {"key": f"lock{time.monotonic_ns()}"})
        request(self.http, "DELETE", f"/v1/locks/{grant['lock_token']}", None)

    def choose_leader(self) -> int:
        """Return the id of the leader's process."""
        status = insist(lambda: self.cluster.kvctl("status"))
        self.leader = self.leader % len(status["nodes"]) + 1
        for group in range(len(status["groups"])):
            insist(lambda: self.cluster.kvctl("leader", "transfer", group, "--to", self.leader))
        return self.cluster.pid(f"node-{self.leader}")

    def restart(self) -> None:
        self.cluster.kvctl("cluster", "restart", self.leader)


class Etcd:
    def __init__(self, members: harness.Servers) -> None:
        self.members, self.clients, self.processes = members, members.addresses, members.processes
        self.leader = 0
        self.writes: dict[str, Write] = {"put at a follower": self.put}

    def put(self) -> None:
        request(self.clients[self.leader - 1], "POST", "/v3/kv/put", {"key": "aw=="}, ETCD_RESEND_S)

    def choose_leader(self) -> int:
        for client in self.clients:
            insist(lambda: request(client, "POST", "/v3/kv/put", {"key": "aw=="}))
        views = [request(client, "POST", "/v3/maintenance/status", {}) for client in self.clients]
        self.leader = [view["header"]["member_id"] for view in views].index(views[0]["leader"])
        return self.processes[self.leader].pid

    def restart(self) -> None:
        killed = self.processes[self.leader]
        killed.wait()
        self.processes[self.leader] = self.members.start(*cast(list[str], killed.args))


def longest_write_s(write: Write, warm: threading.Semaphore, failed: threading.Event) -> float:
    times: list[float] = []
    after = 0
    while after < WRITES_AROUND_FAULT:
        after += failed.is_set()
        began = time.monotonic()
        insist(write, WRITE_INTERVAL_S)
        times.append(time.monotonic() - began)
        if len(times) == WRITES_AROUND_FAULT:
            warm.release()
        time.sleep(WRITE_INTERVAL_S)
    return max(times[WRITES_AROUND_FAULT:])


def measure(system: Kv | Etcd, fault: str) -> dict[str, float]:
    pid = system.choose_leader()
    warm, failed = threading.Semaphore(0), threading.Event()
    with concurrent.futures.ThreadPoolExecutor(len(system.writes)) as pool:
        writers = {name: pool.submit(longest_write_s, write, warm, failed)
                   for name, write in system.writes.items()}
        try:
            for _ in writers:
                warm.acquire(timeout=PATIENCE_S)
            os.kill(pid, SIGNALS[fault])
        finally:
            failed.set()
    if fault == "pause":
        os.kill(pid, signal.SIGCONT)
    else:
        system.restart()
    return {name: writer.result() for name, writer in writers.items()}


def main() -> None:
    options = harness.parser(__doc__, rounds=5).parse_args()
    with harness.cluster(options.bin, "--partitions", 2) as cluster, harness.etcd() as members:
        systems: dict[str, Kv | Etcd] = {"kv": Kv(cluster), "etcd": Etcd(members)}
        pauses = harness.interleaved(options.rounds, itertools.product(systems, SIGNALS),
                                     lambda case: measure(systems[case[0]], case[1]))
    harness.table(["system", "client", "killed: pause, s", "frozen: pause, s"],
                  ([name, client, *([one[client] for one in pauses[name, how]] for how in SIGNALS)]
                   for name, system in systems.items() for client in system.writes))


if __name__ == "__main__":
    harness.main(main)
