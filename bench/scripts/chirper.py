#!/usr/bin/env python3
"""What moving keys together gains on kvbench chirper, on imitated machines (docs/bench/placement.md).

usage: chirper.py time|partitions BIN PICTURE.svg [CHIRPER OPTION...]
environment: PARTITIONS="8 4 2 1" LOCALITIES="90 100" POLICIES="move borrow" PLAN_SECONDS=120 ROUNDS=3

It prints a table, and plots it. "time" follows the planner's work, for the first number of
partitions and the first locality. "partitions" plans at full speed, and then compares the
placements. It measures the policies only on the first number of partitions.
"""
import os
import pathlib
import shutil
import signal
import statistics
import subprocess
import sys

sys.dont_write_bytecode = True
from slow_cores import Cluster  # noqa: E402

PARTITIONS = [int(word) for word in os.environ.get("PARTITIONS", "8 4 2 1").split()]
LOCALITIES = os.environ.get("LOCALITIES", "90 100").split()
POLICIES = os.environ.get("POLICIES", "move borrow").split()
PLAN_SECONDS = int(os.environ.get("PLAN_SECONDS", 120))
ROUNDS = int(os.environ.get("ROUNDS", 3))
INTERVAL_S = 5
BASELINE_S = 10
CLIENTS_PER_PARTITION, CLIENTS_MAX = 125, 1000
PLACEMENTS = ["hashed", "planned", "ideal"]

Rates = dict[str, list[int]]  # by placement or policy, and round


class Chirper:
    """A running kvbench. Each placement has its own keys, which stay where an earlier run left them."""

    def __init__(self, cluster: Cluster, placement: str, locality: str, is_measured: bool = True) -> None:
        clients = min(CLIENTS_PER_PARTITION * (len(cluster.groups) - 1), CLIENTS_MAX)
        options = f"--users 10000 --communities 8 --locality {locality} --prefix {placement[0]}: --seconds 86400 --timeout 60s --progress"
        options += f" --warm --clients {clients}" if is_measured else f" --clients {CLIENTS_PER_PARTITION}"
        options += "" if placement == "ideal" else " --scatter"
        options += f" --policy {placement}" if placement in POLICIES else ""
        self.process = cluster.start("kvbench", "chirper", *options.split(), *sys.argv[4:], stdout=subprocess.PIPE, stderr=subprocess.PIPE)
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


def settle(cluster: Cluster, placement: str, locality: str, seconds: int) -> None:
    chirper = Chirper(cluster, placement, locality, is_measured=False)
    chirper.rate(seconds)
    chirper.finish()


def watch_planner(cluster: Cluster, locality: str) -> str:
    """Returns a line for each interval: its end, its rate, and the keys moved so far."""
    chirper = Chirper(cluster, "planned", locality)
    lines = ""
    print("| seconds | operations/s | failed | spanning, % | keys moved | again | the oracle's load, % |\n" + "|---" * 7 + "|")
    for begin in range(-BASELINE_S, PLAN_SECONDS, INTERVAL_S):
        if begin == 0:
            cluster.kvctl("rebalance", "on")
        before = cluster.busy_seconds()[0]
        rate = chirper.rate(INTERVAL_S)
        load = max(new - old for old, new in zip(before, cluster.busy_seconds()[0])) / INTERVAL_S
        status = cluster.kvctl("rebalance", "status")
        row = begin + INTERVAL_S, rate, chirper.failed, round(status["crossing_percent"]), status["moved"], status["moved_again"], round(100 * load)
        print("|", " | ".join(map(str, row)), "|", flush=True)
        lines += f"{begin + INTERVAL_S} {rate} {status['moved']}\n"
    chirper.finish()
    return lines


