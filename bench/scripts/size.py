#!/usr/bin/env python3
"""Data beyond memory (docs/bench/size.md). Fills one partition on three nodes with KEYS keys, lets each
node cache a tenth of its file, and prints a table with a column for each KVD. Name the oldest first: it
fills the cluster, and each gets a copy. It needs root, to take pages away from a running process.

usage: [MEASURES=NAME,...] size.py BIN KEYS ROUNDS KVD...
"""
import collections
import contextlib
import ctypes
import json
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

CLIENTS = 64
FILL_BATCH = 1000
CACHED_PART = 10
GET_SECONDS = 4
PUTS = 20000
LOGGED_PUTS = 50000
WIDE_KEYS = 5000
COUNTED_KEYS = 100000
DELETES = 70000
FULL_RATE_PUTS = 1200000
SCRUBBED_PUTS = 50000
SCRUBBED_VALUE_BYTES = 10000
ADD_SECONDS_MAX = 120
IDLE_CPU_SECONDS = 0.05
LONG = "--timeout=1h"
SYS_PROCESS_MADVISE = 440
MADV_PAGEOUT = 21
PAGEOUT_BYTES = 1 << 30


class Result(NamedTuple):
    commands: float
    seconds: float
    longest_ms: float


def proc_number(pid: int, file: str, name: str) -> int:
    return int(re.findall(name + r":\s+(\d+)", pathlib.Path(f"/proc/{pid}/{file}").read_text())[0])


