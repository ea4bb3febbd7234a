#!/usr/bin/env python3
"""Rates and memory of backup, check and restore, and what increments transfer. Prints the tables of
docs/bench/data.md. One node has four partitions. $TMPDIR needs five times the largest size."""
import argparse
import contextlib
import json
import os
import random
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterable, Iterator
from pathlib import Path

# What a snapshot needs for a row beside its value: a header of 16 bytes, and the key.
ROW_BYTES = 16 + 13
PUTS_PER_S = 1000


def kvctl(*words: object) -> None:
    subprocess.run(["kvctl", "-q", *map(str, words)], check=True, stdout=subprocess.DEVNULL)


def put(numbers: Iterable[int], value_bytes: int) -> None:
    """Ascending keys in batches are the cheapest way to load."""
    with subprocess.Popen("kvctl import -q --format csv --timeout 5m -".split(), stdin=subprocess.PIPE,
                          stdout=subprocess.DEVNULL, text=True, bufsize=1 << 20) as importer:
        assert importer.stdin
        importer.stdin.write("key,value\n")
        importer.stdin.writelines(f"row{number:010},{random.randbytes(value_bytes // 2).hex()}\n" for number in numbers)
    assert importer.returncode == 0


@contextlib.contextmanager
def store(megabytes: int, value_bytes: int) -> Iterator[int]:
    """Yields the number of keys, with a directory of its own as the working directory."""
    keys = megabytes * 10**6 // (ROW_BYTES + value_bytes)
    with tempfile.TemporaryDirectory(prefix="kv-backup-") as work, contextlib.chdir(work):
        os.environ["KV_CLUSTER"] = work + "/cluster"
        try:
            kvctl("cluster", "start", "--nodes", 1, "--partitions", 4)
            kvctl("cluster", "kill", "gate")  # its traffic would be counted
            put(range(keys), value_bytes)
            kvctl("checkpoint", "--timeout", "10m")
            yield keys
        finally:
            kvctl("cluster", "destroy")


def memory_mb(pid: int) -> float:
    """Without mapped files, which are page cache."""
    with contextlib.suppress(OSError, IndexError):
        return int(Path(f"/proc/{pid}/status").read_text().split("RssAnon:")[1].split()[0]) / 1000
    return 0


def measure(command: str, node: int = 0) -> tuple[float, ...]:
    """Seconds, and the peak memory of the command and of the node. Its output is in the file 'out'."""
    os.sync()
    began, own_mb, node_mb = time.monotonic(), 0.0, 0.0
    with subprocess.Popen(["sh", "-c", f"exec >out {command}"]) as process:
        while process.poll() is None:
            own_mb, node_mb = max(own_mb, memory_mb(process.pid)), max(node_mb, memory_mb(node))
            time.sleep(0.02)
    assert process.returncode == 0, command + ": " + Path("out").read_text()
    return time.monotonic() - began, own_mb, node_mb


def measure_under_load(command: str) -> tuple[float, ...]:
    """As measure, and the longest put in milliseconds."""
    node = int(Path("cluster/node-1/pid").read_text().split()[0])
    words = f"kvbench run -w put --no-load --rate {PUTS_PER_S} --seconds 3600 --timeout 60s --progress -o json"
    os.sync()
    with subprocess.Popen(words.split(), stdout=subprocess.PIPE, stderr=subprocess.PIPE) as load:
        try:
            assert load.stderr
            load.stderr.readline()
            result = measure(command, node)
        finally:
            load.send_signal(signal.SIGINT)
        longest = subprocess.check_output(["jq", "[.. | .max_us? // empty] | max"], input=load.communicate()[0])
    return *result, float(longest) / 1000


def rates(megabytes: int, encrypt: bool) -> None:
    with store(megabytes, 1000):
        steps = {"backup": measure_under_load("kvctl backup -q full")}
        steps["`cp` and `sync`"] = copy = measure_under_load("sh -c 'cp --reflink=never full copy && sync copy'")
        os.remove("copy")
        if encrypt:
            kvctl("keygen", "backup", "key")
            steps["encrypted backup"] = measure_under_load("kvctl backup -q --backup-key key copy")
        steps["check"] = measure("kvctl backup check full")
        kvctl("cluster", "stop", "--timeout", "5m")
        steps["restore"] = measure("kvd restore --config cluster/cluster.yaml --node 1 --dir restored full 2>&1")
        size_mb = os.path.getsize("full") / 1e6
        for name, (seconds, own_mb, node_mb, *pause) in steps.items():
            loaded = f"{node_mb:.0f} MB | {pause[0]:.0f} ms" if pause else "|"
            print(f"| {size_mb:.0f} MB | {name} | {size_mb / seconds:.0f} | {copy[0] / seconds:.2f} | {own_mb:.0f} MB | {loaded} |", flush=True)


def increments(megabytes: int) -> None:
    with store(megabytes, 100) as keys:
        for name, count in (("full", 0), ("after one put", 1), ("after 0.1 % of the keys changed", keys // 1000),
                            ("after 1 % changed", keys // 100)):
            if count > 0:
                put(sorted(random.sample(range(keys), count)), 100)
            before = loopback_bytes()
            _, own_mb, _ = measure("kvctl backup -q -o json --keep 9 series")
            sent, summary = loopback_bytes() - before, json.loads(Path("out").read_text())
            print(f"| {name} | {sent / 1e6:.1f} MB | {100 * sent / summary['bytes']:.2f} % "
                  f"| {os.path.getsize(summary['file']) / 1e6:.2f} MB | {own_mb:.0f} MB |", flush=True)


def loopback_bytes() -> int:
    """Both directions, with all headers. Other programs must not use the loopback network."""
    return int(Path("/proc/net/dev").read_text().split("lo:")[1].split()[0])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bin", type=Path, help="the directory of the programs")
    parser.add_argument("--rates", type=int, nargs="*", default=[400, 4000], metavar="MB", help="default: 400 4000")
    parser.add_argument("--increments", type=int, nargs="*", default=[1000], metavar="MB", help="default: 1000")
    options = parser.parse_args()
    os.environ.update(PATH=f"{options.bin.resolve()}:{os.environ['PATH']}")
    for variable in "KV_ENDPOINTS", "KV_IDENTITY", "KV_LOCK_TOKEN", "KVGATE_OPTIONS":
        os.environ.pop(variable, None)
    random.seed(1)
    if options.rates:
        print("| size | step | MB/s | ratio to `cp` | memory | node's memory | longest put |\n" + "|---" * 7 + "|")
    for megabytes in options.rates:
        rates(megabytes, encrypt=megabytes == min(options.rates))
    for megabytes in options.increments:
        print("\n| backup | transferred | of the store | file | memory |\n" + "|---" * 5 + "|")
        increments(megabytes)


if __name__ == "__main__":
    main()
