#!/usr/bin/env -S python3 -B
"""kv beside etcd and Valkey, with the same generators, values and checks (docs/bench/README.md).

A case is WORKLOAD-CLIENTS-CONNECTIONS, and optionally -VALUE_BYTES. The systems are libkv, http and
listener, which share one cluster, and etcd, valkey and redis. Ratios are the first system's figure
divided by the row's.
"""
import contextlib
import json
import statistics
from argparse import Namespace
from collections.abc import Iterator
from typing import NamedTuple

import harness
from harness import ratios

TITLES = {"libkv": "libkv", "http": "HTTP", "listener": "Redis listener", "etcd": "etcd",
          "valkey": "Valkey", "redis": "Redis"}
YCSB = [f"{workload}-64-64" for workload in "abcdef"]
# By driver and workload. The Redis protocol cannot list keys in order.
UNSUPPORTED = ("redis", "e"), ("http", "transfer")


class System(NamedTuple):
    driver: str
    addresses: list[str]
    pids: list[int]


class Sample(NamedTuple):
    rate: float
    p50_us: float
    p99_us: float
    cpu_us: float
    busiest_us: float


Results = dict[str, dict[str, list[Sample]]]  # by case and system


def start(options: Namespace, stack: contextlib.ExitStack) -> dict[str, System]:
    kv = stack.enter_context(harness.cluster(options.bin, "--partitions", options.partitions))
    gated = [*kv.pids(), kv.pid("gate")]
    systems = {"libkv": System("kv", kv.addresses, kv.pids()),
               "http": System("http", [kv.gate["http"]], gated),
               "listener": System("redis", [kv.gate["redis"]], gated)}
    for name in set(options.systems) - set(systems):
        peer = stack.enter_context(harness.etcd() if name == "etcd" else harness.redis(name))
        systems[name] = System("etcd" if name == "etcd" else "redis", peer.addresses, peer.pids())
    return {name: systems[name] for name in options.systems}


def compare(options: Namespace, systems: dict[str, System], case: str) -> dict[str, list[Sample]]:
    workload, clients, connections, size = (case + f"-{options.value_bytes}").split("-")[:4]

    def kvbench(name: str, *words: object) -> str:
        return harness.run(
            options.bin / "kvbench", "run", "--driver", systems[name].driver, "--endpoints",
            ",".join(systems[name].addresses), "-w", workload, "--value-bytes", size, "-o", "json",
            "-n", options.records if int(size) < 10000 else options.records // 10, *words)

    def measure(name: str) -> Sample:
        before = [harness.cpu_seconds(pid) for pid in systems[name].pids]
        run = json.loads(kvbench(name, "--no-load", "--warmup", 0, "--seconds", options.seconds,
                                 "--clients", clients, "--connections", connections))["run"]
        used = [1e6 * (harness.cpu_seconds(pid) - began) / run["operations"]
                for pid, began in zip(systems[name].pids, before)]
        latency = run["all"]
        return Sample(run["throughput"], latency["p50_us"], latency["p99_us"], sum(used), max(used))

    names = [name for name in systems if (systems[name].driver, workload) not in UNSUPPORTED]
    for name in names:
        harness.insist(lambda: kvbench(name, "--load-only", "--clients", 64))
    return harness.interleaved(options.rounds, names, measure)


def rows(results: Results) -> Iterator[list[object]]:
    for case, by_system in results.items():
        columns = {name: list(zip(*samples)) for name, samples in by_system.items()}
        first = next(iter(columns.values()))
        for name, own in columns.items():
            yield [case, TITLES[name], *own, ratios(first[0], own[0]), ratios(first[-1], own[-1])]


def plot(options: Namespace, results: Results) -> None:
    ycsb = all(case in YCSB for case in results)
    title = "YCSB on 64 connections; " * ycsb + "kv and etcd have three replicas, Valkey has one"
    commands = f"""set multiplot layout 2,1 title "{title}"
        set style data histogram; set style histogram errorbars gap 1; set key outside
        set style fill solid 0.7 border -1; set lmargin 11; set xrange [-0.6:{len(results) - 0.4}]
        """
    for field, label in ("rate", "operations/s"), ("cpu_us", "servers' CPU per operation, us"):
        bars = (f'"-" using 2:3:4:xtic(1) title "{TITLES[name]}"' for name in options.systems)
        commands += f'set ylabel "{label}"\nplot {", ".join(bars)}\n'
        for name in options.systems:
            for case, by_system in results.items():
                figures = [getattr(sample, field) for sample in by_system.get(name, [])] or [0]
                middle = statistics.median(figures)
                tick = (case[0] if ycsb else case).upper()
                commands += f'"{tick}" {middle} {min(figures)} {max(figures)}\n'
            commands += "e\n"
    harness.plot(options.picture, "820,620", commands + "unset multiplot\n")


def main() -> None:
    parser = harness.parser(__doc__, rounds=3, seconds=2, partitions=2, records=10000,
                            value_bytes=1000, cases=YCSB)
    parser.add_argument("--systems", nargs="+", choices=TITLES, default=list(TITLES)[:-1],
                        help="default: all but redis")
    parser.add_argument("--picture", type=harness.picture, metavar="FILE.svg")
    options = parser.parse_args()
    harness.check_cases(parser, options.cases, r"\w+(-\d+){2,3}",
                        "get-64-1, for 64 clients on 1 connection")
    with contextlib.ExitStack() as stack:
        systems = start(options, stack)
        results = {case: compare(options, systems, case) for case in options.cases}
    harness.table(["case", "system", "operations/s", "p50, us", "p99, us", "servers' CPU, us",
                   "busiest server's CPU, us", "ratio of the rates", "ratio of the busiest"],
                  rows(results))
    plot(options, results)


if __name__ == "__main__":
    harness.main(main)
