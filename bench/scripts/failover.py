#!/usr/bin/env python3
"""How long writes pause when the leader fails, beside etcd (docs/bench/network.md).

usage: [FAULTS="kill pause restart"] [START=OPTIONS] failover.py ROUNDS BIN|etcd...

Each BIN gets a cluster, which `kvctl cluster start` creates with the options in START. One node
leads all groups when it fails. "restart" starts the killed process again at once.
"""
import collections
import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from typing import Any

PATIENCE_S = 60
WRITE_INTERVAL_S = 0.005
WRITES_AROUND_FAULT = 20
# etcd loses the proposals that it forwards to a dead leader. libkv resends after the same time.
ETCD_RESEND_S = 0.2
SIGNALS = {"kill": signal.SIGKILL, "restart": signal.SIGKILL, "pause": signal.SIGSTOP}

Write = Callable[[], object]


def insist(action: Callable[[], Any]) -> Any:
    end = time.monotonic() + PATIENCE_S
    while True:
        try:
            return action()
        except (OSError, subprocess.CalledProcessError):
            if time.monotonic() > end:
                raise
            time.sleep(WRITE_INTERVAL_S)


def request(address: str, method: str, path: str, body: object, timeout: float = PATIENCE_S) -> Any:
    with contextlib.closing(http.client.HTTPConnection(address, timeout=timeout)) as connection:
        text = None if body is None else json.dumps(body)
        connection.request(method, path, text, {"Content-Type": "application/json"})
        answer = connection.getresponse()
        if answer.status >= 300:
            raise OSError(f"{method} {path} failed: {answer.read()!r}")
        return json.loads(answer.read() or "null")


class Kv:
    def __init__(self, programs: str, stack: contextlib.ExitStack) -> None:
        self.program, self.stack = programs + "/kvctl", stack
        self.directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()), "cluster")
        self.environment = os.environ | {"KV_CLUSTER": str(self.directory)}
        stack.callback(self.kvctl, "cluster", "destroy")
        options = os.environ.get("START", "").split()
        gate = json.loads(self.kvctl("cluster", "start", "-o", "json", *options))["gate"]
        self.leader = 0
        self.writes = {
            "libkv, put": self.pipe({"op": "put", "key": "put", "value": "1"}),
            "libkv, spanning": self.pipe({"op": "mput", "pairs": dict.fromkeys("abcdefgh", "1")})}
        if "--secure" not in options:
            self.http = gate["http"].split("//")[-1]
            host, port = gate["redis"].split("//")[-1].split(":")
            self.redis = stack.enter_context(socket.create_connection((host, int(port))))
            self.writes |= {"Redis": self.set, "HTTP, put": self.put, "HTTP, lock": self.lock}

    def kvctl(self, *words: object) -> str:
        return subprocess.run([self.program, *map(str, words)], env=self.environment, check=True,
                              capture_output=True, text=True).stdout

    def pipe(self, operation: object) -> Write:
        process = self.stack.enter_context(subprocess.Popen(
            [self.program, "pipe", f"--timeout={PATIENCE_S}s"], env=self.environment, text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE))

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
        status = json.loads(insist(lambda: self.kvctl("status", "-o", "json")))
        self.leader = self.leader % len(status["nodes"]) + 1
        for group in range(len(status["groups"])):
            insist(lambda: self.kvctl("leader", "transfer", group, "--to", self.leader))
        return int((self.directory / f"node-{self.leader}/pid").read_text().split()[0])

    def restart(self) -> None:
        self.kvctl("cluster", "restart", self.leader)


class Etcd:
    def __init__(self, stack: contextlib.ExitStack, route: Callable[[str], str] = str) -> None:
        """`route` returns the address through which the others reach a member."""
        self.stack = stack
        self.directory = stack.enter_context(tempfile.TemporaryDirectory())
        with contextlib.ExitStack() as held:
            sockets = [held.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(6)]
            addresses = [f"127.0.0.1:{one.getsockname()[1]}" for one in sockets]
            self.routes = [route(peer) for peer in addresses[3:]]
        self.clients, self.peers = addresses[:3], addresses[3:]
        self.processes = [self.start(node) for node in range(3)]
        self.leader = 0
        self.writes: dict[str, Write] = {"put at a follower": self.put}

    def start(self, node: int) -> subprocess.Popen[bytes]:
        members = ",".join(f"{name}=http://{peer}" for name, peer in enumerate(self.routes))
        peer, client = "http://" + self.peers[node], "http://" + self.clients[node]
        process = self.stack.enter_context(subprocess.Popen(
            ["etcd", f"--name={node}", f"--data-dir={self.directory}/{node}",
             f"--initial-cluster={members}", f"--listen-peer-urls={peer}",
             f"--initial-advertise-peer-urls=http://{self.routes[node]}", f"--listen-client-urls={client}",
             f"--advertise-client-urls={client}"], stderr=subprocess.DEVNULL))
        self.stack.callback(process.kill)
        return process

    def put(self) -> None:
        request(self.clients[self.leader - 1], "POST", "/v3/kv/put", {"key": "aw=="}, ETCD_RESEND_S)

    def choose_leader(self) -> int:
        for client in self.clients:
            insist(lambda: request(client, "POST", "/v3/kv/put", {"key": "aw=="}))
        views = [request(client, "POST", "/v3/maintenance/status", {}) for client in self.clients]
        self.leader = [view["header"]["member_id"] for view in views].index(views[0]["leader"])
        return self.processes[self.leader].pid

    def restart(self) -> None:
        self.processes[self.leader].wait()
        self.processes[self.leader] = self.start(self.leader)


def longest_write_s(write: Write, warm: threading.Semaphore, failed: threading.Event) -> float:
    times: list[float] = []
    after = 0
    while after < WRITES_AROUND_FAULT:
        after += failed.is_set()
        began = time.monotonic()
        insist(write)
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
        if fault == "restart":
            system.restart()
    if fault == "pause":
        os.kill(pid, signal.SIGCONT)
    elif fault == "kill":
        system.restart()
    return {name: writer.result() for name, writer in writers.items()}


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    for name in ("KV_ENDPOINTS", "KV_IDENTITY", "KV_LOCK_TOKEN", "KVGATE_OPTIONS"):
        os.environ.pop(name, None)
    pauses = collections.defaultdict(list)
    with contextlib.ExitStack() as stack:
        systems: dict[str, Kv | Etcd] = {
            name: Etcd(stack) if name == "etcd" else Kv(name, stack) for name in sys.argv[2:]}
        for fault in os.environ.get("FAULTS", "kill pause").split() * int(sys.argv[1]):
            for name, system in systems.items():
                for client, seconds in measure(system, fault).items():
                    pauses[fault, name, client].append(seconds)
    print("| fault | system | client | pause, s |\n|---|---|---|---|")
    for row, values in pauses.items():
        figure = f"{statistics.median(values):.2f} ({min(values):.2f}..{max(values):.2f})"
        print("|", " | ".join(row), "|", figure, "|")


if __name__ == "__main__":
    main()
