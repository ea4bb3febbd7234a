#!/usr/bin/env python3
"""Order entry as procedures on 1 to 8 partitions of imitated machines (docs/bench/order-entry.md).

usage: tpcc_scaling.py BIN PICTURE.svg
environment: PARTITIONS="1 2 4 8" ROUNDS=3 TERMINALS=10 (for each warehouse) SLOWDOWN=8
"""
import json
import os
import pathlib
import shutil
import signal
import statistics
import subprocess
import sys
from typing import Any, NamedTuple

sys.dont_write_bytecode = True
from slow_cores import Cluster  # noqa: E402

PARTITIONS = [int(count) for count in os.environ.get("PARTITIONS", "1 2 4 8").split()]
ROUNDS = int(os.environ.get("ROUNDS", 3))
TERMINALS = os.environ.get("TERMINALS", "10")
SLOWDOWN = int(os.environ.get("SLOWDOWN", 8))
SECONDS = 2
LOADS: dict[str, list[str]] = {"local work only": ["--local"], "with remote work": []}


class Sample(NamedTuple):
    rate: float
    leader_load: float  # includes the terminals' set-up, and so may exceed 1
    entries: float
    failed: int


Results = dict[tuple[str, int], list[Sample]]


def run(cluster: Cluster, *options: str) -> Any:
    warehouses = str(len(cluster.groups) - 1)
    process = cluster.start("kvbench", "tpcc", "--procedures", "--warehouses", warehouses, "--timeout", "60s",
                            "--customers", "30", "--items", "1000", "-o", "json", *options, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    output, errors = process.communicate()
    if process.returncode != 0:
        raise SystemExit(f"kvbench has failed with exit code {process.returncode}: {errors}")
    return json.loads(output or "null")


def sample(cluster: Cluster, load: str) -> Sample:
    before = cluster.busy_seconds()
    report = run(cluster, "--terminals", TERMINALS, "--seconds", str(SECONDS), "--no-check", *LOADS[load])
    busy = [max(new - old for old, new in zip(*pair)) for pair in zip(before, cluster.busy_seconds())]
    total = report["by_kind"]["all"]
    return Sample(report["throughput"], statistics.mean(busy[1:]) / SECONDS, report["log_entries_per_transaction"],
                  total["failed"] + total["in_doubt"])


def measure(programs: pathlib.Path, partitions: int, results: Results) -> None:
    with Cluster(programs, partitions) as cluster:
        cluster.kvctl("procedures", "use", "tpcc")
        run(cluster, "--seconds", "0")
        cluster.slow_down(cpu_factor=SLOWDOWN * partitions, clock_factor=partitions)
        for number in range(ROUNDS):
            for load in list(LOADS)[::-1 if number % 2 else 1]:
                results.setdefault((load, partitions), []).append(sample(cluster, load))
                print(f"{partitions} partitions, {load}:", results[load, partitions][-1], file=sys.stderr)


def spread(values: list[float], digits: int) -> str:
    return f"{statistics.median(values):.{digits}f} ({min(values):.{digits}f}..{max(values):.{digits}f})"


def print_table(results: Results) -> None:
    print("| load | partitions | transactions/s | of linear | busiest replica's load | log entries | failed |\n" + "|---" * 7 + "|")
    for (load, partitions), samples in sorted(results.items()):
        each = statistics.median(one.rate for one in results[load, PARTITIONS[0]]) / PARTITIONS[0]
        rates, failures = [one.rate for one in samples], [one.failed for one in samples]
        loads, entries = [one.leader_load for one in samples], [one.entries for one in samples]
        linear = [rate / partitions / each for rate in rates]
        print(f"| {load} | {partitions} | {spread(rates, 0)} | {spread(linear, 2)} | {spread(loads, 2)} | {spread(entries, 2)} | {sum(failures)} |")


def plot(results: Results, picture: pathlib.Path) -> None:
    curves = ", ".join(f'"-" with yerrorlines linewidth 2 title "{load}"' for load in LOADS)
    commands = f"""set terminal svg size 640,340 font "sans-serif,13" background "white"
        set title "IMITATED MACHINES: order entry as procedures; three nodes a partition"
        set xlabel "partitions, with one warehouse each"; set xrange [0.5:{max(PARTITIONS) + 0.5}]
        set xtics ({", ".join(map(str, PARTITIONS))}); set ylabel "transactions/s"; set yrange [0:*]
        set grid; set key top left reverse Left; plot {curves}\n"""
    for load in LOADS:
        for partitions in sorted(PARTITIONS):
            rates = [one.rate for one in results[load, partitions]]
            commands += f"{partitions} {statistics.median(rates)} {min(rates)} {max(rates)}\n"
        commands += "e\n"
    picture.write_text(subprocess.check_output(["gnuplot"], input=commands, text=True))


def main() -> None:
    if len(sys.argv) != 3:
        raise SystemExit(__doc__)
    if shutil.which("gnuplot") is None:
        raise SystemExit("gnuplot is missing; install the package gnuplot-nox")
    programs, picture = map(pathlib.Path, sys.argv[1:])
    picture.touch()  # A wrong path must not cost a whole run.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    results: Results = {}
    for partitions in PARTITIONS:
        measure(programs, partitions, results)
    print_table(results)
    plot(results, picture)


if __name__ == "__main__":
    main()
