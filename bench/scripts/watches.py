#!/usr/bin/env python3
"""What idle HTTP watches cost a gateway, and how fast one change reaches them all.

usage: watches.py BIN [ROUNDS [WATCHES]]
"""
import http.client
import os
import pathlib
import resource
import socket
import statistics
import subprocess
import sys
import tempfile
import time

IDLE_S = 5  # every watch gets one quiet event
SETTLE_S = 2
GETS = 3000


def receive(watch: socket.socket, wanted: bytes) -> None:
    text = b""
    while wanted not in text:
        piece = watch.recv(4096)
        if not piece or b" 503 " in piece:
            sys.exit(f"a watch was closed or refused: {text + piece!r}")
        text += piece


def open_watch(port: int, prefix: int) -> socket.socket:
    watch = socket.create_connection(("127.0.0.1", port), timeout=60)
    watch.sendall(b"GET /v1/watch?prefix=w/%d/ HTTP/1.1\r\nHost: localhost\r\n\r\n" % prefix)
    receive(watch, b"id: ")
    return watch


def latency_s(port: int, method: str, key: str, count: int) -> float:
    connection, times = http.client.HTTPConnection("127.0.0.1", port), []
    for _ in range(count):
        began = time.monotonic()
        connection.request(method, "/v1/keys/" + key)
        response = connection.getresponse()
        response.read()
        assert response.status < 300, response.status
        times.append(time.monotonic() - began)
    return statistics.median(times)


def usage(pid: int) -> tuple[float, float]:
    """CPU time in seconds, and resident MiB."""
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().split()
    return (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK"), int(fields[23]) * os.sysconf("SC_PAGESIZE") / 2**20


def measure(pid: int, port: int, count: int) -> dict[str, float]:
    time.sleep(SETTLE_S)
    alone_s = latency_s(port, "GET", "k", GETS)
    watches = [open_watch(port, number % 1000) for number in range(count)]
    time.sleep(SETTLE_S)
    before_s, _ = usage(pid)
    time.sleep(IDLE_S)
    after_s, mib = usage(pid)
    beside_s = latency_s(port, "GET", "k", GETS)
    while watches:
        watches.pop().close()
    watches = [open_watch(port, 0) for _ in range(count)]
    began = time.monotonic()
    latency_s(port, "PUT", "w/0/k", 1)
    for watch in watches:
        receive(watch, b"data: ")
    return {"resident memory, MiB": mib, "CPU time while idle, % of a core": 100 * (after_s - before_s) / IDLE_S,
            "p50 of GETs, relative to none": beside_s / alone_s, "one change to all watches, s": time.monotonic() - began}


def main(programs: str, rounds: str = "3", count: str = "10000") -> None:
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with tempfile.TemporaryDirectory() as work:
        os.environ.update(KV_CLUSTER=work + "/cluster")
        for variable in "KV_ENDPOINTS", "KV_IDENTITY", "KV_LOCK_TOKEN", "KVGATE_OPTIONS":
            os.environ.pop(variable, None)
        subprocess.run([programs + "/kvctl", "cluster", "start"], check=True, stdout=subprocess.DEVNULL)
        gate = subprocess.Popen([programs + "/kvgate", "--http=127.0.0.1:0"], stdout=subprocess.PIPE)
        try:
            assert gate.stdout is not None
            port = int(gate.stdout.readline().rsplit(b":", 1)[1])
            latency_s(port, "PUT", "k", 1)
            results = [measure(gate.pid, port, int(count)) for _ in range(int(rounds))]
        finally:
            gate.terminate()
            subprocess.run([programs + "/kvctl", "cluster", "destroy"], check=True, stdout=subprocess.DEVNULL)
    for name in results[0]:
        figures = [result[name] for result in results]
        print(f"| {name} | {statistics.median(figures):.3g} ({min(figures):.3g}..{max(figures):.3g}) |")


if __name__ == "__main__":
    main(*sys.argv[1:4] or ["build/bin"])
