#!/usr/bin/python3
"""Interactive transactions of the packages on busy keys. Prints the figures of
docs/bench/busy-keys.md.

Each caller repeats the README's transfer between two keys. A transfer adds 1 to `bob`, so the
values that its first and its last attempt read tell how many commits have passed it."""
import argparse
import asyncio
import collections
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
# The callers of one process, and the processes.
LOADS = {"1 task": (1, 1), "32 tasks": (32, 1), "16 processes": (1, 16)}


async def transfers(url: str, tasks: int, seconds: float) -> None:
    """Print the commits, and the most commits that have passed one of them."""
    import kvclient
    kv, passed = kvclient.AsyncClient(url, timeout=60), [0]

    async def caller() -> None:
        seen: list[int] = []

        async def transfer(tx: Any) -> None:
            alice = int(await tx.get("alice") or 0)
            seen.append(-alice)
            bob = int(await tx.get("bob") or 0)
            tx.put("alice", str(alice - 1))
            tx.put("bob", str(bob + 1))

        while time.time() < start + seconds:
            seen.clear()
            await kv.transact(transfer)
            if time.time() < start + seconds:
                passed.append(0)
            passed[-1] = max(passed[-1], seen[-1] - seen[0])

    await kv.get("alice")
    print("ready", flush=True)
    sys.stdin.read()
    start = time.time()
    await asyncio.gather(*(caller() for _ in range(tasks)))
    print(len(passed) - 1, max(passed))


def run(source: Path, language: str, url: str, load: str, seconds: int) -> tuple[float, int]:
    tasks, processes = LOADS[load]
    command = {"python": [sys.executable, "-B", __file__, "--caller"],
               "javascript": ["node", f"{HERE}/packages/transfers.mjs", f"{source}/javascript"]}
    job = [url, str(tasks), str(seconds)]
    gate, opener = os.pipe()  # All callers begin when this is closed.
    callers = [subprocess.Popen(command[language] + job, stdin=gate, stdout=subprocess.PIPE,
                                text=True, env={**os.environ, "PYTHONPATH": f"{source}/python"})
               for _ in range(processes)]
    for caller in callers:
        assert caller.stdout and caller.stdout.readline() == "ready\n"
    os.close(gate)
    os.close(opener)
    rows = [[int(word) for word in caller.communicate()[0].split()] for caller in callers]
    return sum(row[0] for row in rows) / seconds, max(row[1] for row in rows)


def summary(values: Sequence[float]) -> str:
    return f"{statistics.median(values):.3g} ({min(values):.3g}..{max(values):.3g})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bin", type=Path)
    parser.add_argument("--sources", type=Path, nargs="+", default=[HERE.parents[1] / "client"],
                        help="folders with the packages")
    parser.add_argument("--languages", nargs="+", default=["python", "javascript"])
    parser.add_argument("--seconds", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    figures = collections.defaultdict(list)
    with tempfile.TemporaryDirectory() as work:
        cluster = [f"{options.bin}/kvctl", "cluster", "--dir", f"{work}/cluster"]
        try:
            started = subprocess.check_output([*cluster, "start", "-o", "json"])
            url = json.loads(started)["gate"]["http"]
            for _ in range(options.rounds):
                for source in options.sources:
                    for language in options.languages:
                        rows = {load: run(source.resolve(), language, url, load, options.seconds)
                                for load in LOADS}
                        for load, (rate, passed) in rows.items():
                            figures[source, language, load].append(
                                (rate, rate / rows["1 task"][0], passed))
        finally:
            subprocess.run([*cluster, "destroy", "-q", "--yes"], check=False)
    print("source | package | callers | commits a second | relative to one | most passed by")
    for row, rounds in figures.items():
        print(*row, *map(summary, zip(*rounds)), sep=" | ")


if __name__ == "__main__":
    if sys.argv[1:2] == ["--caller"]:
        asyncio.run(transfers(sys.argv[2], int(sys.argv[3]), float(sys.argv[4])))
    else:
        main()
