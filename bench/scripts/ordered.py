#!/usr/bin/env python3
"""What an ordered watch costs, relative to a plain one, on a default cluster.

usage: ordered.py BIN [ROUNDS]
"""
import contextlib
import json
import os
import select
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

PUTS = 400
LOAD = ["run", "-w", "put", "--no-load", "-o", "json"]


@contextlib.contextmanager
def running(*command: str) -> Iterator[None]:
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.terminate()


def delay_ms(port: int, ordered: bool) -> tuple[float, float]:
    """Return the median times from sending a put to its answer, and to its event."""
    with socket.create_connection(("127.0.0.1", port)) as watch, socket.create_connection(("127.0.0.1", port)) as writer:
        watch.sendall(b"GET /v1/watch?prefix=w/&ordered=%s HTTP/1.1\r\nHost: localhost\r\n\r\n" % str(ordered).lower().encode())
        time.sleep(0.5)
        watch.recv(65536)
        times: dict[socket.socket, list[float]] = {writer: [], watch: []}
        for number in range(PUTS):
            began = time.monotonic()
            writer.sendall(b"PUT /v1/keys/w/%d HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx" % (number % 16))
            awaited = [writer, watch]
            while awaited:
                for ready in select.select(awaited, [], [])[0]:
                    piece = ready.recv(65536)
                    if not piece:
                        sys.exit("the gateway has closed a connection")
                    if b"}" in piece:
                        times[ready].append(1000 * (time.monotonic() - began))
                        awaited.remove(ready)
            time.sleep(0.002)
        return statistics.median(times[writer]), statistics.median(times[watch])


def puts_per_s(programs: str, ordered: bool) -> float:
    with running(programs + "/kvctl", "watch", *["--ordered"] * ordered):
        output = subprocess.check_output([programs + "/kvbench", *LOAD, "-c", "64", "-s", "2"])
    return float(json.loads(output)["run"]["throughput"])


def measure(programs: str, port: int) -> dict[str, float]:
    result = {}
    for state in ("idle", "beside 5,000 puts a second"):
        with running(programs + "/kvbench", *LOAD, "-r", "5000", "-s", "60") if state != "idle" else contextlib.nullcontext():
            for kind in ("plain", "ordered"):
                answer_ms, event_ms = delay_ms(port, kind == "ordered")
                result[f"ms from a put's answer to its event, {state}: {kind}"] = event_ms - answer_ms
                result[f"ms from sending a put to its event, {state}: {kind}"] = event_ms
    result["puts beside an ordered watch of them, relative to a plain one"] = puts_per_s(programs, True) / puts_per_s(programs, False)
    return result


def main(programs: str, rounds: str = "5") -> None:
    with tempfile.TemporaryDirectory() as work:
        os.environ.update(KV_CLUSTER=work + "/cluster")
        for variable in "KV_ENDPOINTS", "KV_IDENTITY", "KV_LOCK_TOKEN", "KVGATE_OPTIONS":
            os.environ.pop(variable, None)
        started = json.loads(subprocess.check_output([programs + "/kvctl", "cluster", "start", "-o", "json"]))
        try:
            results = [measure(programs, int(started["gate"]["http"].rsplit(":", 1)[1])) for _ in range(int(rounds))]
        finally:
            subprocess.run([programs + "/kvctl", "cluster", "destroy"], check=True, stdout=subprocess.DEVNULL)
    for name in results[0]:
        figures = [result[name] for result in results]
        print(f"| {name} | {statistics.median(figures):.2f} ({min(figures):.2f}..{max(figures):.2f}) |")


if __name__ == "__main__":
    main(*sys.argv[1:3] or ["build/bin"])
