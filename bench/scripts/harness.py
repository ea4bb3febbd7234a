"""What all benchmarks share: options, servers, interleaved rounds, tables and pictures.

A benchmark starts its servers with cluster(), etcd() or redis(), gives its cases to interleaved(),
and prints them with table(). The data are in $TMPDIR, which should be on a disk.
"""
import argparse
import contextlib
import json
import os
import re
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, TypeVar

TOP = Path(__file__).resolve().parents[2]
PATIENCE_S = 60
# These could lead to somebody's real data.
ELSEWHERE = "KV_ENDPOINTS", "KV_IDENTITY", "KV_LOCK_TOKEN", "KVGATE_OPTIONS", "KV_CLUSTER"

Case = TypeVar("Case")
Result = TypeVar("Result")


def positive(text: str) -> int:
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def parser(description: str | None, **defaults: Any) -> argparse.ArgumentParser:
    """Return a parser with an option for each default: a positive number, or a list."""
    made = argparse.ArgumentParser(description=description)
    made.add_argument("bin", nargs="?", type=programs, default=str(TOP / "build/bin"),
                      help="the directory of the programs; default: build/bin")
    for name, default in defaults.items():
        option = "--" + name.replace("_", "-")
        if isinstance(default, list):
            made.add_argument(option, type=type(default[0]), nargs="+", default=default,
                              help="default: " + " ".join(map(str, default)))
        else:
            made.add_argument(option, type=positive, default=default, metavar="N",
                              help=f"default: {default}")
    return made


def check_cases(made: argparse.ArgumentParser, cases: list[str], form: str, example: str) -> None:
    """End with the usage unless each case has this form."""
    for case in cases:
        if not re.fullmatch(form, case):
            made.error(f"--cases: cannot read {case}; write a case such as {example}")


def programs(text: str) -> Path:
    if not Path(text, "kvctl").exists():
        raise argparse.ArgumentTypeError(f"{text} has no kvctl; run make, or name the directory")
    return Path(text).resolve()


def picture(text: str) -> Path:
    """Check a picture's path at once, so that a slip does not cost a whole run."""
    need("gnuplot", "gnuplot-nox")
    Path(text).touch()
    return Path(text)


def need(program: str, package: str) -> None:
    if shutil.which(program) is None:
        sys.exit(f"{program} is not in PATH; install the package {package}")


def main(benchmark: Callable[[], None]) -> None:
    """Run a benchmark so that a signal, too, ends its servers."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    for name in ELSEWHERE:
        os.environ.pop(name, None)
    try:
        benchmark()
    except KeyboardInterrupt:
        sys.exit(130)


# ---- Processes ----

class Failure(SystemExit):
    """A program has failed. Unless this is caught, it ends the benchmark with the errors."""


def run(*words: object, **options: Any) -> str:
    """Return the command's output."""
    command = [str(word) for word in words]
    done = subprocess.run(command, capture_output=True, text=True, **options)
    if done.returncode != 0:
        raise Failure(f"{' '.join(command)} ended with {done.returncode}:\n{done.stderr}")
    return str(done.stdout)


def insist(action: Callable[[], Result], pause_s: float = 0.1) -> Result:
    end = time.monotonic() + PATIENCE_S
    while True:
        try:
            return action()
        except (OSError, Failure):
            if time.monotonic() > end:
                raise
            time.sleep(pause_s)


def cpu_by_process(pids: Iterable[int]) -> dict[int, float]:
    """Return the CPU seconds of these processes and of their children, such as those for Lua."""
    seconds = {}
    for pid in pids:
        with contextlib.suppress(OSError):  # It has just ended.
            seconds[pid] = time.clock_gettime(~pid << 3 | 2)  # the clock of clock_getcpuclockid
            for task in Path(f"/proc/{pid}/task").iterdir():
                with contextlib.suppress(OSError):
                    seconds |= cpu_by_process(map(int, (task / "children").read_text().split()))
    return seconds


def cpu_seconds(pid: int) -> float:
    """Include the children that have ended. Their time is known only in steps of 10 ms."""
    stat = Path(f"/proc/{pid}/stat").read_text().rsplit(")")[1].split()
    ended = (int(stat[13]) + int(stat[14])) / os.sysconf("SC_CLK_TCK")
    return sum(cpu_by_process([pid]).values()) + ended


class Servers(contextlib.ExitStack):
    """Processes with a directory of their own. Leaving it ends them, and removes it."""

    def __init__(self) -> None:
        super().__init__()
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="kv-bench-")))
        self.processes: list[subprocess.Popen[str]] = []
        self.addresses: list[str] = []

    def start(self, *words: object, **options: Any) -> "subprocess.Popen[str]":
        streams: dict[str, Any] = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        process = subprocess.Popen(list(map(str, words)), text=True, **streams | options)
        self.enter_context(process)
        self.callback(process.kill)
        return process

    def pids(self) -> list[int]:
        return [process.pid for process in self.processes]


