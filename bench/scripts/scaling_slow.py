#!/usr/bin/env python3
"""How throughput grows with partitions, on imitated machines (docs/bench/scaling.md).

usage: scaling_slow.py BIN [OTHER_BIN...]
environment: PARTITIONS=8 SHARES="0 1 10" ROUNDS=3 COMMANDS=20000 (for each partition and sample)

All builds run at the same time, beside one partition of the first build. So a change in the
machine's speed changes neither their ratios nor the share of linear scaling.
"""
import contextlib
import json
import os
import pathlib
import signal
import statistics
import subprocess
import sys
from typing import NamedTuple

sys.dont_write_bytecode = True
from slow_cores import Cluster  # noqa: E402

PARTITIONS = int(os.environ.get("PARTITIONS", 8))
SHARES = os.environ.get("SHARES", "0 1 10").split()
ROUNDS = int(os.environ.get("ROUNDS", 3))
COMMANDS = int(os.environ.get("COMMANDS", 20000))
CLIENTS, RECORDS = 256, 2000  # for each partition
BUILDS = sys.argv[1:]
SLOWDOWN = 3 * (PARTITIONS * len(BUILDS) + 1)  # The partitions' nodes then use at most one real core.


class Sample(NamedTuple):
    linear: float
    leaders_us: float
    nodes_us: float
    p99_ms: float


def start_run(cluster: Cluster, *options: str) -> "subprocess.Popen[str]":
    partitions = len(cluster.groups) - 1
    common = f"run -w put -n {RECORDS * partitions} --value-bytes 100 --clients {CLIENTS * partitions} --threads {partitions} --timeout 60s -o json"
    return cluster.start("kvbench", *common.split(), *options, stdout=subprocess.PIPE)


def start_sample(cluster: Cluster, share: str, seed: int) -> "subprocess.Popen[str]":
    partitions = len(cluster.groups) - 1
    options = f"--no-load --operations {COMMANDS * partitions} --warmup 0 --connections {partitions}"
    return start_run(cluster, *options.split(), "--keys-per-command", "2", "--multi", share, "--pinned", "--seed", str(seed))


def finish_run(process: "subprocess.Popen[str]") -> str:
    output = process.communicate()[0]
    if process.returncode != 0:
        raise SystemExit(f"kvbench has failed with exit code {process.returncode}: {output}")
    return output


def measure(clusters: list[Cluster], single: Cluster, share: str, seed: int) -> list[Sample]:
    before = [cluster.busy_seconds() for cluster in clusters]
    processes = [start_sample(single, "0", seed)] + [start_sample(cluster, share, seed) for cluster in clusters]
    baseline, *runs = (json.loads(finish_run(process))["run"] for process in processes)
    scale = 1e6 / (COMMANDS * PARTITIONS)
    samples = []
    for cluster, began, run in zip(clusters, before, runs):
        groups = [[new - old for old, new in zip(*pair)] for pair in zip(began, cluster.busy_seconds())][1:]
        samples.append(Sample(linear=run["throughput"] / PARTITIONS / baseline["throughput"], leaders_us=sum(max(group) for group in groups) * scale,
                              nodes_us=sum(sum(group) for group in groups) * scale, p99_ms=run["all"]["p99_us"] / 1000))
    return samples


def start_cluster(stack: contextlib.ExitStack, programs: str, partitions: int) -> Cluster:
    cluster = stack.enter_context(Cluster(pathlib.Path(programs), partitions))
    finish_run(start_run(cluster, "--load-only"))
    cluster.slow_down(cpu_factor=SLOWDOWN, clock_factor=SLOWDOWN)
    return cluster


def keep_cores_busy(stack: contextlib.ExitStack) -> None:
    """A core that has been idle is slower, which would favour the samples with the most work."""
    for _ in os.sched_getaffinity(0):
        loop = stack.enter_context(subprocess.Popen(["chrt", "--idle", "0", "sh", "-c", 'while kill -0 "$PPID"; do :; done']))
        stack.callback(loop.kill)


def figure(values: list[float]) -> str:
    return f"{statistics.median(values):.2f} ({min(values):.2f}..{max(values):.2f})"


def report(samples: dict[tuple[str, str], list[Sample]]) -> None:
    print("| spanning | build | of linear | leaders, us | all nodes, us | p99 ms | rate to the first | all nodes' time to the first |")
    print("|---" * 8 + "|")
    for (share, build), runs in samples.items():
        pairs = list(zip(runs, samples[share, BUILDS[0]]))
        columns = ([run.linear for run in runs], [run.leaders_us for run in runs], [run.nodes_us for run in runs], [run.p99_ms for run in runs],
                   [a.linear / b.linear for a, b in pairs], [a.nodes_us / b.nodes_us for a, b in pairs])
        print(f"| {share} % | {build} |", " | ".join(map(figure, columns)), "|")


def main() -> None:
    if not BUILDS:
        raise SystemExit(__doc__)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    samples: dict[tuple[str, str], list[Sample]] = {(share, build): [] for share in SHARES for build in BUILDS}
    with contextlib.ExitStack() as stack:
        single = start_cluster(stack, BUILDS[0], 1)
        clusters = [start_cluster(stack, build, PARTITIONS) for build in BUILDS]
        keep_cores_busy(stack)
        for number in range(ROUNDS):
            for share in SHARES:
                for build, sample in zip(BUILDS, measure(clusters, single, share, seed=number + 1)):
                    samples[share, build].append(sample)
    report(samples)


if __name__ == "__main__":
    main()
