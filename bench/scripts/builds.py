#!/usr/bin/env -S python3 -B
"""This build beside another one, each on three nodes with two partitions that different nodes lead.

A case is WORKLOAD-CLIENTS. Without --other, the other build is this one, which shows the noise.
"""
import harness
from harness import Cluster, ratios


def row(clusters: list[Cluster], case: str, rounds: int, seconds: int) -> list[object]:
    workload, clients = case.split("-")
    load = "run", "-w", workload, "-n", 10000

    def measure(kv: Cluster) -> tuple[float, float]:
        run = kv.kvbench(*load, "--no-load", "--seconds", seconds, "--clients", clients)["run"]
        return run["throughput"], run["all"]["p50_us"]

    for kv in clusters:
        kv.kvbench(*load, "--load-only")
    own, other = (list(zip(*runs)) for runs in
                  harness.interleaved(rounds, clusters, measure).values())
    return [case, *own, *map(ratios, own, other)]


def main() -> None:
    parser = harness.parser(__doc__, rounds=5, seconds=2,
                            cases=["get-1", "get-64", "put-1", "put-64", "a-1", "a-64"])
    parser.add_argument("--other", type=harness.programs, metavar="BIN")
    parser.add_argument("--secure", action="store_true", help="only this build uses mutual TLS")
    options = parser.parse_args()
    harness.check_cases(parser, options.cases, r"\w+-\d+", "get-64, for 64 clients")
    with (harness.cluster(options.bin, "--partitions", 2, *["--secure"] * options.secure) as own,
          harness.cluster(options.other or options.bin, "--partitions", 2) as other):
        for kv in own, other:
            kv.spread_leaders(2)
        harness.table(["case", "operations/s", "p50, us", "rate to the other", "p50 to the other"],
                      (row([own, other], case, options.rounds, options.seconds)
                       for case in options.cases))


if __name__ == "__main__":
    harness.main(main)
