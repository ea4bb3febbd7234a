#!/usr/bin/env -S python3 -B
"""What moving keys together gains on kvbench chirper, on imitated machines (docs/bench/scaling.md).

It plans at full speed, and then compares the placements. The policies are measured only on the
first number of partitions. --over-time instead follows the planner's work, for the first number of
partitions and the first locality.
"""
import signal
import subprocess
from argparse import Namespace
from collections.abc import Iterator

import harness
from slow_cores import Cluster

INTERVAL_S = 5
BASELINE_S = 10
CLIENTS_PER_PARTITION, CLIENTS_MAX = 125, 1000
PLACEMENTS = ["hashed", "planned", "ideal"]
POLICIES = ["move", "borrow"]

# The rates and the failures by round, for each locality, number of partitions and placement.
Results = dict[tuple[int, int], dict[str, list[tuple[float, ...]]]]


class Chirper:
    """A running kvbench. Each placement has its own keys, which stay where an earlier run left them."""

    def __init__(self, options: Namespace, cluster: Cluster, placement: str, locality: int,
                 is_measured: bool = True) -> None:
        clients = min(CLIENTS_PER_PARTITION * (len(cluster.groups) - 1), CLIENTS_MAX)
        words = f"--users {options.users} --communities 8 --locality {locality} --progress"
        words += f" --prefix {placement[0]}: --seconds 86400 --timeout 60s"
        words += f" --warm -c {clients}" if is_measured else f" -c {CLIENTS_PER_PARTITION}"
        words += "" if placement == "ideal" else " --scatter"
        words += f" --policy {placement}" if placement in POLICIES else ""
        self.process = cluster.start("kvbench", "chirper", *words.split(), stdout=subprocess.PIPE,
                                     stderr=subprocess.PIPE)
        self.failed = 0
        self.rate(1)  # The first second has too many reads, which end sooner than writes.

    def rate(self, seconds: int) -> int:
        """Returns the successful operations per second in the next seconds."""
        assert self.process.stderr is not None
        done = 0
        for _ in range(seconds):
            line = next((line for line in self.process.stderr if not line.startswith("kvbench: warning:")), "")
            if not line.endswith(" failed\n"):
                self.process.kill()
                raise SystemExit("kvbench has stopped: " + line + "".join(self.process.communicate()))
            words = line.split()
            done += int(words[3])
            self.failed = int(words[5])
        return done // seconds

    def finish(self) -> None:
        """Lets the writes in flight end, so that the next run on these keys meets none."""
        self.process.send_signal(signal.SIGINT)
        output = self.process.communicate()
        if self.process.returncode not in (128 + signal.SIGINT, -signal.SIGINT):
            raise SystemExit("kvbench has failed: " + "".join(output))


def slow_down(cluster: Cluster) -> None:
    """Gives the nodes half of the real speed. Every size of cluster keeps two real cores about equally busy."""
    partitions = len(cluster.groups) - 1
    cluster.slow_down(cpu_factor=2 * partitions, clock_factor=partitions)


def watch_planner(options: Namespace, cluster: Cluster) -> Iterator[list[int]]:
    chirper = Chirper(options, cluster, "planned", options.localities[0])
    for begin in range(-BASELINE_S, options.plan_seconds, INTERVAL_S):
        if begin == 0:
            cluster.kvctl("rebalance", "keys")
        before = cluster.busy_seconds()
        rate = chirper.rate(INTERVAL_S)
        load = cluster.busiest_since(before)[0] / INTERVAL_S
        status = cluster.kvctl("rebalance", "status")
        yield [begin + INTERVAL_S, rate, status["moved"], status["moved_again"], chirper.failed,
               round(status["crossing_percent"]), round(100 * load)]
    chirper.finish()


def over_time(options: Namespace) -> None:
    with Cluster(options.bin, options.partitions[0]) as cluster:
        slow_down(cluster)
        rows = list(watch_planner(options, cluster))
    harness.table(["seconds", "operations/s", "keys moved", "again", "failed", "spanning, %",
                   "the oracle's load, %"], rows)
    lines = "".join(" ".join(map(str, row)) + "\n" for row in rows)
    harness.plot(options.picture, "860,340", f"""$data << END\n{lines}END
        set title "IMITATED MACHINES: Chirper on {options.partitions[0]} partitions"
        set xlabel "seconds since 'kvctl rebalance keys'"; set key below
        set ylabel "thousand operations/s"; set ytics nomirror
        set y2label "thousand keys"; set y2range [0:60]; set y2tics
        plot $data using 1:($2 / 1000) with linespoints linewidth 2 title "throughput", \\
            $data using 1:($3 / 1000) axes x1y2 with lines linewidth 2 title "keys moved"\n""")


def compare(options: Namespace, locality: int, count: int) -> dict[str, list[tuple[float, ...]]]:
    def settle(placement: str, seconds: int) -> None:
        chirper = Chirper(options, cluster, placement, locality, is_measured=False)
        chirper.rate(seconds)
        chirper.finish()

    def measure(placement: str) -> tuple[int, int]:
        """The planner samples only in the runs on its keys, which are too short for a plan."""
        cluster.kvctl("rebalance", "keys" if placement == "planned" else "off")
        chirper = Chirper(options, cluster, placement, locality)
        rate = chirper.rate(1)
        chirper.finish()
        return rate, chirper.failed

    placements = PLACEMENTS + POLICIES * (count == options.partitions[0])
    with Cluster(options.bin, count) as cluster:
        if "move" in placements:
            settle("move", options.plan_seconds // 2)
        if count > 1:
            cluster.kvctl("rebalance", "keys")
            settle("planned", options.plan_seconds)
        slow_down(cluster)
        samples = harness.interleaved(options.rounds, placements, measure)
    return {placement: list(zip(*rounds)) for placement, rounds in samples.items()}


def by_partitions(options: Namespace) -> None:
    results: Results = {(locality, count): compare(options, locality, count)
                        for locality in options.localities for count in options.partitions}
    harness.table(["locality", "partitions", "placement", "operations/s", "to hashed", "to ideal",
                   "failed"],
                  ([*case, placement, rates, harness.ratios(rates, result["hashed"][0]),
                    harness.ratios(rates, result["ideal"][0]), sum(failed)]
                   for case, result in results.items()
                   for placement, (rates, failed) in result.items()))
    top = max(max(rates) for result in results.values() for rates, _ in result.values())
    commands = f"""set multiplot layout 1,{len(options.localities)} \\
            title "IMITATED MACHINES: Chirper; each partition has three nodes"
        set xlabel "partitions"; set xtics ({", ".join(map(str, options.partitions))})
        set xrange [0.5:{max(options.partitions) + 0.5}]; set key top left reverse Left
        set ylabel "operations/s"; set yrange [0:{1.05 * top}]\n"""
    for locality in options.localities:
        commands += f'set title "locality {locality}"\n' + harness.error_lines(
            {placement: {count: results[locality, count][placement][0]
                         for count in options.partitions} for placement in PLACEMENTS})
    harness.plot(options.picture, "860,340", commands + "unset multiplot\n")


def main() -> None:
    parser = harness.parser(__doc__, rounds=3, users=10000, plan_seconds=120,
                            partitions=[8, 4, 2, 1], localities=[90, 100])
    parser.add_argument("--over-time", action="store_true")
    parser.add_argument("--picture", type=harness.picture, metavar="FILE.svg")
    options = parser.parse_args()
    (over_time if options.over_time else by_partitions)(options)


if __name__ == "__main__":
    harness.main(main)
