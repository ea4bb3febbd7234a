#!/usr/bin/env -S python3 -B
"""The CPU time of each feature through each interface, relative to libkv (docs/bench/README.md).

One caller repeats an operation. The time is that of the nodes, the gateway and our own client. For
HTTP and Redis this script is the client, and is not counted. --operations are for a small input.

The callers for libkv and the packages read lines of FEATURE TIMES KEYS PREFIX FILE, and answer
"done". A key is the prefix and five digits, and the file has the value.
"""
import contextlib
import http.client
import json
import random
import resource
import socket
import subprocess
import sys
from argparse import Namespace
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import harness
from harness import TOP, Cluster

CALLERS = TOP / "bench/scripts/callers"
INTERFACES = ["libkv", "kvctl", "HTTP", "Redis", "Python", "JavaScript", "Go"]
PAGE_ROWS = 1000


def text(size: int) -> bytes:
    """Return a JSON document of about this size, with quotes, escapes and other scripts."""
    item = {"name": "Zoë Müller", "city": "東京", "note": 'a "quoted" word\nand a line', "n": 47}
    return json.dumps([item] * (size // 100), ensure_ascii=False).encode()


def binary(size: int) -> bytes:
    return b"\xff" + random.Random(size).randbytes(size - 1)


class Load(NamedTuple):
    feature: str
    prefix: str
    key_count: int
    value: bytes

    def keys(self) -> list[str]:
        return [f"{self.prefix}{number:05}" for number in range(self.key_count)]

    def json_value(self) -> object:
        return {"hex": self.value.hex()} if self.value[0] == 0xff else self.value.decode()

    def txn(self) -> dict[str, object]:
        return {"ops": [["put", key, self.json_value()] for key in self.keys()]}


def loads(scale: int) -> dict[str, Load]:
    def row(title: str, feature: str, keys: int, value: bytes) -> tuple[str, Load]:
        return title, Load(feature, f"{feature}-{keys}-{len(value)}/", keys, value)

    return dict([row(f"get, {2 * scale} kB", "get", 1, text(2000 * scale)),
                 row(f"put, {2 * scale} kB", "put", 1, text(2000 * scale)),
                 row(f"txn, {20 * scale} binary puts", "txn", 20 * scale, binary(500)),
                 row(f"transact, {10 * scale} keys", "transact", 10 * scale, text(500)),
                 row(f"list, {90 * scale} rows", "list", 90 * scale, text(500)),
                 row(f"list, {90 * scale} binary rows", "list", 90 * scale, binary(600)),
                 row(f"watch, {20 * scale} changes", "watch", 20 * scale, text(500)),
                 row(f"lock, {5 * scale} keys", "lock", 5 * scale, text(100)),
                 row(f"call, {2 * scale} kB", "call", 1, text(2000 * scale))])


def require(is_good: bool, answer: object) -> None:
    if not is_good:
        raise harness.Failure(f"an operation has failed: {answer!r:.500}")


def read_line(process: "subprocess.Popen[str] | None") -> str:
    assert process and process.stdout
    return process.stdout.readline()


class Interface:
    features = {"get", "put", "txn", "transact", "list", "watch", "lock", "call"}

    def __init__(self, kv: Cluster, *command: object, **variables: str) -> None:
        self.kv = kv
        self.process = self.start(*command, **variables) if command else None

    def start(self, *command: object, **variables: str) -> "subprocess.Popen[str]":
        return self.kv.start(*command, env=self.kv.environment | variables, stdin=subprocess.PIPE,
                             stdout=subprocess.PIPE, stderr=None)

    def ask(self, line: str) -> str:
        assert self.process
        print(line, file=self.process.stdin, flush=True)
        return read_line(self.process)

    def repeat(self, load: Load, times: int) -> None:
        (file := self.kv.directory / "value").write_bytes(load.value)
        answer = self.ask(f"{load.feature} {times} {load.key_count} {load.prefix} {file}")
        require(answer == "done\n", answer)

    def cost_us(self, action: Callable[[], object]) -> float:
        """Count the servers, this interface's process, and the commands that have ended."""
        def seconds() -> dict[int, float]:
            pids = [*self.kv.pids(), self.kv.pid("gate")]
            pids += [self.process.pid] if self.process else []
            ended = resource.getrusage(resource.RUSAGE_CHILDREN)
            return harness.cpu_by_process(pids) | {0: ended.ru_utime + ended.ru_stime}

        before = seconds()
        action()
        return 1e6 * sum(after - before.get(pid, 0) for pid, after in seconds().items())


class Kvctl(Interface):
    """Locks and calls take a process each. Everything else goes through one `kvctl pipe`."""
    features = Interface.features - {"transact"}

    def repeat(self, load: Load, times: int) -> None:
        key, value = load.keys()[-1], load.json_value()
        requests: dict[str, object] = {
            "get": {"op": "get", "key": key}, "put": {"op": "put", "key": key, "value": value},
            "list": {"op": "scan", "from": load.prefix, "to": key + "~"}}
        request = requests.get(load.feature, load.txn() | {"op": "txn"})
        line = json.dumps(request, ensure_ascii=False)
        watch = None
        if load.feature == "watch":
            watch = self.start(self.kv.bin / "kvctl", "watch", load.prefix, "-o", "json",
                               "--count", times * load.key_count, "--timeout=60s")
            require("begins" in read_line(watch), "no watch")
        for _ in range(times):
            if load.feature == "lock":
                self.kv.run("kvctl", "lock", *load.keys(), "--", "true")
            elif load.feature == "call":
                self.kv.run("kvctl", "call", "{tag}", "p.echo", value)
            else:
                answer = self.ask(line)
                require('"status":"ok"' in answer[:100], answer)
            for _ in range(load.key_count if watch else 0):
                require(load.prefix in read_line(watch), "no change")
        if watch:
            watch.communicate()


class Http(Interface):
    features = Interface.features - {"transact"}

    def connect(self, stack: contextlib.ExitStack) -> http.client.HTTPConnection:
        connection = http.client.HTTPConnection(self.kv.gate["http"].split("//")[-1])
        return stack.enter_context(contextlib.closing(connection))

    def repeat(self, load: Load, times: int) -> None:
        def send(method: str, path: str, body: Any = None) -> bytes:
            body = json.dumps(body, ensure_ascii=False).encode() if method == "POST" else body
            connection.request(method, "/v1/" + path, body, {"Content-Type": "application/json"})
            response = connection.getresponse()
            answer = response.read()
            require(response.status < 300, answer)
            return answer

        def watch() -> None:
            send("POST", "txn", load.txn())
            for _ in range(load.key_count):
                require(any(load.prefix.encode() in line for line in events), "no change")

        features: dict[str, Callable[[], object]] = {
            "get": lambda: send("GET", "keys/" + load.keys()[-1]),
            "put": lambda: send("PUT", "keys/" + load.keys()[-1], load.value),
            "txn": lambda: send("POST", "txn", load.txn()),
            "list": lambda: send("GET", "keys?prefix=" + load.prefix),
            "lock": lambda: send("DELETE", "locks/" + json.loads(
                send("POST", "locks", {"keys": load.keys()}))["lock_token"]),
            "call": lambda: send("POST", "call", {"tag": "{tag}", "procedure": "p.echo",
                                                  "argument": load.json_value()}),
            "watch": watch}
        with contextlib.ExitStack() as stack:
            connection = self.connect(stack)
            if load.feature == "watch":
                watcher = self.connect(stack)
                watcher.request("GET", "/v1/watch?prefix=" + load.prefix)
                events = stack.enter_context(watcher.getresponse())
                events.readline()
            for _ in range(times):
                features[load.feature]()


class Redis(Interface):
    """A listing is KEYS and MGET, and a watch gets keyspace notifications, which have no values."""
    features = Interface.features - {"lock"}

    def connect(self, stack: contextlib.ExitStack) -> Callable[..., list[Any]]:
        host, port = self.kv.gate["redis"].split(":")
        connection = stack.enter_context(socket.create_connection((host, int(port))))
        replies = stack.enter_context(connection.makefile("rb"))

        def read() -> Any:
            line = replies.readline()
            require(line[:1] not in b"-" and line[1:3] != b"-1", line)
            if line[:1] == b"*":
                return [read() for _ in range(int(line[1:]))]
            return replies.read(int(line[1:]) + 2)[:-2] if line[:1] == b"$" else line

        def send(*commands: Sequence[str | bytes]) -> list[Any]:
            """Without a command, wait for a notification."""
            words = [[w.encode() if isinstance(w, str) else w for w in one] for one in commands]
            connection.sendall(b"".join(b"*%d\r\n" % len(one) + b"".join(
                b"$%d\r\n%s\r\n" % (len(word), word) for word in one) for one in words))
            return [read() for _ in commands or [()]]
        return send

    def repeat(self, load: Load, times: int) -> None:
        keys = load.keys()
        txn: list[Sequence[str | bytes]] = [
            ["multi"], *(("set", key, load.value) for key in keys), ["exec"]]
        features: dict[str, Callable[[], object]] = {
            "get": lambda: send(["get", keys[-1]]),
            "put": lambda: send(["set", keys[-1], load.value]),
            "txn": lambda: send(*txn),
            "transact": lambda: (send(["watch", *keys], ["mget", *keys]), send(*txn)),
            "list": lambda: send(["mget", *send(["keys", load.prefix + "*"])[0]]),
            "call": lambda: send(["kv.call", "{tag}", "p.echo", load.value]),
            "watch": lambda: (send(*txn), [subscriber() for _ in keys])}
        with contextlib.ExitStack() as stack:
            send = self.connect(stack)
            if load.feature == "watch":
                send(["config", "set", "notify-keyspace-events", "K$"])
                stack.callback(send, ["config", "set", "notify-keyspace-events", ""])
                subscriber = self.connect(stack)
                subscriber(["psubscribe", f"__keyspace@0__:{load.prefix}*"])
            for _ in range(times):
                features[load.feature]()


def libkv(kv: Cluster) -> Interface:
    return Interface(kv, kv.bin / "kvcaller", ",".join(kv.addresses))


def connect(kv: Cluster, name: str) -> Interface:
    url = kv.gate["http"]
    if name == "Go":
        harness.run("go", "build", "-buildvcs=false", "-o", kv.directory / "caller", cwd=CALLERS)
    makers: dict[str, Callable[[], Interface]] = {
        "libkv": lambda: libkv(kv),
        "kvctl": lambda: Kvctl(kv, kv.bin / "kvctl", "pipe", "--timeout=60s"),
        "HTTP": lambda: Http(kv),
        "Redis": lambda: Redis(kv),
        "Python": lambda: Interface(kv, sys.executable, "-B", CALLERS / "caller.py", url,
                                    PYTHONPATH=str(TOP / "client/python")),
        "JavaScript": lambda: Interface(kv, "node", CALLERS / "caller.mjs", url),
        "Go": lambda: Interface(kv, kv.directory / "caller", url)}
    return makers[name]()


def row(title: str, costs: dict[str, list[float]], names: list[str]) -> list[object]:
    return [title, costs["libkv"],
            *(harness.ratios(costs.get(name, []), costs["libkv"]) for name in names[1:])]


def operation_rows(options: Namespace) -> Iterator[list[object]]:
    def measure(name: str) -> float:
        interface = interfaces[name]
        interface.repeat(load, 1 + times // 10)
        return interface.cost_us(lambda: interface.repeat(load, times)) / times

    with harness.cluster(options.bin, "--partitions", 2) as kv:
        (kv.directory / "p.lua").write_text("function echo(argument) return argument end")
        kv.kvctl("procedures", "load", kv.directory / "p.lua")
        interfaces = {name: connect(kv, name) for name in options.interfaces}
        repeats = options.operations, options.operations // 4 + 1
        for sizes in zip(loads(1).items(), loads(10).items()):
            for (title, load), times in zip(sizes, repeats):
                if load.feature not in options.features:
                    continue
                interfaces["libkv"].repeat(load._replace(feature="txn"), 1)
                names = [name for name, one in interfaces.items() if load.feature in one.features]
                costs = harness.interleaved(options.rounds, names, measure)
                yield row(title, costs, options.interfaces)


def bulk_costs(bin: Path, pages: int) -> dict[str, float]:
    """Return the costs of all rows, on a new cluster. libkv writes and lists them by pages."""
    with harness.cluster(bin, "--partitions", 2) as kv:
        caller, work = libkv(kv), kv.directory
        parts = [Load("txn", f"{page:04}/", PAGE_ROWS, text(300)) for page in range(pages)]

        def by_libkv(feature: str) -> None:
            for part in parts:
                caller.repeat(part._replace(feature=feature), 1)

        def restore() -> None:
            for node in 1, 2, 3:
                kv.run("kvd", "restore", "--config", work / "cluster/cluster.yaml", "--node", node,
                       "--dir", work / f"restored-{node}", work / "backup")

        steps: dict[str, Callable[[], object]] = {
            "write": lambda: by_libkv("txn"),
            "list": lambda: by_libkv("list"),
            "export": lambda: (work / "rows").write_text(kv.run("kvctl", "export")),
            "import": lambda: kv.kvctl("import", work / "rows"),
            "backup": lambda: kv.kvctl("backup", work / "backup"),
            "restore": restore}
        return {name: caller.cost_us(step) for name, step in steps.items()}


def bulk_rows(options: Namespace) -> Iterator[list[object]]:
    compared = {"import": "write", "export": "list", "backup": "list", "restore": "write"}
    features = [feature for feature in compared if feature in options.features]
    results = harness.interleaved(options.rounds if features else 0,
                                  (options.pages, 10 * options.pages),
                                  lambda pages: bulk_costs(options.bin, pages))
    for feature in features:
        for pages, rounds in results.items():
            costs = {"libkv": [one[compared[feature]] for one in rounds],
                     "kvctl": [one[feature] for one in rounds]}
            yield row(f"{feature}, {pages * PAGE_ROWS:,} rows", costs, options.interfaces)


def main() -> None:
    features = [*sorted(Interface.features), "import", "export", "backup", "restore"]
    parser = harness.parser(__doc__, rounds=3, operations=40, pages=5)
    parser.add_argument("--features", nargs="+", choices=features, default=features)
    parser.add_argument("--interfaces", nargs="+", choices=INTERFACES[1:], default=INTERFACES[1:])
    options = parser.parse_args()
    options.interfaces = ["libkv", *options.interfaces]
    harness.table(["operation", "libkv, us", *options.interfaces[1:]],
                  (one for rows in (operation_rows, bulk_rows) for one in rows(options)))


if __name__ == "__main__":
    harness.main(main)
