#!/usr/bin/env python3
"""Calls that share one row, with three zones 20 ms apart (docs/bench/lua.md).

usage: zones.py BIN [ROUNDS [SECONDS]]
"""
import asyncio
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

FEE = "{platform}fee"
PROGRAM = """
function count() kv.put("n", (kv.get("n") or 0) + 1) end
function sell(fee) count() kv.put(fee, (kv.get(fee) or 0) + 1) end
function sell_add(fee) count() kv.add(fee, 1) end
"""
# What a caller sends at once, by its number.
Load = Callable[[int], list[list[str]]]


def kvctl(*words: object) -> Any:
    command = [sys.argv[1] + "/kvctl", *map(str, words), "-o", "json"]
    return json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout or "null")


def sale(procedure: str) -> Load:
    return lambda shop: [["kv.call", f"{{shop{shop}}}", procedure, json.dumps(FEE), "borrow", FEE]]


def sale_by_txn(shop: int) -> list[list[str]]:
    return [["multi"], ["incr", f"{{shop{shop}}}n"], ["incr", FEE], ["exec"]]


async def read_reply(reader: asyncio.StreamReader) -> None:
    line = await reader.readline()
    assert line and not line.startswith(b"-"), line
    if line.startswith(b"$") and line != b"$-1\r\n":
        await reader.readexactly(int(line[1:]) + 2)
    for _ in range(int(line[1:]) if line.startswith(b"*") else 0):
        await read_reply(reader)


async def rate(port: int, callers: int, load: Load, seconds: float) -> float:
    async def caller(number: int) -> int:
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        commands, done = load(number), 0
        request = "".join(f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words) for words in commands)
        while time.monotonic() < began + seconds:
            writer.write(request.encode())
            for _ in commands:
                await read_reply(reader)
            done += 1
        writer.close()
        return done

    began = time.monotonic()
    return sum(await asyncio.gather(*map(caller, range(callers)))) / (time.monotonic() - began)


def spread(values: list[float], digits: int) -> str:
    return f"{statistics.median(values):.{digits}f} ({min(values):.{digits}f}..{max(values):.{digits}f})"


def measure(port: int, rounds: int, seconds: float) -> None:
    rows: list[tuple[str, int, Load, Load]] = [
        ("200 callers on one row; `SET` of 200 keys", 200, lambda _: [["kv.call", "{row}", "p.count"]], lambda own: [["set", f"{{row}}{own}", "1"]]),
        ("16 shops, `kv.get` and `kv.put` of the fee; `MULTI`", 16, sale("p.sell"), sale_by_txn),
        ("16 shops, `kv.add` to the fee; `MULTI`", 16, sale("p.sell_add"), sale_by_txn)]
    print("| load; what it is compared with | calls a second | the other, a second | ratio |\n|---|---|---|---|")
    for name, callers, *loads in rows:
        pairs = [[asyncio.run(rate(port, callers, load, seconds)) for load in loads] for _ in range(rounds)]
        print(f"| {name} | {spread([a for a, _ in pairs], 0)} | {spread([b for _, b in pairs], 0)} | {spread([a / b for a, b in pairs], 2)} |",
              flush=True)


def main() -> None:
    rounds, seconds = int((sys.argv[2:] or [3])[0]), float((sys.argv[3:] or [3])[0])
    with tempfile.TemporaryDirectory(prefix="kv-bench-") as work:
        for name in "KV_ENDPOINTS", "KV_IDENTITY", "KV_LOCK_TOKEN", "KVGATE_OPTIONS":
            os.environ.pop(name, None)
        os.environ["KV_CLUSTER"] = work + "/cluster"
        try:
            started = kvctl("cluster", "start", "--tags", "--zones=a,b,c", "--delay=20ms", "--timeout=60s")
            pathlib.Path(work, "p.lua").write_text(PROGRAM, encoding="utf-8")
            kvctl("procedures", "load", work + "/p.lua")
            measure(int(started["gate"]["redis"].rsplit(":", 1)[1]), rounds, seconds)
        finally:
            kvctl("cluster", "destroy")


if __name__ == "__main__":
    main()
