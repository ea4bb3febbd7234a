#!/usr/bin/env python3
"""CPU time of gateway and nodes for a write and a read through the Redis and HTTP listeners, without
and with TLS and a login. Several builds are measured in interleaved rounds. It needs wrk, and measures
etcd too if that is installed. The last row is the memory of an HTTP watch.

usage: listeners.py ROUNDS BIN...
"""
import base64
import collections
import contextlib
import os
import pathlib
import re
import resource
import shutil
import socket
import ssl
import statistics
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Callable

KEYS = 10000
VALUE = "x" * 100
REDIS_COMMANDS = 30000
ETCD_REQUESTS = 5000
HTTP_SECONDS = 2
WATCHES = 200

# wrk does not tell which connection asks. So the slots take turns, and so do the keys: two writes in
# flight then hardly ever meet at one receipt.
SCRIPT = """
local method, body, receipt, keys, slots, run, first = "%s", %s, "%s", %d, %d, "%s", %d
local sent = 0
request = function()
    sent = sent + 1
    local path, headers = ("/v1/keys/k:%%012d"):format(sent %% keys), wrk.headers
    if receipt == "slot" then
        path = path .. ("?once=%%s%%08x.%%d"):format(run, sent %% slots, first + sent)
    elseif receipt == "header" then
        headers["Idempotency-Key"] = ("%%s%%d"):format(run, first + sent)
    end
    return wrk.format(method, path, headers, body)
end
"""
# The share of requests that may be refused because a later one of their slot has overtaken them.
OVERTAKEN_MAX = 0.001


def run(*words: object) -> str:
    return subprocess.run([str(word) for word in words], check=True, capture_output=True, text=True).stdout


def cpu_s(pid: int) -> float:
    return time.clock_gettime((~pid << 3) | 2)  # clock_getcpuclockid; it includes threads that have ended


