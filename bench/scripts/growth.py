#!/usr/bin/env -S python3 -B
"""Throughput of new clusters without any option, on imitated machines (docs/bench/scaling.md).

Each load first runs at full speed for --plan-seconds, so that the cluster can place its data. The
same load on other keys, which the planner has not met, then shows what hashing alone gives.
"""
import json
import statistics
import subprocess
from argparse import Namespace
from collections.abc import Iterator
from typing import Any

import harness
from slow_cores import Cluster

LOADS = {"shops": "shops --shops 100",
         "Chirper": "chirper --users 1000 --communities 16 --scatter --warm",
         "random pairs": "counter --counters 1000 --multi 30"}
PLACEMENTS = "planned", "hashed"
CLIENTS_PER_PARTITION = 60

# The rate, the partitions that a command visits, and the failures, each by round.
Columns = list[tuple[float, ...]]
Results = dict[str, dict[int, dict[str, Columns]]]


def run(cluster: Cluster, load: str, placement: str, seconds: int, clients: int) -> Any:
    words = f"{LOADS[load]} --prefix {placement}: --seconds {seconds} --clients {clients}"
    process = cluster.start("kvbench", *words.split(), "--timeout=60s", "-o", "json",
                            stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    output, errors = process.communicate()
    if process.returncode != 0:
        raise SystemExit(f"kvbench has failed with exit code {process.returncode}: {errors}")
    return json.loads(output)


def measure(options: Namespace, load: str, partitions: int) -> dict[str, Columns]:
    def sample(placement: str) -> tuple[float, ...]:
        report = run(cluster, load, placement, options.seconds, CLIENTS_PER_PARTITION * partitions)
        return report["throughput"], report["all"]["partitions"], report["failed"]

    with Cluster(options.bin, partitions) as cluster:
        if partitions > 1:
            run(cluster, load, "planned", options.plan_seconds, CLIENTS_PER_PARTITION)
        cluster.slow_down(cpu_factor=options.slowdown * partitions, clock_factor=partitions)
        samples = harness.interleaved(options.rounds, PLACEMENTS, sample)
    return {placement: list(zip(*rounds)) for placement, rounds in samples.items()}


def rows(results: Results) -> Iterator[list[object]]:
    for load, by_count in results.items():
        first = statistics.median(by_count[min(by_count)]["planned"][0])
        for count, result in by_count.items():
            (rates, visits, failed), (hashed, hashed_visits, _) = result["planned"], result["hashed"]
            yield [load, count, rates, [rate / first for rate in rates],
                   harness.ratios(rates, hashed), visits, hashed_visits, sum(failed)]


def main() -> None:
    parser = harness.parser(__doc__, rounds=3, seconds=1, plan_seconds=60, slowdown=4,
                            partitions=[1, 2, 4, 8])
    parser.add_argument("--loads", nargs="+", choices=LOADS, default=list(LOADS))
    parser.add_argument("--picture", type=harness.picture, metavar="FILE.svg")
    options = parser.parse_args()
    results = {load: {count: measure(options, load, count) for count in options.partitions}
               for load in options.loads}
    harness.table(["load", "partitions", "operations/s", "to the fewest partitions", "to hashed",
                   "visits", "visits if hashed", "failed"], rows(results))
    commands = f"""set multiplot layout 1,{len(results)} \\
            title "IMITATED MACHINES: new clusters without options; three nodes a partition"
        set xlabel "partitions"; set xtics ({", ".join(map(str, options.partitions))})
        set xrange [0:{max(options.partitions) + 1}]; set key top left reverse Left\n"""
    for load, by_count in results.items():
        commands += f'set title "{load}, operations/s"\n' + harness.error_lines(
            {placement: {count: result[placement][0] for count, result in by_count.items()}
             for placement in PLACEMENTS})
    harness.plot(options.picture, "960,340", commands + "unset multiplot\n")


if __name__ == "__main__":
    harness.main(main)
