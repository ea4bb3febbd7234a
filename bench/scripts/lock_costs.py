#!/usr/bin/env python3
"""What a lock, a fenced write and an unlock cost, beside etcd (docs/bench/procedures.md).

usage: lock_costs.py ROUNDS BIN LIBKV.so

Each store has three nodes, and its clients are next to the node that leads.
"""
import collections
import concurrent.futures
import contextlib
import ctypes
import http.client
import json
import os
import pathlib
import queue
import socket
import statistics
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / "client/python"))
import kvclient  # noqa: E402
from failover import Etcd, Kv, request  # noqa: E402

DISTANCE_MS = 50
CONTENDERS = 8
SAMPLE_S = 2

Cycle = Callable[[], None]


def delayed(address: str) -> str:
    """Return an address that leads to this one, with a round trip of DISTANCE_MS."""
    listener = socket.create_server(("127.0.0.1", 0))

    def start(function: Callable[..., None], *arguments: object) -> None:
        threading.Thread(target=function, args=arguments, daemon=True).start()

    def receive(source: socket.socket, line: "queue.Queue[tuple[float, bytes]]") -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                line.put((time.monotonic() + DISTANCE_MS / 2000, data))

    def send(target: socket.socket, line: "queue.Queue[tuple[float, bytes]]") -> None:
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(OSError):
            while True:
                due, data = line.get()
                time.sleep(max(0, due - time.monotonic()))
                target.sendall(data)

    def accept() -> None:
        while True:
            with contextlib.suppress(OSError):
                ends = listener.accept()[0], socket.create_connection(("127.0.0.1", int(address.split(":")[1])))
                for source, target in ends, ends[::-1]:
                    line: queue.Queue[tuple[float, bytes]] = queue.Queue()
                    start(receive, source, line)
                    start(send, target, line)

    start(accept)
    return f"127.0.0.1:{listener.getsockname()[1]}"


class Pair(ctypes.Structure):
    """This is a kv_token, or a kv_bytes."""
    _fields_ = [("first", ctypes.c_uint64), ("second", ctypes.c_uint64)]


class Put(ctypes.Structure):
    """These are the fields of a kv_op up to its token, and room for the rest. That layout is released."""
    _fields_ = [("code", ctypes.c_int), ("key", Pair), ("unused", ctypes.c_byte * 160), ("token", Pair), ("rest", ctypes.c_byte * 64)]


def libkv_cycle(kv: Kv) -> Cycle:
    libkv, client, name = ctypes.CDLL(sys.argv[3]), ctypes.c_void_p(), ctypes.create_string_buffer(b"k")
    endpoint = json.loads(kv.kvctl("status", "-o", "json"))["nodes"][0]["endpoint"]
    assert libkv.kv_client_open(endpoint.encode(), None, ctypes.byref(client)) == 0

    def cycle() -> None:
        put = Put(code=2, key=Pair(ctypes.addressof(name), 1))
        assert libkv.kv_lock(client, ctypes.byref(put.key), 1, None, ctypes.byref(put.token)) == 0
        assert libkv.kv_execute(client, ctypes.byref(put), None) == 0
        assert libkv.kv_unlock(client, put.token) == 0
    return cycle


def python_cycle(kv: Kv) -> Cycle:
    client = kvclient.Client("http://" + kv.http)

    def cycle() -> None:
        with client.lock("k", ttl=60) as lock:
            client.put("k", "", lock=lock)
    return cycle


def etcd_cycle(etcd: Etcd) -> Cycle:
    connection = http.client.HTTPConnection(etcd.clients[etcd.leader])

    def post(path: str, **body: object) -> Any:
        connection.request("POST", "/v3/" + path, json.dumps(body))
        return json.load(connection.getresponse())

    lease = post("lease/grant", TTL=3600)["ID"]

    def cycle() -> None:
        key = post("lock/lock", name="aw==", lease=lease)["key"]
        is_held = {"key": key, "target": "CREATE", "result": "GREATER", "create_revision": 0}
        assert post("kv/txn", compare=[is_held], success=[{"request_put": {"key": "aw=="}}])["succeeded"]
        post("lock/unlock", key=key)
    return cycle


def entries_of(store: Kv | Etcd) -> int:
    if isinstance(store, Etcd):
        return int(request(store.clients[store.leader], "POST", "/v3/maintenance/status", {})["raftIndex"])
    groups = json.loads(store.kvctl("status", "-o", "json"))["groups"]
    return sum(max(member["commit"] for member in group["members"]) for group in groups)


def sample(store: Kv | Etcd, cycles: list[Cycle]) -> tuple[float, float]:
    """Return the milliseconds and the log entries for each cycle."""
    def repeat(cycle: Cycle) -> int:
        count = 0
        while time.monotonic() < began + SAMPLE_S:
            cycle()
            count += 1
        return count

    entries, began = entries_of(store), time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(len(cycles)) as threads:
        count = sum(threads.map(repeat, cycles))
    return 1000 * (time.monotonic() - began) / count, (entries_of(store) - entries) / count


def measure(is_distant: bool, cells: dict[str, dict[str, list[float]]]) -> None:
    os.environ["START"] = f"--zones a,b,c --delay {DISTANCE_MS}ms" if is_distant else ""
    with contextlib.ExitStack() as stack:
        kv, etcd = Kv(sys.argv[2], stack), Etcd(stack, delayed) if is_distant else Etcd(stack)
        kv.kvctl("leader", "prefer", 1)
        kv.choose_leader()
        etcd.choose_leader()
        makers: dict[str, tuple[Any, Callable[[Any], Cycle]]] = {"libkv": (kv, libkv_cycle), "Python": (kv, python_cycle), "etcd": (etcd, etcd_cycle)}
        cases = [(name, store, [make(store) for _ in range(CONTENDERS)]) for name, (store, make) in makers.items()]
        for cycle in (cycle for _, _, cycles in cases for cycle in cycles):
            cycle()
        for count in int(sys.argv[1]) * [1, CONTENDERS]:
            for name, store, cycles in cases:
                ms, entries = sample(store, cycles[:count])
                row = cells[f"{name} | {count}"]
                for column, value in ({"trips": ms / DISTANCE_MS} if is_distant else {"entries": entries, "ms": ms}).items():
                    row.setdefault(column, []).append(value)


def main() -> None:
    cells: dict[str, dict[str, list[float]]] = collections.defaultdict(dict)
    measure(False, cells)
    measure(True, cells)
    print("| client | contenders | log entries | ms on loopback | round trips between distant nodes |\n|---|---|---|---|---|")
    for name, row in cells.items():
        print("|", name, "|", " | ".join(f"{statistics.median(of):.1f} ({min(of):.1f}..{max(of):.1f})" for of in row.values()), "|")


main()
