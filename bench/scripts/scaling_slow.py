#!/usr/bin/env -S python3 -B
"""How throughput grows with partitions, on imitated machines (docs/bench/scaling.md).

The cluster runs at the same time as one with a single partition. So a change in the machine's
speed does not change the share of linear scaling. --commands are for each partition and sample.
"""
import json
import os
import subprocess
from typing import Any

import harness
from slow_cores import Cluster

CLIENTS, RECORDS = 256, 2000  # for each partition


def start_run(cluster: Cluster, options: str) -> "subprocess.Popen[str]":
    count = len(cluster.groups) - 1
    options += f" -w put -n {RECORDS * count} --clients {CLIENTS * count} --threads {count}"
    return cluster.start("kvbench", "run", *options.split(), "--value-bytes=100", "--timeout=60s",
                         "-o", "json", stdout=subprocess.PIPE)


def start_sample(cluster: Cluster, share: int, commands: int) -> "subprocess.Popen[str]":
    count = len(cluster.groups) - 1
    return start_run(cluster, f"--no-load --operations {commands * count} --warmup 0 --pinned "
                              f"--connections {count} --keys-per-command 2 --multi {share}")


def finish_run(process: "subprocess.Popen[str]") -> Any:
    output = process.communicate()[0]
    if process.returncode != 0:
        raise SystemExit(f"kvbench has failed with exit code {process.returncode}: {output}")
    return json.loads(output)


def keep_cores_busy(servers: harness.Servers) -> None:
    """A core that has been idle is slower, which would favour the samples with the most work."""
    for _ in os.sched_getaffinity(0):
        servers.start("chrt", "--idle", 0, "sh", "-c", 'while kill -0 "$PPID"; do :; done')


def main() -> None:
    parser = harness.parser(__doc__, rounds=3, partitions=8, commands=20000, shares=[0, 1, 10])
    parser.add_argument("--single", action="store_true", help="send each command by itself")
    options = parser.parse_args()
    level = {"KV_LEVEL_MAX": "53"} if options.single else {}
    slowdown = 3 * (options.partitions + 1)  # The partitions' nodes then use at most one real core.

    def measure(share: int) -> tuple[float, float, float, float]:
        before = many.busy_seconds()
        processes = (start_sample(single, 0, options.commands),
                     start_sample(many, share, options.commands))
        baseline, run = (finish_run(process)["run"] for process in processes)
        return (run["throughput"], run["throughput"] / options.partitions / baseline["throughput"],
                1e6 * sum(many.busiest_since(before)[1:]) / run["operations"],
                run["all"]["p99_us"] / 1000)

    with (Cluster(options.bin, 1, **level) as single,
          Cluster(options.bin, options.partitions, **level) as many, harness.Servers() as loops):
        for cluster in single, many:
            finish_run(start_run(cluster, "--load-only"))
            cluster.slow_down(cpu_factor=slowdown, clock_factor=slowdown)
        keep_cores_busy(loops)
        results = harness.interleaved(options.rounds, options.shares, measure)
    harness.table(["spanning", "commands/s", "of linear", "leaders' CPU, us", "p99, ms"],
                  ([f"{share} %", *zip(*samples)] for share, samples in results.items()))


if __name__ == "__main__":
    harness.main(main)
