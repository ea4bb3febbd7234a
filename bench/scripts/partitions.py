#!/usr/bin/env -S python3 -B
"""What partitions on the same three nodes cost, with spread leaders (docs/bench/scaling.md)."""
import contextlib
from argparse import Namespace
from collections.abc import Iterator
from typing import NamedTuple

import harness


class Load(NamedTuple):
    partitions: int
    options: str
    is_single: bool = False  # The cluster's feature level is too low for bundles of such commands.


def by_partitions(partitions: int, options: str) -> tuple[Load, Load]:
    return Load(partitions, options), Load(1, options)


def by_share(percent: int, clients: int) -> tuple[Load, Load]:
    options = f"-w put -k 2 -c {clients} --multi "
    return Load(2, options + str(percent)), Load(2, options + "0")


def by_bundles(workload: str) -> tuple[Load, Load]:
    options = f"-w {workload} -c 64 --multi 100"
    return Load(2, options), Load(2, options, is_single=True)


# Each row has a load, and the one that it is compared with.
CASES = {
    "wide": {"MGET of 10 keys, 4 partitions to 1": by_partitions(4, "-w get -k 10 -c 64"),
             "MPUT of 10 keys, 4 partitions to 1": by_partitions(4, "-w put -k 10 -c 64")},
    "single": {"get, 16 partitions to 1": by_partitions(16, "-w get -c 64"),
               "put, 16 partitions to 1": by_partitions(16, "-w put -c 64")},
    "scans": {"YCSB E, 63 partitions to 1": by_partitions(63, "-w e -c 16 --value-bytes 1000")},
    "spanning": {"one client, all spanning to none": by_share(100, 1),
                 "512 clients, 1 % spanning to none": by_share(1, 512),
                 "512 clients, 10 % spanning to none": by_share(10, 512)},
    "bundles": {"MPUT of two keys, bundled to not": by_bundles("put"),
                "guarded transfer, bundled to not": by_bundles("transfer")},
}


def rows(options: Namespace, case: dict[str, tuple[Load, Load]]) -> Iterator[list[object]]:
    def words(load: Load) -> list[object]:
        return ["run", "-n", options.records, *load.options.split()]

    def measure(load: Load) -> tuple[float, float]:
        kv = clusters[load.partitions, load.is_single]
        before = sum(map(harness.cpu_seconds, kv.pids()))
        run = kv.kvbench(*words(load), "--no-load", "--warmup", 0, "--seconds",
                         options.seconds)["run"]
        used = sum(map(harness.cpu_seconds, kv.pids())) - before
        return run["throughput"], used / run["operations"]

    with contextlib.ExitStack() as stack:
        clusters = {}
        for count, is_single in {(load.partitions, load.is_single)
                                 for loads in case.values() for load in loads}:
            level = {"KV_LEVEL_MAX": "53"} if is_single else {}
            kv = stack.enter_context(harness.cluster(options.bin, "--partitions", count, **level))
            kv.spread_leaders(count)
            clusters[count, is_single] = kv
        for name, loads in case.items():
            for load in loads:
                clusters[load.partitions, load.is_single].kvbench(*words(load), "--load-only")
            own, other = (list(zip(*runs)) for runs in
                          harness.interleaved(options.rounds, loads, measure).values())
            yield [name, own[0], *map(harness.ratios, own, other)]


def main() -> None:
    parser = harness.parser(__doc__, rounds=5, seconds=1, records=20000)
    parser.add_argument("--cases", nargs="+", choices=CASES, default=CASES, help="default: all")
    options = parser.parse_args()
    harness.table(["load", "commands/s", "ratio of the rates", "ratio of the nodes' CPU time"],
                  (row for case in options.cases for row in rows(options, CASES[case])))


if __name__ == "__main__":
    harness.main(main)