def page_out(pid: int, path: pathlib.Path) -> None:
    """The kernel drops no cached page while a process has it mapped, so that process gives it up first."""
    process = os.pidfd_open(pid)
    for line in pathlib.Path(f"/proc/{pid}/maps").read_text().splitlines():
        if line.endswith(str(path)):
            start, end = (int(address, 16) for address in line.split()[0].split("-"))
            for at in range(start, min(end, start + path.stat().st_size), PAGEOUT_BYTES):
                span = (ctypes.c_size_t * 2)(at, min(PAGEOUT_BYTES, end - at))
                ctypes.CDLL(None).syscall(SYS_PROCESS_MADVISE, process, span, ctypes.c_size_t(1), MADV_PAGEOUT, 0)
    os.close(process)
    with path.open() as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class Cluster:
    def __init__(self, programs: str, directory: pathlib.Path, keys: int, kvd: str) -> None:
        self.programs, self.directory, self.keys, self.kvd = programs, directory, keys, kvd
        self.endpoints = ""

    def kvctl(self, *words: object) -> str:
        return subprocess.run([self.programs + "/kvctl", *map(str, words)], check=True, stdout=subprocess.PIPE, text=True,
                              env=os.environ | {"KV_CLUSTER": str(self.directory)}).stdout

    def start(self, *options: object) -> None:
        self.kvctl("cluster", "start", "-q", "--kvd", self.kvd, LONG, *options)
        self.endpoints = ",".join(re.findall(r"endpoint: (\S+)", (self.directory / "cluster.yaml").read_text()))

    def files(self) -> dict[int, pathlib.Path]:
        """The partition's file of each node, by its process."""
        return {int((node / "pid").read_text().split()[0]): node / "data/state/1/data.mdb" for node in self.directory.glob("node-*")}

    def begin(self, operation: str, commands: int, batch: int = 1, clients: int = 1, keys: int = 0) -> subprocess.Popen[str]:
        words = [self.endpoints, operation, 0, keys or self.keys, batch, clients, commands]
        return subprocess.Popen([self.programs + "/kvsize", *map(str, words)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def load(self, operation: str, commands: int, batch: int = 1, clients: int = 1, keys: int = 0) -> Result:
        return finish(self.begin(operation, commands, batch, clients, keys))

    def cpu_seconds(self) -> float:
        stats = (pathlib.Path(f"/proc/{pid}/stat").read_text().split() for pid in self.files())
        return sum(int(stat[13]) + int(stat[14]) for stat in stats) / os.sysconf("SC_CLK_TCK")

    def settle(self) -> None:
        """Waits for the checkpoints of the last measure, and for the scrub that follows each start."""
        before = -1.0
        while self.cpu_seconds() - before > IDLE_CPU_SECONDS:
            before = self.cpu_seconds()
            time.sleep(1)

    def terms(self) -> int:
        self.settle()  # status fails while a group has no leader
        return sum(max(member.get("term") or 0 for member in group["members"])
                   for group in json.loads(self.kvctl("status", "-o", "json"))["groups"])

    @contextlib.contextmanager
    def cold(self) -> Iterator[None]:
        """A node's cache is emptied at first, and whenever it has read a tenth of its file."""
        ended = threading.Event()
        read: dict[int, int] = {}

        def look() -> None:
            for pid, path in self.files().items():
                with contextlib.suppress(OSError, IndexError):  # it is being restarted
                    now = proc_number(pid, "io", "read_bytes")
                    if pid not in read or now - read[pid] > path.stat().st_size / CACHED_PART:
                        read[pid] = now
                        page_out(pid, path)

        def watch() -> None:
            while not ended.wait(0.02):
                look()

        look()
        thread = threading.Thread(target=watch)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()


def finish(process: subprocess.Popen[str]) -> Result:
    output = process.communicate()[0]
    if process.returncode != 0:
        sys.exit("size.py: the load has failed; see the message above")
    return Result(*map(float, output.split()))


def gets(cluster: Cluster) -> dict[str, float]:
    with cluster.cold():
        process = cluster.begin("get", 0, clients=CLIENTS)
        time.sleep(GET_SECONDS)
        result = finish(process)
    return {"cold gets/s": result.commands / result.seconds}


def wide_commands(cluster: Cluster) -> dict[str, float]:
    found = {}
    terms = cluster.terms()
    for name, operation, batch, keys in [("MGET", "get", WIDE_KEYS, 0), ("MPUT", "put", WIDE_KEYS, 0), ("count", "count", 1, COUNTED_KEYS)]:
        cluster.settle()  # followers may still be executing the last command, whose pages are about to be evicted
        with cluster.cold():
            beside = cluster.begin("get", 0, keys=1)
            cluster.load(operation, 1, batch, keys=keys)
            found[f"longest get beside a cold {name}, ms"] = finish(beside).longest_ms
    return found | {"elections meanwhile": cluster.terms() - terms}


def puts(cluster: Cluster) -> dict[str, float]:
    cluster.kvctl("checkpoint", LONG)
    with cluster.cold():
        began = time.monotonic()
        cluster.load("put", PUTS, clients=CLIENTS)
        cluster.kvctl("checkpoint", LONG)
        return {"cold puts/s, with their checkpoint": PUTS / (time.monotonic() - began)}


def restart(cluster: Cluster) -> dict[str, float]:
    cluster.load("put", LOGGED_PUTS // FILL_BATCH, FILL_BATCH)
    with cluster.cold():
        cluster.kvctl("cluster", "kill", "-q", 1, 2, 3)
        for path in cluster.files().values():
            with path.open() as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        began = time.monotonic()
        cluster.start()
        cluster.load("put", 1)
        return {"cold restart, s": time.monotonic() - began}


def full_rate(cluster: Cluster) -> dict[str, float]:
    cluster.load("count", 1)  # it fills the leader's cache
    result = cluster.load("put", FULL_RATE_PUTS, clients=16 * CLIENTS)
    return {"puts/s at full rate": result.commands / result.seconds, "longest of them, ms": result.longest_ms}


def queue(cluster: Cluster) -> dict[str, float]:
    before = cluster.load("first", 1000).seconds
    cluster.load("fill", DELETES // FILL_BATCH, FILL_BATCH)
    cluster.kvctl("checkpoint", LONG)
    cluster.load("delete", DELETES // FILL_BATCH, FILL_BATCH)
    return {"first key after deletes, relative to before": cluster.load("first", 1000).seconds / before}


def scrub(cluster: Cluster) -> dict[str, float]:
    cluster.kvctl("checkpoint", LONG)
    cluster.kvctl("cluster", "stop")
    os.environ["KVD_OPTIONS"] = "--write-buffer-mib 64 --scrub-seconds 1"
    cluster.start()
    del os.environ["KVD_OPTIONS"]
    peak = 0
    with cluster.cold():
        words = ["run", "-w", "put", "--no-load", "--closed", "--clients", 16, "--timeout", "600s", "--cluster", cluster.directory,
                 "--value-bytes", SCRUBBED_VALUE_BYTES, "--operations", SCRUBBED_PUTS]
        process = subprocess.Popen([cluster.programs + "/kvbench", *map(str, words)], stdout=subprocess.DEVNULL)
        while process.poll() is None:
            peak = max(peak, *(proc_number(pid, "status", "RssAnon") for pid in cluster.files()))
            time.sleep(0.05)
    if process.returncode != 0:
        sys.exit("size.py: kvbench has failed; see the message above")
    cluster.kvctl("cluster", "stop")
    cluster.start()
    return {"memory during a scrub, MiB": peak / 1024}


def add(cluster: Cluster) -> dict[str, float]:
    def has_moved() -> bool:
        return any(row["buckets"] for row in json.loads(cluster.kvctl("partition", "list", "-o", "json", LONG))["result"][1:])

    before, began = cluster.cpu_seconds(), time.monotonic()
    process = subprocess.Popen([cluster.programs + "/kvctl", "partition", "add", "-q", "-y", LONG, "--cluster", cluster.directory])
    while not has_moved() and time.monotonic() < began + ADD_SECONDS_MAX:
        time.sleep(0.2)
    found = {"CPU seconds until a new partition has a bucket": cluster.cpu_seconds() - before, "it has one by then": float(has_moved())}
    process.kill()
    process.wait()
    return found


MEASURES: list[Callable[[Cluster], dict[str, float]]] = [gets, wide_commands, puts, restart, full_rate, queue, scrub, add]


def measure(work: pathlib.Path, programs: str, keys: int, rounds: int, servers: list[str]) -> None:
    filled = Cluster(programs, work / "filled", keys, servers[0])
    figures: dict[str, dict[str, list[float]]] = collections.defaultdict(lambda: collections.defaultdict(list))
    try:
        filled.start("--partitions", 1)
        filled.load("fill", keys // FILL_BATCH, FILL_BATCH, clients=8)
        filled.kvctl("checkpoint", LONG)
        print(f"{keys} keys take {next(iter(filled.files().values())).stat().st_size >> 20} MiB on each node.\n")
    finally:
        filled.kvctl("cluster", "stop")
    for kvd in servers * rounds:
        cluster = Cluster(programs, work / "copy", keys, kvd)
        shutil.copytree(filled.directory, cluster.directory)
        os.sync()
        try:
            cluster.start()
            for step in (step for step in MEASURES if step.__name__ in os.environ.get("MEASURES", step.__name__).split(",")):
                cluster.settle()
                for name, figure in step(cluster).items():
                    print(f"-- {kvd}: {name}: {figure:.4g}", file=sys.stderr)
                    figures[name][kvd].append(figure)
        finally:
            cluster.kvctl("cluster", "destroy")
    print("| measure |", " | ".join(servers), "|")
    for name, columns in figures.items():
        print(f"| {name} |", *(f"{statistics.median(of):.5g} ({min(of):.5g}..{max(of):.5g}) |" for of in columns.values()))


if __name__ == "__main__":
    for variable in "KV_ENDPOINTS", "KV_IDENTITY", "KV_LOCK_TOKEN", "KVGATE_OPTIONS":
        os.environ.pop(variable, None)
    if len(sys.argv) < 5 or os.geteuid() != 0:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory(dir=os.environ.get("TMPDIR", "/var/tmp")) as scratch:
        measure(pathlib.Path(scratch), sys.argv[1], int(sys.argv[2]), int(sys.argv[3]), sys.argv[4:])
