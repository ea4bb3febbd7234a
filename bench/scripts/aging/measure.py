#!/usr/bin/env python3
"""What clients that have gone leave behind, and what idle nodes sync (docs/bench/aging.md).

usage: [CASES="age idle limit"] measure.py BIN|etcd...

Each case gets a new cluster of three nodes. `make everything` builds the client that this needs.
"""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from typing import Any

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).parents[1]))
from failover import Etcd, Kv, request  # noqa: E402

PROCESSES = 4
REST_S = 25  # Records stay for 15 s, and a node returns free memory 15 s after a checkpoint.
SETTLE_S = 40  # A new cluster spreads its leaders first.
SAMPLE_S = 16
AGES = [(0, 0, "close"), (66000, 1, "close"), (1400, 1000, "close"), (1000, 1000, "die")]
LOAD = ["--workload=put", "--records=20000", "--value-bytes=1000", "--clients=64", "--seconds=45"]
LIMITS = [(2, 256), (16, 256), (63, 512)]


def memory_mib(pids: list[int], field: str = "VmRSS") -> int:
    texts = [pathlib.Path(f"/proc/{pid}/status").read_text() for pid in pids]
    return max(int(re.findall(field + r":\s*(\d+)", text)[0]) for text in texts) // 1024


def syncs_per_second(urls: list[str], metric: str) -> str:
    def total() -> float:
        pages = [urllib.request.urlopen(url).read().decode() for url in urls]
        return sum(float(re.findall(f"^{metric}\\S* (\\S+)", page, re.M)[0]) for page in pages)
    time.sleep(SETTLE_S)
    before = total()
    time.sleep(SAMPLE_S)
    return f"{(total() - before) / SAMPLE_S:.1f} syncs a second"


def in_parallel(count: int, function: Callable[[int], Any]) -> None:
    with concurrent.futures.ThreadPoolExecutor(PROCESSES) as pool:
        list(pool.map(function, range(count)))


class Store(Kv):
    def __init__(self, programs: str, stack: contextlib.ExitStack, partitions: int) -> None:
        os.environ["START"] = f"--partitions {partitions} --timeout 60s"
        super().__init__(programs, stack)
        self.programs = programs
        nodes = json.loads(self.kvctl("status", "-o", "json"))["nodes"]
        self.endpoints = [node["endpoint"] for node in nodes]
        self.monitors = [node["monitor"] + "/metrics" for node in nodes]
        self.pids = [int((self.directory / f"node-{node}/pid").read_text().split()[0]) for node in (1, 2, 3)]

    def age(self, clients: int, writes: int, end: str) -> str:
        def run(count: int, each: int, how: str) -> None:
            subprocess.run([self.programs + "/story_passing_clients", ",".join(self.endpoints), str(count),
                            str(each), how], check=True)
        run(1, 1000, "close")
        in_parallel(PROCESSES, lambda _: run(clients // PROCESSES, writes, end))
        time.sleep(REST_S)
        self.kvctl("checkpoint")
        time.sleep(REST_S)
        memory = f"{memory_mib(self.pids)} MiB (at most {memory_mib(self.pids, 'VmHWM')})"
        self.kvctl("backup", self.directory / "backup")
        return f"{memory}, backup {(self.directory / 'backup').stat().st_size / 1000:.0f} kB"

    def idle(self, what: str) -> str:
        if what == "lease":
            request(self.http, "POST", "/v1/leases", {"ttl": 3600})
        for key in range(100 if what == "ttl" else 0):
            self.kvctl("put", key, "value", "--ttl", "24h")
        return syncs_per_second(self.monitors, "kv_log_sync_seconds_count")

    def load(self) -> str:
        subprocess.run([self.programs + "/kvbench", "run", "--endpoints", ",".join(self.endpoints), *LOAD],
                       check=True, stdout=subprocess.DEVNULL)
        return f"at most {memory_mib(self.pids, 'VmHWM')} MiB"


class Peer(Etcd):
    def post(self, path: str, body: object) -> Any:
        return request(self.clients[self.leader], "POST", "/v3/" + path, body)

    def age(self, clients: int) -> str:
        self.choose_leader()
        in_parallel(1000 + clients, lambda i: self.post("kv/put", {"key": f"pass{i % 1000:04}", "value": "MQ=="}))
        revision = self.post("kv/put", {"key": "aw=="})["header"]["revision"]
        self.post("kv/compaction", {"revision": revision, "physical": True})
        self.post("maintenance/defragment", {})
        time.sleep(REST_S)
        size = int(self.post("maintenance/status", {})["dbSize"])
        return f"{memory_mib([process.pid for process in self.processes])} MiB, backup {size / 1000:.0f} kB"

    def idle(self, what: str) -> str:
        self.choose_leader()
        if what != "nothing":
            lease = self.post("lease/grant", {"TTL": 3600 if what == "lease" else 86400})["ID"]
        for key in range(100 if what == "ttl" else 0):
            self.post("kv/put", {"key": f"{key:04}", "lease": lease})
        return syncs_per_second([f"http://{client}/metrics" for client in self.clients],
                                "etcd_disk_wal_fsync_duration_seconds_count")


def main() -> None:
    cases = os.environ.get("CASES", "age idle limit").split()
    for name in sys.argv[1:]:
        def report(case: str, measure: Callable[[contextlib.ExitStack], str]) -> None:
            with contextlib.ExitStack() as stack:
                print(f"{name}: {case}: {measure(stack)}", flush=True)
        for clients, writes, end in AGES if "age" in cases else []:
            case = f"{clients} clients with {writes} writes each, {end}"
            if name != "etcd":
                report(case, lambda stack: Store(name, stack, 2).age(clients, writes, end))
            elif writes <= 1:
                report(case, lambda stack: Peer(stack).age(clients))
        for what, partitions in [("nothing", 2), ("lease", 2), ("ttl", 2), ("ttl", 16)] if "idle" in cases else []:
            if name != "etcd":
                report(f"idle, {what}, {partitions} partitions", lambda stack: Store(name, stack, partitions).idle(what))
            elif partitions == 2:
                report(f"idle, {what}", lambda stack: Peer(stack).idle(what))
        for partitions, limit in LIMITS if "limit" in cases and name != "etcd" else []:
            os.environ["KV_MEMORY_MIB"] = str(limit)
            report(f"puts, {partitions} partitions, {limit} MiB", lambda stack: Store(name, stack, partitions).load())
            del os.environ["KV_MEMORY_MIB"]


if __name__ == "__main__":
    main()
