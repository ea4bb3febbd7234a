#!/usr/bin/env -S python3 -B
"""Simulated throughput and latency on 1 to 16 partitions (docs/bench/scaling.md)."""
from argparse import Namespace

import harness

# These costs are fitted to real processes.
COSTS = "ps=300 send=25 receive=12 write=40 sync=10 latency=30"
PANELS = "thousand commands/s", "median latency, ms", "p99 latency, ms"


def simulate(options: Namespace, partitions: int, share: int, ms: int) -> list[float]:
    """Return the figures of PANELS."""
    load = (f"apart=1 keys=2 partitions={partitions} clients={256 * partitions} span={share} "
            f"connections={partitions} records={2000 * partitions} warm=40 ms={ms} {COSTS}")
    words = harness.run(options.bin / "kvsim-scale", *load.split(),
                        *["level=53"] * options.single).split()
    return [float(words[words.index(name) + 1]) / 1000 for name in ("rate", "p50_us", "p99_us")]


def main() -> None:
    parser = harness.parser(__doc__, partitions=[2, 4, 8, 16], shares=[0, 1, 10, 100], ms=80)
    parser.add_argument("--single", action="store_true", help="send each command by itself")
    parser.add_argument("--picture", type=harness.picture, metavar="FILE.svg")
    options = parser.parse_args()
    one = simulate(options, 1, 0, 5 * options.ms)
    curves = {f"{share} % spanning": {1: one} | {count: simulate(options, count, share, options.ms)
                                                 for count in options.partitions}
              for share in options.shares}
    harness.table(["load", "partitions", *PANELS, "of linear"],
                  ([load, count, *(f"{x:.2f}" for x in [*point, point[0] / count / one[0]])]
                   for load, curve in curves.items() for count, point in curve.items()))
    commands = """set xlabel "partitions"; set xtics (1, 2, 4, 8, 16); set key top left reverse Left
        set multiplot layout 1,3 title \\
            "SIMULATED: puts of two keys; each partition has three nodes and 256 clients"\n"""
    for i, title in enumerate(PANELS):
        commands += f'set title "{title}"\n' + harness.error_lines(
            {load: {count: [point[i]] for count, point in curve.items()}
             for load, curve in curves.items()}) + "unset key\n"
    harness.plot(options.picture, "960,360", commands + "unset multiplot\n")


if __name__ == "__main__":
    harness.main(main)
