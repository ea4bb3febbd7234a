#!/usr/bin/python3
"""What a failed partition costs a package's other reads, and the CPU and threads of Python's
clients. Prints the figures of docs/bench/gateway.md.

A reader gets its job as JSON, reads a pair of keys at a fixed rate, and prints the milliseconds of
each read that succeeds. It exits 3 s after the last pair."""
import argparse
import collections
import contextlib
import itertools
import json
import math
import os
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

HERE = Path(__file__).resolve().parent
Readers = dict[Path, dict[str, list[str]]]


def kvctl(*words: object) -> str:
    return subprocess.check_output(["kvctl", *map(str, words)], text=True)


def build_readers(source: Path, work: Path) -> dict[str, list[str]]:
    shutil.copytree(HERE / "packages", work)
    (work / "node_modules").mkdir()
    (work / "node_modules/kvclient").symlink_to(source / "client/javascript")
    replace = f"-replace=kv.example/kv.git/client/go={source}/client/go"
    subprocess.run(["go", "mod", "edit", replace], cwd=work, check=True)
    subprocess.run(["go", "build", "-buildvcs=false"], cwd=work, check=True)
    python = ["env", f"PYTHONPATH={source}/client/python", sys.executable, "-B"]
    return {"javascript": ["node", f"{work}/reader.mjs"], "go": [f"{work}/reader"],
            "asyncio": [*python, f"{work}/reader.py"]}


def run(command: list[str], **job: object) -> list[float]:
    done = subprocess.run(command, input=json.dumps(job), capture_output=True, text=True)
    if done.returncode:
        sys.exit(done.stderr)
    return [float(word) for word in done.stdout.split()]


def summary(values: Sequence[float]) -> str:
    return f"{statistics.median(values):.4g} ({min(values):.4g} to {max(values):.4g})"


@contextlib.contextmanager
def cluster() -> Iterator[dict[str, str]]:
    try:
        yield json.loads(kvctl("cluster", "start", "--replicas", 1, "-o", "json"))["gate"]
    finally:
        kvctl("cluster", "destroy", "-q", "--yes")


def outage(command: list[str], rate: int, deadline: int, seconds: int) -> list[float]:
    """Return the median and the 99th percentile in ms, and the percentage that failed."""
    with cluster() as gate:
        rows = [line.split() for line in kvctl("where", *range(1000)).splitlines()]
        pairs = zip(*([key for key, place in rows if place == wanted] for wanted in "12"))
        group = json.loads(kvctl("status", "-o", "json"))["groups"][2]
        kvctl("cluster", "kill", group["members"][0]["node"])
        count = rate * seconds
        times = sorted(run(command, url=gate["http"], rate=rate, deadline=deadline or 3600,
                           pairs=list(itertools.islice(itertools.cycle(pairs), count))))
    failed = count - len(times)
    times += [math.inf] * failed
    return [times[count // 2], times[count * 99 // 100], 100 * failed / count]


def print_outages(readers: Readers, options: argparse.Namespace) -> None:
    print("package | reads a second | deadline | source | median ms | 99 % ms | % failed")
    for row in itertools.product(options.languages, options.rates, options.deadlines):
        language, rate, deadline = row
        figures = collections.defaultdict(list)
        for _, source in itertools.product(range(options.rounds), readers):
            reader = readers[source][language]
            figures[source].append(outage(reader, rate, deadline, options.seconds))
        for source, rounds in figures.items():
            print(*row, source, *map(summary, zip(*rounds)), sep=" | ", flush=True)


def print_costs(readers: Readers, options: argparse.Namespace) -> None:
    print("source | AsyncClient us | Client us | redis-py us | threads | AsyncClient to redis-py")
    figures = collections.defaultdict(list)
    with cluster() as gate:
        for _, source in itertools.product(range(options.rounds), readers):
            row = run(readers[source]["asyncio"], url=gate["http"], redis=gate["redis"])
            figures[source].append([*row, row[0] / row[2]])
    for source, rounds in figures.items():
        print(source, *map(summary, zip(*rounds)), sep=" | ")


def main() -> None:
    tables = {"outage": print_outages, "costs": print_costs}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bin", type=Path)
    parser.add_argument("table", choices=tables)
    parser.add_argument("--sources", type=Path, nargs="+", default=[HERE.parents[1]])
    parser.add_argument("--languages", nargs="+", default=["javascript", "go", "asyncio"])
    parser.add_argument("--rates", type=int, nargs="+", default=[150, 300, 600])
    parser.add_argument("--deadlines", type=int, nargs="+", default=[3, 0], help="0 is none")
    parser.add_argument("--seconds", type=int, default=10)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with tempfile.TemporaryDirectory() as work:
        os.environ.update(PATH=f"{options.bin.resolve()}:{os.environ['PATH']}",
                          KV_CLUSTER=f"{work}/cluster")
        for name in "KV_ENDPOINTS", "KV_IDENTITY", "KV_LOCK_TOKEN", "KVGATE_OPTIONS":
            os.environ.pop(name, None)
        tables[options.table]({source: build_readers(source.resolve(), Path(work, str(i)))
                               for i, source in enumerate(options.sources)}, options)


if __name__ == "__main__":
    main()
