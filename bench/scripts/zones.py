#!/usr/bin/env -S python3 -B
"""Calls that share one row, with three zones 20 ms apart (docs/bench/procedures.md)."""
import asyncio
import json
import time
from argparse import Namespace
from collections.abc import Callable, Iterator

import harness

FEE = "{platform}fee"
PROGRAM = """
function count() kv.put("n", (kv.get("n") or 0) + 1) end
function sell(fee) count() kv.put(fee, (kv.get(fee) or 0) + 1) end
function sell_add(fee) count() kv.add(fee, 1) end
"""
# What a caller sends at once, by its number.
Load = Callable[[int], list[list[str]]]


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


def rows(options: Namespace, port: int) -> Iterator[list[object]]:
    cases: list[tuple[str, int, Load, Load]] = [
        ("200 callers on one row; `SET` of 200 keys", 200,
         lambda _: [["kv.call", "{row}", "p.count"]], lambda own: [["set", f"{{row}}{own}", "1"]]),
        ("16 shops, `kv.get` and `kv.put` of the fee; `MULTI`", 16, sale("p.sell"), sale_by_txn),
        ("16 shops, `kv.add` to the fee; `MULTI`", 16, sale("p.sell_add"), sale_by_txn)]
    for name, callers, *loads in cases:
        calls, other = harness.interleaved(options.rounds, loads, lambda load: asyncio.run(
            rate(port, callers, load, options.seconds))).values()
        yield [name, calls, other, harness.ratios(calls, other)]


def main() -> None:
    options = harness.parser(__doc__, rounds=3, seconds=2).parse_args()
    with harness.cluster(options.bin, "--partitions", 2, "--zones=a,b,c",
                         "--delay=20ms") as kv:
        (kv.directory / "p.lua").write_text(PROGRAM, encoding="utf-8")
        kv.kvctl("procedures", "load", kv.directory / "p.lua")
        harness.table(["load; what it is compared with", "calls a second", "the other, a second",
                       "ratio"], rows(options, int(kv.gate["redis"].rsplit(":", 1)[1])))


if __name__ == "__main__":
    harness.main(main)
