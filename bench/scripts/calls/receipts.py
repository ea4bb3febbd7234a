#!/usr/bin/env python3
"""What the receipts of calls cost in CPU time and space (docs/bench/lua.md).

usage: receipts.py BIN [ROUNDS [TAGS]]
"""
import asyncio
import json
import os
import pathlib
import secrets
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.parse
from collections.abc import Iterator
from typing import Any

CONNECTIONS = 32
CALLS = 20000
PROGRAM = "function add() kv.put('n', (kv.get('n') or 0) + 1) end function nothing() end"


def kvctl(*words: object) -> Any:
    command = [sys.argv[1] + "/kvctl", *map(str, words), "-o", "json"]
    return json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout or "null")


async def call_all(gate: str, form: str, calls: Iterator[dict[str, str]]) -> None:
    """Each connection has one slot, as a package would."""
    async def connection() -> None:
        url, slot = urllib.parse.urlsplit(gate), secrets.token_hex(16)
        reader, writer = await asyncio.open_connection(url.hostname, url.port)
        for number, call in enumerate(calls, 1):
            body = json.dumps(call)
            query = f"?once={slot}.{number}" if form == "slot" else ""
            key = f"Idempotency-Key: {slot}{number}\r\n" if form == "key" else ""
            writer.write(f"POST /v1/call{query} HTTP/1.1\r\nHost: {url.netloc}\r\n{key}Content-Type: application/json\r\n"
                         f"Content-Length: {len(body)}\r\n\r\n{body}".encode())
            head = (await reader.readuntil(b"\r\n\r\n")).lower()
            answer = await reader.readexactly(int(head.split(b"content-length:")[1].split()[0]))
            assert head.startswith(b"http/1.1 200"), answer
        writer.close()

    await asyncio.gather(*(connection() for _ in range(CONNECTIONS)))


def cpu_us(pids: list[int]) -> float:
    """Return the time of these processes' threads and children, such as those that run Lua."""
    tasks = [task for pid in pids for task in pathlib.Path(f"/proc/{pid}/task").iterdir()]
    children = [int(pid) for task in tasks for pid in (task / "children").read_text().split()]
    stats = [pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")")[1].split() for pid in pids]
    ticks = sum(int(field) for stat in stats for field in stat[11:15])
    return ticks * 1e6 / os.sysconf("SC_CLK_TCK") + (cpu_us(children) if children else 0)


def spread(numbers: list[float], digits: int = 0) -> str:
    return f"{statistics.median(numbers):.{digits}f} ({min(numbers):.{digits}f}..{max(numbers):.{digits}f})"


def measure_cpu(gate: str, pids: list[int], rounds: int) -> None:
    print("| procedure | no receipt, us | slot, us | relative | `Idempotency-Key`, us | relative |\n|---|---|---|---|---|---|")
    for name, procedure, argument in ("C", "limit", "eve 1000000000"), ("Lua", "p.add", ""):
        costs: dict[str, list[float]] = {"none": [], "slot": [], "key": []}
        for _ in range(rounds):
            for form, found in costs.items():
                before = cpu_us(pids)
                calls = ({"tag": "{%d}" % (i % 8), "procedure": procedure, "argument": argument} for i in range(CALLS))
                asyncio.run(call_all(gate, form, calls))
                found.append((cpu_us(pids) - before) / CALLS)
        cells = [f"{spread(costs[form])} | {spread([a / b for a, b in zip(costs[form], costs['none'])], 2)}" for form in ("slot", "key")]
        print(f"| {name} | {spread(costs['none'])} | {' | '.join(cells)} |", flush=True)


def measure_space(gate: str, work: str, tags: int) -> None:
    def sizes() -> tuple[int, int]:
        kvctl("backup", path := f"{work}/{time.monotonic()}.kvb", "--timeout=2m")
        return kvctl("du")["bytes"], os.path.getsize(path)

    before = sizes()
    asyncio.run(call_all(gate, "slot", ({"tag": "{user%d}" % i, "procedure": "p.nothing"} for i in range(tags))))
    du, backup = (after - first for after, first in zip(sizes(), before))
    began = time.monotonic()
    kvctl("scan", "--prefix", "{user", "--timeout=2m")
    print(f"{tags} tags: {du} bytes in du, {backup} in a backup; a scan over them takes {time.monotonic() - began:.2f} s")


def main() -> None:
    rounds, tags = (int(word) for word in [*sys.argv[2:], *["3", "100000"][len(sys.argv) - 2:]])
    with tempfile.TemporaryDirectory(prefix="kv-bench-") as work:
        for name in "KV_ENDPOINTS", "KV_IDENTITY", "KV_LOCK_TOKEN", "KVGATE_OPTIONS":
            os.environ.pop(name, None)
        os.environ.update(KV_CLUSTER=work + "/cluster", KVD_PROCEDURES=os.path.abspath(sys.argv[1] + "/procedures"))
        started = kvctl("cluster", "start", "--nodes", 3, "--partitions", 2, "--timeout=2m")
        try:
            pathlib.Path(work, "p.lua").write_text(PROGRAM)
            kvctl("procedures", "load", work + "/p.lua")
            kvctl("procedures", "use", "examples")
            gate = started["gate"]["http"]
            measure_space(gate, work, tags)
            measure_cpu(gate, [node["pid"] for node in started["nodes"]], rounds)
        finally:
            kvctl("cluster", "destroy")


if __name__ == "__main__":
    main()