def compare(cluster: Cluster, placements: list[str], locality: str) -> Rates:
    """The planner samples only in the turns of its own keys, which are too short for another plan."""
    rates: Rates = {placement: [] for placement in placements}
    failed = dict.fromkeys(placements, 0)
    for number in range(ROUNDS):
        for placement in placements[::-1 if number % 2 else 1]:
            cluster.kvctl("rebalance", "on" if placement == "planned" else "off")
            chirper = Chirper(cluster, placement, locality)
            rates[placement].append(chirper.rate(1))
            failed[placement] += chirper.failed
            chirper.finish()
    for placement in placements:
        ratios = [figure([a / b for a, b in zip(rates[placement], rates[other])]) for other in ("hashed", "ideal")]
        row = locality, len(cluster.groups) - 1, placement, round(statistics.median(rates[placement])), *ratios, failed[placement]
        print("|", " | ".join(map(str, row)), "|", flush=True)
    return rates


def figure(values: list[float]) -> str:
    return f"{statistics.median(values):.2f} ({min(values):.2f}..{max(values):.2f})"


def plot(commands: str) -> None:
    style = """set terminal svg size 860,340 font "sans-serif,13" background "white"
        set ylabel "thousand operations/s"; set yrange [0:*]; set grid\n"""
    picture = subprocess.check_output(["gnuplot"], input=style + commands, text=True)
    pathlib.Path(sys.argv[3]).write_text(picture)


def plot_over_time(lines: str) -> None:
    plot(f"""$data << END\n{lines}END
        set title "IMITATED MACHINES: Chirper on {PARTITIONS[0]} partitions, locality {LOCALITIES[0]}"
        set xlabel "seconds since 'kvctl rebalance on'"; set key below
        set y2label "thousand keys"; set y2range [0:60]; set y2tics; set ytics nomirror
        plot $data using 1:($2 / 1000) with linespoints linewidth 2 title "throughput", \\
            $data using 1:($3 / 1000) axes x1y2 with lines linewidth 2 title "keys moved"\n""")


def plot_by_partitions(results: dict[tuple[str, int], Rates]) -> None:
    top = max(max(rounds) for rates in results.values() for rounds in rates.values())
    commands = f"""set multiplot layout 1,{len(LOCALITIES)} title "IMITATED MACHINES: Chirper; each partition has three nodes"
        set xlabel "partitions"; set xtics ({", ".join(map(str, PARTITIONS))}); set xrange [0.5:{max(PARTITIONS) + 0.5}]
        set yrange [0:{top / 950}]; set key top left reverse Left\n"""
    for locality in LOCALITIES:
        curves = (f'"-" with yerrorlines linewidth 2 title "{placement}"' for placement in PLACEMENTS)
        commands += f'set title "locality {locality}"\nplot {", ".join(curves)}\n'
        for placement in PLACEMENTS:
            for partitions in sorted(PARTITIONS):
                rounds = [rate / 1000 for rate in results[locality, partitions][placement]]
                commands += f"{partitions} {statistics.median(rounds)} {min(rounds)} {max(rounds)}\n"
            commands += "e\n"
    plot(commands + "unset multiplot\n")


def measure(programs: pathlib.Path, locality: str, partitions: int) -> Rates:
    placements = PLACEMENTS + (POLICIES if partitions == PARTITIONS[0] else [])
    with Cluster(programs, partitions) as cluster:
        if "move" in placements:
            settle(cluster, "move", locality, PLAN_SECONDS // 2)
        if partitions > 1:
            cluster.kvctl("rebalance", "on")
            settle(cluster, "planned", locality, PLAN_SECONDS)
        slow_down(cluster)
        rates = compare(cluster, placements, locality)
    return rates


def main() -> None:
    if len(sys.argv) < 4 or sys.argv[1] not in ("time", "partitions"):
        raise SystemExit(__doc__)
    if shutil.which("gnuplot") is None:
        raise SystemExit("gnuplot is missing; install the package gnuplot-nox")
    programs = pathlib.Path(sys.argv[2])
    pathlib.Path(sys.argv[3]).touch()  # A wrong path must not cost a whole run.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if sys.argv[1] == "time":
        with Cluster(programs, PARTITIONS[0]) as cluster:
            slow_down(cluster)
            plot_over_time(watch_planner(cluster, LOCALITIES[0]))
    else:
        print("| locality | partitions | placement | operations/s | to hashed | to ideal | failed |\n" + "|---" * 7 + "|")
        plot_by_partitions({(locality, count): measure(programs, locality, count) for locality in LOCALITIES for count in PARTITIONS})


if __name__ == "__main__":
    main()
