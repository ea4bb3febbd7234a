#!/usr/bin/env -S python3 -B
"""Simulated throughput and latency on 1 to 16 partitions (docs/bench/scaling.md)."""
from argparse import Namespace

import harness

# These costs are fitted to real processes.
COSTS = "ps=300 send=25 receive=12 write=40 sync=10 latency=30"
TENANTS = "families=100 keys=3"
PANELS = "thousand commands/s", "median latency, ms", "p99 latency, ms"


def simulate(options: Namespace, partitions: int, load: str) -> list[float]:
    """Return the figures of PANELS."""
    ms = options.ms * (5 if partitions == 1 else 1)
    cluster = (f"apart=1 partitions={partitions} clients={256 * partitions} "
               f"connections={partitions} records={2000 * partitions} warm=40 ms={ms} {COSTS}")
    words = harness.run(options.bin / "kvsim-scale", *cluster.split(), *load.split(),
                        *["level=53"] * options.single).split()
    return [float(words[words.index(name) + 1]) / 1000 for name in ("rate", "p50_us", "p99_us")]


def main() -> None:
    parser = harness.parser(__doc__, partitions=[2, 4, 8, 16], shares=[0, 1, 10, 100], ms=80)
    parser.add_argument("--single", action="store_true", help="send each command by itself")
    parser.add_argument("--tenants", action="store_true",
                        help="write three keys of a tenant, before and after the planner's work")
    parser.add_argument("--picture", type=harness.picture, metavar="FILE.svg")
    options = parser.parse_args()
    if options.tenants:
        what = "puts of a tenant's three keys"
        loads = {"planned": f"{TENANTS} plan=60", "hashed": TENANTS}
    else:
        what = "puts of two keys"
        loads = {f"{share} % spanning": f"keys=2 span={share}" for share in options.shares}
    one = simulate(options, 1, TENANTS if options.tenants else "keys=2 span=0")
    curves = {name: {1: one} | {count: simulate(options, count, load)
                                for count in options.partitions}
              for name, load in loads.items()}
    harness.table(["load", "partitions", *PANELS, "of linear"],
                  ([load, count, *(f"{x:.2f}" for x in [*point, point[0] / count / one[0]])]
                   for load, curve in curves.items() for count, point in curve.items()))
    commands = f"""set xlabel "partitions"; set xtics (1, 2, 4, 8, 16); set key top left reverse Left
        set multiplot layout 1,3 title \\
            "SIMULATED: {what}; each partition has three nodes and 256 clients"\n"""
    for i, title in enumerate(PANELS):
        commands += f'set title "{title}"\n' + harness.error_lines(
            {load: {count: [point[i]] for count, point in curve.items()}
             for load, curve in curves.items()}) + "unset key\n"
    harness.plot(options.picture, "960,360", commands + "unset multiplot\n")


if __name__ == "__main__":
    harness.main(main)
