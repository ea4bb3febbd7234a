"""Popular libraries fail over and cache with the manual's settings, and a real Valkey agrees with what the other tests expect."""
import contextlib
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
import types
import unittest
from concurrent.futures import ThreadPoolExecutor

import test_sentinel
import test_tracking
from rig import PATIENCE_S, TIMED, Case, Gate, Wire, client, place, until

HERE = pathlib.Path(__file__).parent
# Each client, and the beginning of its row in the manual's table.
ROWS = {"redis-py": "redis-py", "celery": "Celery", "jedis": "Jedis", "go-redis": "go-redis", "rueidis": "rueidis",
        "ioredis": r"ioredis \S+ \| `socketTimeout", "ioredis-detector": r"ioredis \S+ \| `failoverDetector", "node-redis": "node-redis",
        "bullmq": r"BullMQ \S+ \| `socketTimeout", "bullmq-detector": r"BullMQ \S+ \| `failoverDetector"}
# These clients subscribe to +switch-master at every gateway, with so many connections.
SUBSCRIPTIONS = {"jedis": 1, "ioredis-detector": 1, "bullmq-detector": 2}
# A pause may exceed the manual's by this much.
MARGIN_S = 3
LONGEST_S = 3 * PATIENCE_S


class Clients(test_sentinel.Alone):
    cluster = ("--nodes", 1, "--partitions", 2)

    def start(self, name, *ports):
        words = ["node", HERE / "apps/failover.js"] if re.match("io|node|bull", name) else [sys.executable, "-B", "-W", "ignore", HERE / "apps/failover.py"]
        process = subprocess.Popen([*words, name, *map(str, ports)], env={**os.environ, "PYTHONPATH": str(HERE), "C_FORCE_ROOT": "1"}, process_group=0)
        self.addCleanup(process.wait)
        self.addCleanup(os.killpg, process.pid, signal.SIGKILL)

    def gates(self, count, *options, **streams):
        os.environ["KVGATE_OPTIONS"] = ""  # By default, these agree.
        gates = [Gate(*options, listeners=self.listeners, **streams) for _ in range(count)]
        for gate in gates:
            self.addCleanup(gate.process.kill)
        return gates

    def await_subscriptions(self, names, observer):
        """Libraries subscribe after their first command."""
        wire, count = Wire(observer.redis), sum(SUBSCRIPTIONS.get(name, 0) for name in names)
        until(lambda: wire("client", "list").count(b" sub=1 ") >= count)

    def arrival(self, name, gate):
        own = client(self.gate.redis)
        until(lambda: own.get("app:" + name) == b"%d" % gate.process.pid, pause_s=0.05)
        return time.monotonic()

    def pauses(self, fault):
        first, second = self.gates(2)
        names = os.environ.get("KV_LIBRARIES", " ".join(ROWS)).split()
        for name in names:
            self.start(name, place(first.redis)[1], place(second.redis)[1])
            self.arrival(name, first)
        self.await_subscriptions(names, second)
        wire = Wire(second.redis)
        until(lambda: any(b"$%d" % place(first.redis)[1] in each for each in wire("sentinel", "sentinels", "kv")[1:]))
        began = time.monotonic()
        first.process.send_signal(fault)

        def pause(name):
            while time.monotonic() < began + LONGEST_S:
                with contextlib.suppress(TimeoutError):
                    return round(self.arrival(name, second) - began, 1)
            return float("inf")

        with ThreadPoolExecutor(len(names)) as pool:
            found = dict(zip(names, pool.map(pause, names)))
        print(fault.name, found)
        return found

    def check(self, fault, column):
        manual = (HERE.parents[1] / "docs/operations/proxies.md").read_text()
        for name, pause_s in self.pauses(fault).items():
            with self.subTest(name):
                promised_s = int(re.search(r"\d+", re.search(rf"^\| {ROWS[name]}.*", manual, re.M)[0].split("|")[column])[0])
                self.assertLess(pause_s, promised_s + MARGIN_S if TIMED else LONGEST_S)


class Stopped(Clients):
    def test_clients_go_on_within_two_seconds(self):
        for name, pause_s in self.pauses(signal.SIGTERM).items():
            self.assertLess(pause_s, 2 if TIMED else PATIENCE_S, name)


