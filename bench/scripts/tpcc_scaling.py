#!/usr/bin/env -S python3 -B
"""Order entry as procedures on imitated machines (docs/bench/procedures.md).

Each partition has one warehouse, with --terminals. An event loop is --slowdown times slower than
on a real core.
"""
import json
import statistics
import subprocess
from argparse import Namespace
from collections.abc import Iterator
from typing import Any

import harness
from slow_cores import Cluster

LOADS: dict[str, list[str]] = {"local work only": ["--local"], "with remote work": []}

# The rate, the busiest replica's load, the log entries and the failures, each by round. The load
# includes the terminals' set-up, and so may exceed 1.
Columns = list[tuple[float, ...]]


def run(cluster: Cluster, *options: str) -> Any:
    common = f"--procedures --warehouses {len(cluster.groups) - 1} --customers 30 --items 1000"
    process = cluster.start("kvbench", "tpcc", *common.split(), "--timeout=60s", "-o", "json",
                            *options, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    output, errors = process.communicate()
    if process.returncode != 0:
        raise SystemExit(f"kvbench has failed with exit code {process.returncode}: {errors}")
    return json.loads(output or "null")


def measure(options: Namespace, partitions: int) -> dict[str, Columns]:
    def sample(load: str) -> tuple[float, ...]:
        before = cluster.busy_seconds()
        report = run(cluster, f"--terminals={options.terminals}", f"--seconds={options.seconds}",
                     "--no-check", *LOADS[load])
        busy = statistics.mean(cluster.busiest_since(before)[1:]) / options.seconds
        total = report["by_kind"]["all"]
        return (report["throughput"], busy, report["log_entries_per_transaction"],
                total["failed"] + total["in_doubt"])

    with Cluster(options.bin, partitions) as cluster:
        cluster.kvctl("procedures", "use", "tpcc")
        run(cluster, "--seconds=0")
        cluster.slow_down(cpu_factor=options.slowdown * partitions, clock_factor=partitions)
        samples = harness.interleaved(options.rounds, LOADS, sample)
    return {load: list(zip(*rounds)) for load, rounds in samples.items()}


def rows(results: dict[int, dict[str, Columns]]) -> Iterator[list[object]]:
    fewest = min(results)
    for load in LOADS:
        each = statistics.median(results[fewest][load][0]) / fewest
        for partitions, by_load in results.items():
            linear = [rate / partitions / each for rate in by_load[load][0]]
            yield [load, partitions, linear, *by_load[load]]


def main() -> None:
    parser = harness.parser(__doc__, rounds=3, seconds=2, terminals=10, slowdown=8,
                            partitions=[1, 2, 4, 8])
    parser.add_argument("--picture", type=harness.picture, metavar="FILE.svg")
    options = parser.parse_args()
    results = {partitions: measure(options, partitions) for partitions in options.partitions}
    harness.table(["load", "partitions", "of linear", "transactions/s", "busiest replica's load",
                   "log entries", "failed"], rows(results))
    curves = {load: {count: results[count][load][0] for count in results} for load in LOADS}
    harness.plot(options.picture, "640,340", f"""
        set title "IMITATED MACHINES: order entry as procedures; three nodes a partition"
        set xlabel "partitions, with one warehouse each"; set xrange [0.5:{max(results) + 0.5}]
        set xtics ({", ".join(map(str, results))}); set ylabel "transactions/s"
        set key top left reverse Left\n""" + harness.error_lines(curves))


if __name__ == "__main__":
    harness.main(main)