class Cluster(Servers):
    def __init__(self, bin: Path, environment: Mapping[str, str]) -> None:
        super().__init__()
        self.bin = bin
        self.environment = {**os.environ, "KV_CLUSTER": f"{self.directory}/cluster", **environment}
        self.gate: dict[str, str] = {}

    def run(self, program: str, *words: object, **variables: str) -> str:
        return run(self.bin / program, *words, env=self.environment | variables)

    def kvctl(self, *words: object) -> Any:
        output = self.run("kvctl", *words, "-o", "json", f"--timeout={10 * PATIENCE_S}s")
        return json.loads(output or "null")

    def kvbench(self, *words: object, **variables: str) -> Any:
        return json.loads(self.run("kvbench", *words, "-o", "json", **variables))

    def pid(self, process: str) -> int:
        return int((self.directory / "cluster" / process / "pid").read_text().split()[0])

    def pids(self) -> list[int]:
        """Return those of the nodes."""
        return [self.pid(node.name) for node in sorted(self.directory.glob("cluster/node-*"))]

    def spread_leaders(self, partitions: int) -> None:
        for partition in range(1, partitions + 1):
            self.kvctl("leader", "prefer", (partition - 1) % 3 + 1, "--group", partition)
            self.kvctl("leader", "transfer", partition, "--to", (partition - 1) % 3 + 1)


@contextlib.contextmanager
def cluster(bin: Path, *options: object, **environment: str) -> Iterator[Cluster]:
    """Yield what `kvctl cluster start` makes with these options."""
    with Cluster(bin, environment) as made:
        made.callback(subprocess.call, [bin / "kvctl", "cluster", "destroy", "-q"],
                      env=made.environment, stdout=subprocess.DEVNULL)
        started = made.kvctl("cluster", "start", *options)
        made.gate = started["gate"]
        made.addresses = [node["endpoint"] for node in made.kvctl("status")["nodes"]]
        yield made


def free_addresses(count: int) -> list[str]:
    with contextlib.ExitStack() as held:
        ends = [held.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        addresses = [f"127.0.0.1:{end.getsockname()[1]}" for end in ends]
    return addresses


@contextlib.contextmanager
def etcd() -> Iterator[Servers]:
    """Yield three members, which may not have a leader yet."""
    need("etcd", "etcd-server")
    with Servers() as made:
        addresses = free_addresses(6)
        made.addresses, peers = addresses[:3], addresses[3:]
        members = ",".join(f"{name}=http://{peer}" for name, peer in enumerate(peers))
        for name, (client, peer) in enumerate(zip(made.addresses, peers)):
            # etcd keeps every old value, so its usual quota would end the runs with large ones.
            made.processes.append(made.start(
                "etcd", f"--name={name}", f"--data-dir={made.directory}/{name}",
                f"--initial-cluster={members}", f"--quota-backend-bytes={8 << 30}",
                f"--listen-peer-urls=http://{peer}", f"--initial-advertise-peer-urls=http://{peer}",
                f"--listen-client-urls=http://{client}",
                f"--advertise-client-urls=http://{client}"))
        yield made


@contextlib.contextmanager
def redis(name: str) -> Iterator[Servers]:
    """Yield one server of "redis" or "valkey" that syncs every write."""
    need(name + "-server", name + "-server")
    with Servers() as made:
        made.addresses = free_addresses(1)
        host, port = made.addresses[0].split(":")
        made.processes.append(made.start(
            name + "-server", "--bind", host, "--port", port, "--dir", made.directory, "--save", "",
            "--appendonly", "yes", "--appendfsync", "always"))
        insist(lambda: socket.create_connection((host, int(port))).close())
        yield made


# ---- Rounds and figures ----

def interleaved(rounds: int, cases: Iterable[Case],
                measure: Callable[[Case], Result]) -> dict[Case, list[Result]]:
    """Measure every case in each round. Alternate rounds go backwards, which cancels a drift."""
    results: dict[Case, list[Result]] = {case: [] for case in cases}
    for number in range(rounds):
        for case in list(results)[::-1 if number % 2 else 1]:
            results[case].append(measure(case))
    return results


def ratios(above: Sequence[float], below: Sequence[float]) -> list[float]:
    """Divide round by round."""
    return [one / other for one, other in zip(above, below) if other != 0]


def cell(value: object) -> str:
    """A list has a figure of each round, and is shown as its median and range."""
    if not isinstance(value, (list, tuple)):
        return str(value)
    if not value:
        return "-"
    median = statistics.median(value)
    digits = 0 if median >= 100 else 1 if median >= 10 else 2
    return f"{median:.{digits}f} ({min(value):.{digits}f}..{max(value):.{digits}f})"


def table(headings: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
    """Print Markdown. A generator's rows appear as they are measured."""
    print("|", " | ".join(headings), "|\n" + "|---" * len(headings) + "|", flush=True)
    for row in rows:
        print("|", " | ".join(map(cell, row)), "|", flush=True)
    print()


def error_lines(curves: Mapping[str, Mapping[int, Sequence[float]]]) -> str:
    """Return gnuplot's command for curves, each with the figures of its rounds by x."""
    titles = (f'"-" with yerrorlines linewidth 2 title "{title}"' for title in curves)
    lines = ["plot " + ", ".join(titles)]
    for curve in curves.values():
        lines += [f"{x} {statistics.median(y)} {min(y)} {max(y)}" for x, y in sorted(curve.items())]
        lines.append("e")
    return "\n".join(lines) + "\n"


def plot(path: Path | None, size: str, commands: str) -> None:
    if path is not None:
        style = f'set terminal svg size {size} font "sans-serif,13" background "white"\n'
        path.write_text(run("gnuplot", input=style + "set yrange [0:*]; set grid\n" + commands))