class Killed(Clients):
    def test_pauses_are_those_of_the_manual(self):
        self.check(signal.SIGKILL, -3)


class Frozen(Clients):
    def test_pauses_are_those_of_the_manual(self):
        self.check(signal.SIGSTOP, -2)


class Bystanders(Clients):
    def test_an_announcement_hardly_disturbs_the_clients_of_a_healthy_gateway(self):
        """Gateways that agree announce nothing while their master is healthy."""
        log = self.enterContext(tempfile.NamedTemporaryFile())
        used, other = self.gates(2, test_sentinel.ALONE, stderr=log)
        own, names = client(self.gate.redis), ("jedis", "ioredis-detector", "bullmq-detector", "rueidis")
        for name in names:
            self.start(name, place(used.redis)[1], place(other.redis)[1])
            self.arrival(name, used)
        self.await_subscriptions(names, used)
        until(lambda: f"watching the gateway {other.redis} " in pathlib.Path(log.name).read_text())
        events = Wire(used.redis)
        events("subscribe", "+switch-master")
        other.process.send_signal(signal.SIGSTOP)
        events.read()
        for _ in range(10):
            own.delete(*("app:" + name for name in names))
            began = time.monotonic()
            self.assertLess(max(self.arrival(name, used) for name in names) - began, 1 if TIMED else PATIENCE_S)


class Caches(Case):
    listeners = ("redis",)

    def test_a_library_reads_its_own_writes_and_hears_of_others(self):
        for library in ("node-redis", "glide"):
            with self.subTest(library):
                ports = [str(place(address)[1]) for address in (self.gate.redis, self.started["redis"])]
                found = json.loads(subprocess.run(["node", HERE / "apps/caches.js", library, *ports], stdout=subprocess.PIPE, check=True,
                                                  timeout=2 * PATIENCE_S).stdout)
                print(library, found)
                self.assertEqual(found["old"], 0)
                self.assertGreater(found["hits"], 200)


class Valkey(test_tracking.ReadKeys, Clients):
    """The comparisons with Redis hold with conda-forge's Valkey too."""

    @classmethod
    def setUpClass(cls):
        found = subprocess.run(["bash", "-ec", ". tests/operate/kubernetes/tools.sh; use_valkey >&2; command -v valkey-server"],
                               cwd=HERE.parents[1], stdout=subprocess.PIPE, text=True)
        if found.returncode == 77:
            raise unittest.SkipTest("micromamba is not installed")
        found.check_returncode()
        cls.valkey = found.stdout.strip()
        super().setUpClass()

    def serve(self, settings="", *options):
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        file = pathlib.Path(self.work, f"{port}.conf")
        file.write_text(f'bind 127.0.0.1\nport {port}\ndir {self.work}\nlogfile {port}.log\n{settings}\n')
        server = self.enterContext(subprocess.Popen([self.valkey, file, *options]))
        self.addCleanup(server.kill)

        def listens():
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        until(listens)
        return types.SimpleNamespace(process=server, port=port, redis=f"127.0.0.1:{port}")

    def original(self):
        return self.serve().redis

    def test_its_sentinel_sends_the_event_that_a_gateway_sends(self):
        old = self.serve("repl-diskless-sync-delay 0")
        new = self.serve(f"replicaof 127.0.0.1 {old.port}")
        until(lambda: client(new.redis).info("replication")["master_link_status"] == "up")
        sentinel = self.serve(f"sentinel monitor kv 127.0.0.1 {old.port} 1\nsentinel down-after-milliseconds kv 3000", "--sentinel")
        until(lambda: [each["master-link-status"] for each in client(sentinel.redis).sentinel_slaves("kv")] == ["ok"])
        events = Wire(sentinel.redis)
        events("subscribe", "+switch-master")
        self.start("jedis", sentinel.port)
        until(lambda: client(old.redis).get("app:jedis"))
        old.process.kill()
        self.assertEqual(events.read(), test_sentinel.switch(old, new))
        until(lambda: client(new.redis).get("app:jedis") == b"%d" % new.process.pid)
