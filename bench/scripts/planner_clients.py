#!/usr/bin/env python3
"""What the planner gains for each kind of client (docs/bench/placement.md).

usage: planner_clients.py BIN [kvctl|redis|redis-sets|python|python-txns ...]
environment: PLAN_SECONDS=50 OLD_BIN=<the programs of the previous release>

Each load runs on a new node with eight partitions, and writes the three keys of one of 200 tenants
together. A visit is a command that a partition delivers. The script counts the visits and the
node's CPU time for each operation: on hashed keys, and after the planner has run.
"""
import contextlib
import json
import os
import pathlib
import random
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "client/python"))
import kvclient  # noqa: E402

BIN = sys.argv[1]
PLAN_SECONDS = int(os.environ.get("PLAN_SECONDS", 50))
TENANTS, PARTITIONS, CONNECTIONS = 200, 8, 64

Load = Callable[[], int]  # It runs some operations, and returns their number.


def kvctl(*words: str, folder: str = BIN, lines: str = "") -> str:
    return subprocess.run([f"{folder}/kvctl", *words], input=lines, text=True, check=True,
                          stdout=subprocess.PIPE).stdout


def tenant() -> list[str]:
    number = random.randrange(TENANTS)
    return [f"t{number}/{name}" for name in "abc"]


def key() -> str:
    return random.choice(tenant())


def pairs(keys: list[str]) -> list[str]:
    return [word for each in keys for word in (each, "1")]


def totals() -> tuple[int, float]:
    """Returns the visits and the CPU seconds so far."""
    status = json.loads(kvctl("cluster", "status", "-o", "json"))
    fields = pathlib.Path(f"/proc/{status['processes'][0]['pid']}/stat").read_text().split()
    partitions = (group["members"][0] for group in status["groups"][1:])
    return (sum(each["delivered"] for each in partitions),
            (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK"))


def measure(load: Load, operations: int) -> str:
    visits, seconds = totals()
    done = 0
    while done < operations:
        done += load()
    visits_after, seconds_after = totals()
    return f"{(visits_after - visits) / done:.2f}, {(seconds_after - seconds) / done * 1000:.2f} ms"


def compare(planned_for: Load, loads: dict[str, tuple[Load, int]]) -> None:
    hashed = {name: measure(*load) for name, load in loads.items()}
    kvctl("rebalance", "on", "-q")
    end = time.monotonic() + PLAN_SECONDS
    while time.monotonic() < end:
        planned_for()
        time.sleep(0.01)
    moved = json.loads(kvctl("rebalance", "status", "-o", "json"))["moved"]
    for name, load in loads.items():
        print(f"| {name} | {hashed[name]} | {measure(*load)} | {moved} |", flush=True)


def run_kvctl(_: dict[str, str]) -> None:
    def once(command: Callable[[], list[str]], folder: str = BIN) -> tuple[Load, int]:
        return lambda: len([kvctl(*command(), folder=folder)]), 150

    def piped(request: Callable[[], object]) -> Load:
        return lambda: kvctl("pipe", "--no-ordered", lines="".join(
            json.dumps(request()) + "\n" for _ in range(300))).count("\n")

    def write() -> object:
        return {"op": "txn", "ops": [["put", each, "1"] for each in tenant()]}

    loads = {"a new client writes three keys": once(lambda: ["mput", *pairs(tenant())]),
             "a new client writes one key": once(lambda: ["put", key(), "1"]),
             "a new client reads three keys": once(lambda: ["mget", *tenant()]),
             "a new client pipelines 300 writes of three keys": (piped(write), 3000),
             "a new client pipelines 300 MGETs of five unrelated keys": (
                 piped(lambda: {"op": "mget", "keys": sorted({key() for _ in range(5)})}), 3000)}
    if "OLD_BIN" in os.environ:
        loads["an older new client writes three keys"] = once(
            lambda: ["mput", *pairs(tenant())], os.environ["OLD_BIN"])
    compare(piped(write), loads)


def run_redis(gate: dict[str, str], other: str, *value: str) -> None:
    host, port = gate["redis"].rsplit(":", 1)
    streams = [socket.create_connection((host, int(port))).makefile("rwb")
               for _ in range(CONNECTIONS)]

    def send() -> int:
        for stream in streams:
            words = ["MSET", *pairs(tenant())] if random.random() < 0.15 else [other, key(), *value]
            stream.write(" ".join(words).encode() + b"\r\n")
            stream.flush()
        for stream in streams:
            reply = stream.readline()
            if reply not in (b"+OK\r\n", b"$1\r\n") or (reply[:1] == b"$" and not stream.readline()):
                raise SystemExit(f"the gateway has answered {reply!r}")
        return CONNECTIONS

    compare(send, {f"Redis, 85 % {other}s and 15 % MSETs": (send, 20000)})


def run_python(gate: dict[str, str], put_share: float, name: str) -> None:
    with kvclient.Client(gate["http"], timeout=30) as store:
        def write() -> int:
            for _ in range(10):
                if random.random() < put_share:
                    store.put(key(), "1")
                else:
                    store.mput(dict.fromkeys(tenant(), "1"))
            return 10

        compare(write, {name: (write, 1000)})


@contextlib.contextmanager
def cluster() -> Iterator[dict[str, str]]:
    with tempfile.TemporaryDirectory(prefix="kv-bench-") as folder:
        os.environ["KV_CLUSTER"] = f"{folder}/cluster"
        kvctl("cluster", "start", "--nodes", "1", "--partitions", str(PARTITIONS), "-q")
        try:
            kvctl("mput", *pairs([f"t{i}/{name}" for i in range(TENANTS) for name in "abc"]))
            yield json.loads(kvctl("cluster", "status", "-o", "json"))["gate"]
        finally:
            kvctl("cluster", "destroy", "-q")


RUNS: dict[str, Callable[[dict[str, str]], None]] = {
    "kvctl": run_kvctl,
    "redis": lambda gate: run_redis(gate, "GET"),
    "redis-sets": lambda gate: run_redis(gate, "SET", "1"),
    "python": lambda gate: run_python(gate, 0.5, "Python, half puts and half writes of three keys"),
    "python-txns": lambda gate: run_python(gate, 0, "Python, only writes of three keys"),
}

if __name__ == "__main__":
    for variable in "KV_ENDPOINTS", "KV_IDENTITY", "KV_LOCK_TOKEN", "KVGATE_OPTIONS":
        os.environ.pop(variable, None)
    print("| load | hashed: visits, CPU | planned: visits, CPU | moved keys |\n|---|---|---|---|")
    for run in sys.argv[2:] or RUNS:
        with cluster() as gateway:
            RUNS[run](gateway)
