#!/usr/bin/env -S python3 -B
"""What the I/O threads gain (docs/bench/threads.md), on three nodes with one partition.

A case is INTERFACE-WORKLOAD-CONNECTIONS. The interface is redis, kv for libkv, or tls for libkv
with mutual TLS. The other cluster has no threads, and runs the build of --other if that is given.

Each event loop and each I/O thread gets an imitated core, which is --slowdown times slower than a
real one. Both clusters then run at the same time, so that a change in the machine's speed affects
them alike. With --real they run one after the other, on the real cores.
"""
import argparse
import contextlib
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from typing import Any

import harness
from harness import Cluster, ratios
from slow_cores import Control

WARMUP_S = 1  # The threads begin to work within two windows of 0.1 s.
LOOKS = 10  # at the threads' CPU time, in each run


def thread_seconds(kv: Cluster) -> dict[Path, float]:
    seconds = {}
    for pid in *kv.pids(), kv.pid("gate"):
        for task in Path(f"/proc/{pid}/task").iterdir():
            with contextlib.suppress(OSError):  # It has just ended.
                seconds[task] = int((task / "schedstat").read_text().split()[0]) / 1e9
    return seconds


def kvbench(kv: Cluster, case: str, *words: object) -> Any:
    interface, workload, count = case.split("-")
    driver = ["-d", "redis", "--endpoints", kv.gate["redis"]] if interface == "redis" else []
    return kv.kvbench("run", "-w", workload, "-n", 2000, *driver, "--clients", count,
                      "--connections", count, *words, KV_SLOW_NODE="0")


def sample(kv: Cluster, case: str, seconds: int, slowdown: int) -> tuple[float, float, float]:
    """Return the rate, and the microseconds of the busiest thread and of all for an operation."""
    looks = []  # Only the last ones count, because connecting takes CPU time too.
    with ThreadPoolExecutor() as pool:
        done = pool.submit(kvbench, kv, case, "--no-load", "--warmup", WARMUP_S, "--seconds", seconds)
        while not wait([done], timeout=slowdown * seconds / LOOKS).done:
            looks.append((time.monotonic() / slowdown, thread_seconds(kv)))
    rate = done.result()["run"]["throughput"]
    (began, before), (ended, after) = looks[-LOOKS], looks[-2]
    used = [1e6 * (after[task] - before.get(task, 0)) / (ended - began) / rate for task in after]
    return rate, max(used), sum(used)


@contextlib.contextmanager
def clusters(options: argparse.Namespace, case: str) -> Iterator[list[Cluster]]:
    with harness.Servers() as files:
        control = Control(options.bin, files.directory)
        slow = {} if options.real else {**control.environment, "KV_SLOW_NODE": "1"}
        start = "--partitions", 1, *["--secure"] * case.startswith("tls")
        with (harness.cluster(options.bin, *start, **slow, KV_IO_THREADS=options.threads) as own,
              harness.cluster(options.other or options.bin, *start, **slow,
                              KV_IO_THREADS="0") as other):
            for kv in own, other:
                kvbench(kv, case, "--load-only")
            control.slow_down(options.slowdown, options.slowdown)
            yield [own, other]


def row(options: argparse.Namespace, case: str) -> list[object]:
    with clusters(options, case) as both, ThreadPoolExecutor() as pool:
        def measure(kv: Cluster) -> tuple[float, float, float]:
            return sample(kv, case, options.seconds, 1 if options.real else options.slowdown)

        if options.real:
            rounds = list(zip(*harness.interleaved(options.rounds, both, measure).values()))
        else:
            rounds = [tuple(pool.map(measure, both)) for _ in range(options.rounds)]
    own, other = (list(zip(*samples)) for samples in zip(*rounds))
    return [case, own[0], *map(ratios, own, other)]


def main() -> None:
    parser = harness.parser(__doc__, rounds=3, seconds=1, slowdown=10,
                            cases=["redis-a-256", "redis-c-1000", "tls-a-256", "kv-a-64"])
    parser.add_argument("--threads", default="2", help="default: 2, as on four cores; or auto")
    parser.add_argument("--other", type=harness.programs, metavar="BIN")
    parser.add_argument("--real", action="store_true", help="use the real cores")
    options = parser.parse_args()
    harness.check_cases(parser, options.cases, r"(redis|kv|tls)-\w+-\d+", "redis-a-256")
    harness.table(["case", "operations/s", "rate to the other", "busiest thread to the other",
                   "all CPU time to the other"], (row(options, case) for case in options.cases))


if __name__ == "__main__":
    harness.main(main)