class Store:
    """Three nodes, and a gateway."""

    def __init__(self, stack: contextlib.ExitStack, programs: str, tls: bool) -> None:
        self.work = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        cluster, certificate, key = self.work / "cluster", self.work / "tls.crt", self.work / "tls.key"
        stack.callback(run, programs + "/kvctl", "cluster", "destroy", "--dir", cluster)
        run(programs + "/kvctl", "cluster", "start", "--dir", cluster, "--partitions", 2, *["--secure"] * tls)
        self.pids = [int(pid) for pid in run("pgrep", "-f", f"kvd .*{cluster}").split()]
        words = [programs + "/kvgate", f"--cluster={cluster}", "--redis=127.0.0.1:0", "--http=127.0.0.1:0"]
        self.redis_login, self.http_login = [], []
        self.slots = uuid.uuid4().hex[:24]
        self.tls = None
        if tls:
            run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
                "-keyout", key, "-out", certificate, "-subj", "/CN=localhost")
            words += [f"--tls-cert={certificate}", f"--tls-key={key}"]
            self.tls = ssl.create_default_context(cafile=certificate)
            password = (cluster / "gate/password").read_text().strip()
            self.redis_login = ["--tls", "--cacert", str(certificate), "--user", "gate", "-a", password]
            self.http_login = ["-H", "Authorization: Basic " + base64.b64encode(b"gate:" + password.encode()).decode()]
        gate = stack.enter_context(subprocess.Popen(words, stdout=subprocess.PIPE, text=True))
        stack.callback(gate.terminate)
        assert gate.stdout is not None
        ports = {line.split()[0]: int(line.rsplit(":", 1)[1]) for line in (gate.stdout.readline(), gate.stdout.readline())}
        self.pids.append(gate.pid)
        self.redis_port = ports.pop("redis")
        self.url = f"http{'s' * tls}://127.0.0.1:{ports.popitem()[1]}"
        self.redis("set", VALUE, depth=16, count=20 * KEYS)  # so that every key exists

    def redis(self, command: str, *more: str, depth: int = 1, count: int = REDIS_COMMANDS) -> int:
        run("redis-benchmark", "-p", self.redis_port, *self.redis_login, "-n", count, "-c", 50, "-P", depth, "-r", KEYS,
            command, "k:__rand_int__", *more)
        return count

    def http(self, method: str, connections: int, receipt: str = "") -> int:
        script = self.work / "load.lua"
        body = f'"{VALUE}"' if method == "PUT" else "nil"
        script.write_text(SCRIPT % (method, body, receipt, KEYS, connections, self.slots, time.monotonic_ns() // 1000))
        output = run("wrk", "-t1", f"-c{connections}", f"-d{HTTP_SECONDS}s", "--timeout=10s", "-s", script, *self.http_login, self.url)
        answered = re.search(r"(\d+) requests in", output)
        refused = re.search(r"Non-2xx.*: (\d+)", output)
        assert answered is not None, output
        if refused is not None and receipt == "slot" and refused[1] == answered[1]:
            return 0  # This build has no slots.
        assert refused is None or (receipt == "slot" and int(refused[1]) <= OVERTAKEN_MAX * int(answered[1])), output
        return int(answered[1])

    def watch_kb(self) -> float:
        def resident_kb() -> float:
            return int(pathlib.Path(f"/proc/{self.pids[-1]}/statm").read_text().split()[1]) * os.sysconf("SC_PAGESIZE") / 1000

        head = "\r\n".join(["GET /v1/watch?prefix=w HTTP/1.1", "Host: localhost", *self.http_login[1:], "", ""])
        with contextlib.ExitStack() as stack:
            for number in range(2 * WATCHES):
                if number == WATCHES:  # the first ones reuse freed memory
                    before_kb = resident_kb()
                watch = stack.enter_context(socket.create_connection(("127.0.0.1", int(self.url.rsplit(":", 1)[1])), timeout=60))
                if self.tls is not None:
                    watch = stack.enter_context(self.tls.wrap_socket(watch, server_hostname="localhost"))
                watch.sendall(head.encode())
                assert b" 200 " in watch.recv(4096)
            after_kb = resident_kb()
        return (after_kb - before_kb) / WATCHES

    def cost_us(self, load: Callable[["Store"], int]) -> float:
        before_s = sum(map(cpu_s, self.pids))
        count = load(self)
        return (sum(map(cpu_s, self.pids)) - before_s) * 1e6 / count if count > 0 else float("nan")


class Etcd:
    """Three members without TLS, which kvbench reaches by gRPC."""

    def __init__(self, stack: contextlib.ExitStack, programs: str) -> None:
        work = stack.enter_context(tempfile.TemporaryDirectory())
        with contextlib.ExitStack() as sockets:
            ports = [sockets.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(6)]
        urls = [f"http://127.0.0.1:{port}" for port in ports]
        self.pids = []
        for i in range(3):
            member = stack.enter_context(subprocess.Popen(
                ["etcd", f"--name={i}", f"--data-dir={work}/{i}", "--initial-cluster=" + ",".join(f"{j}={urls[j]}" for j in range(3)),
                 f"--listen-peer-urls={urls[i]}", f"--initial-advertise-peer-urls={urls[i]}",
                 f"--listen-client-urls={urls[3 + i]}", f"--advertise-client-urls={urls[3 + i]}"], stderr=subprocess.DEVNULL))
            stack.callback(member.kill)
            self.pids.append(member.pid)
        self.bench = [programs + "/kvbench", "run", "--driver=etcd", "--endpoints=" + ",".join(f"127.0.0.1:{port}" for port in ports[3:]),
                      f"-n{KEYS}", "--clients=50"]
        end = time.monotonic() + 60
        while (load := subprocess.run([*self.bench, "-wput", "--load-only"], capture_output=True, check=False)).returncode != 0:
            assert time.monotonic() < end, load.stderr
            time.sleep(0.5)

    def cost_us(self, workload: str) -> float:
        before_s = sum(map(cpu_s, self.pids))
        run(*self.bench, "-w", workload, "--no-load", "--operations", ETCD_REQUESTS)
        return (sum(map(cpu_s, self.pids)) - before_s) * 1e6 / ETCD_REQUESTS


LOADS: dict[str, Callable[[Store], int]] = {
    "Redis SET": lambda store: store.redis("set", VALUE),
    "HTTP PUT": lambda store: store.http("PUT", 50),
    "package put": lambda store: store.http("PUT", 50, "slot"),
    "PUT with Idempotency-Key": lambda store: store.http("PUT", 50, "header"),
    "HTTP PUT on 256 connections": lambda store: store.http("PUT", 256) if store.tls is None else 0,  # handshakes would fill the run
    "Redis GET": lambda store: store.redis("get"),
    "HTTP GET": lambda store: store.http("GET", 50),
}
RATIOS = [("package put", "Redis SET"), ("package put", "PUT with Idempotency-Key"), ("package put", "etcd put"), ("HTTP GET", "etcd get"),
          ("HTTP PUT", "Redis SET"), ("HTTP GET", "Redis GET"), ("HTTP PUT on 256 connections", "HTTP PUT")]


def main(rounds: str, *builds: str) -> None:
    for variable in "KV_ENDPOINTS", "KV_IDENTITY", "KV_LOCK_TOKEN", "KVGATE_OPTIONS":
        os.environ.pop(variable, None)
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    figures: dict[str, list[list[float]]] = collections.defaultdict(list)
    with contextlib.ExitStack() as stack:
        stores = {f"{programs}{', TLS' * tls}": Store(stack, programs, tls) for programs in builds for tls in (False, True)}
        etcd = Etcd(stack, builds[0]) if shutil.which("etcd") else None
        for _ in range(int(rounds)):
            costs = [{name: store.cost_us(load) for name, load in LOADS.items()} for store in stores.values()]
            for workload in "put", "get":
                etcd_us = etcd.cost_us(workload) if etcd else float("nan")
                for cost, store in zip(costs, stores.values()):
                    cost["etcd " + workload] = etcd_us if store.tls is None else float("nan")
            for name in costs[0]:
                figures[name + ", µs"].append([cost[name] for cost in costs])
            for one, other in RATIOS:
                figures[f"{one}, relative to {other}"].append([cost[one] / cost[other] for cost in costs])
        figures["a watch, kB"].append([store.watch_kb() for store in stores.values()])
    print("| measure |", " | ".join(stores), "|")
    for name, rows in figures.items():
        print(f"| {name} |", " | ".join(f"{statistics.median(column):.3g} ({min(column):.3g}..{max(column):.3g})" for column in zip(*rows)), "|")


if __name__ == "__main__":
    main(*sys.argv[1:] or ["5", "build/bin"])
