"""The image's command stays within the least memory limit that the manual gives. A file stands in for the cgroup."""
import base64
import http.client
import json
import os
import pathlib
import re
import resource
import signal
import subprocess
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from rig import PATIENCE_S, Wire, pack, place, program, until
from test_container import free_port

MIB = 2**20
LIMIT = 256 * MIB


def status_bytes(pid, name):
    return int(re.search(name + r":\s+(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text())[1]) * 1024


def socket_bytes(ports):
    """What a cgroup is charged for the sockets that were accepted at these ports, and for the connections to the first one."""
    chosen = " or ".join([f"dport = :{ports[0]}", *(f"sport = :{port}" for port in ports)])
    listed = subprocess.run(["ss", "-tmnH", chosen], stdout=subprocess.PIPE, text=True, check=True).stdout
    return sum(int(size) for size in re.findall(r"[(,][rfw](\d+)", listed))  # received, reserved and unacknowledged


class MemoryLimit(unittest.TestCase):
    def setUp(self):
        work = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kv-limit-")))
        (work / "memory").mkdir()
        for name in ("memory.max", "memory/memory.limit_in_bytes"):
            (work / name).write_text(f"{LIMIT}\n")
        log = self.enterContext(open(work / "log", "w"))
        self.log, port = work / "log", free_port()
        launcher = subprocess.Popen([program("kvctl"), "cluster", "run", f"127.0.0.1:{port}", "127.0.0.1:0", "127.0.0.1:0"],
                                    cwd=work, stdout=log, stderr=log, env={**os.environ, "KV_CGROUP_ROOT": str(work), "KV_CLUSTER": ""})
        self.addCleanup(launcher.wait, PATIENCE_S)
        self.addCleanup(launcher.terminate)
        until(lambda: "\nhttp http://" in (work / "log").read_text())
        if status_bytes(launcher.pid, "VmSize") > 2**40:
            self.skipTest("a sanitizer has its own use of memory")
        self.assertIn("memory limit 128 MiB", (work / "log").read_text())
        self.redis, self.http = re.findall(r"^(?:redis|http) (.*)$", (work / "log").read_text(), re.M)
        self.ports = [port, place(self.redis)[1], place(self.http)[1]]
        self.password = (work / "kv-cluster/gate/password").read_text()
        self.pids = [launcher.pid, *(int((work / "kv-cluster" / name / "pid").read_text()) for name in ("node-1", "gate"))]

    def assert_within_limit(self, load):
        """The kernel can take back the pages of mapped files, so only anonymous memory and socket buffers count. Returns the gateway's."""
        def watch():
            while not done.wait(0.005):
                peaks[:] = (max(peak, status_bytes(pid, "RssAnon")) for peak, pid in zip(peaks, self.pids))

        def watch_sockets():
            most = 0, 0
            while not done.wait(0.02):
                sockets = socket_bytes(self.ports)
                most = max(most, (sockets + sum(status_bytes(pid, "RssAnon") for pid in self.pids), sockets))
            return most

        done, peaks = threading.Event(), [0] * len(self.pids)
        with ThreadPoolExecutor(2) as pool:
            watcher, socket_watcher = pool.submit(watch), pool.submit(watch_sockets)
            try:
                load()
            finally:
                done.set()
            watcher.result()
        print("peaks of launcher, node and gateway, MiB:", [peak // MIB for peak in peaks])
        print("peak with sockets, and those, MiB:", [size // MIB for size in socket_watcher.result()])
        self.assertLess(sum(peaks), LIMIT)
        self.assertLess(socket_watcher.result()[0], LIMIT)
        return peaks[-1]

    def ask(self, method, path, body=None):
        connection = http.client.HTTPConnection(*place(self.http), timeout=PATIENCE_S)
        login = b"Basic " + base64.b64encode(f"gate:{self.password}".encode())
        try:
            connection.request(method, path, body, {"Authorization": login, "Content-Type": "application/json"})
        except ConnectionError:
            pass  # refused before the body had been sent
        response = connection.getresponse()
        return response.status, len(response.read())

    def benchmark(self, options):
        words = f"redis-benchmark -p {self.ports[1]} --user gate -a {self.password} -t set {options}"
        subprocess.run(words.split(), stdout=subprocess.DEVNULL, check=True, timeout=3 * PATIENCE_S)

    def test_a_flood_of_large_redis_values_is_served(self):
        self.assert_within_limit(lambda: self.benchmark("-c 50 -P 6 -d 1000000 -n 300 -r 1000"))

    def test_socket_buffers_shrink_as_connections_multiply(self):
        self.assert_within_limit(lambda: self.benchmark("-c 300 -P 2 -d 1000000 -n 600 -r 100"))

    def test_a_flood_of_small_redis_values_is_served(self):
        self.assertLess(self.assert_within_limit(lambda: self.benchmark("-c 1000 -d 80000 -n 4000 -r 100000")), LIMIT / 2)

    def test_small_redis_values_wait_beside_a_paused_node(self):
        def flood():
            os.kill(self.pids[1], signal.SIGSTOP)
            try:
                for wire in wires:
                    wire.send(pack("set", f"k{wire.socket.fileno()}", bytes(80000)))
                self.assertRegex(wires[0].read(), b"-INDOUBT|-TRYAGAIN")
            finally:
                os.kill(self.pids[1], signal.SIGCONT)
            self.assertIn(b"+OK", [wire.read() for wire in wires[1:]])

        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        wires = [Wire(self.redis) for _ in range(1000)]
        self.assertEqual({wire("auth", "gate", self.password) for wire in wires}, {b"+OK"})
        self.assertLess(self.assert_within_limit(flood), LIMIT / 2)

    def test_the_node_shrinks_the_buffers_of_its_clients(self):
        def buffers():
            listed = subprocess.run(["ss", "-tmnH", f"sport = :{self.ports[0]}"], stdout=subprocess.PIPE, text=True, check=True).stdout
            return [int(size) for size in re.findall(r",rb(\d+)", listed)]

        line = json.dumps({"op": "put", "key": "k", "value": "x" * 1000000}) + "\n"
        for _ in range(64):
            pipe = self.enterContext(subprocess.Popen([program("kvctl"), "pipe", "--timeout=60s", f"--cluster={self.log.parent}/kv-cluster"],
                                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
            print(line, end="", file=pipe.stdin, flush=True)
            self.assertEqual(json.loads(pipe.stdout.readline())["status"], "ok")
        until(lambda: max(buffers()) <= LIMIT / 2 / 8 / 64)

    def test_the_limit_is_named_when_a_child_is_killed(self):
        os.kill(self.pids[2], signal.SIGKILL)
        until(lambda: "kvgate has exited" in self.log.read_text())
        self.assertIn("memory limit of 256 MiB", self.log.read_text())

    def test_a_flood_of_large_http_values_is_served_or_refused(self):
        def flood():
            for method, body in (("PUT", bytes(MIB)), ("GET", None)):
                statuses = [status for status, _ in ThreadPoolExecutor(200).map(lambda _: self.ask(method, "/v1/keys/k", body), range(200))]
                self.assertLessEqual(set(statuses), {200, 201, 503})
                self.assertGreater(statuses.count(200), 20)

        self.assert_within_limit(flood)

    def test_watches_on_many_prefixes_open_at_once(self):
        def has_opened(watch):
            try:
                response = watch.getresponse()
            except ConnectionError:
                return False  # more than the gateway can refuse at once
            responses.append(response)
            self.assertIn(response.status, {200, 503})
            return response.status == 200 and any(line.startswith(b"id: ") for line in response)

        def flood():
            watches = [self.enterContext(closing(http.client.HTTPConnection(*place(self.http), timeout=PATIENCE_S))) for _ in range(4000)]
            for number, watch in enumerate(watches):
                watch.request("GET", f"/v1/watch?prefix=w/{number}/", headers={"Authorization": login})
            self.assertGreater(sum(map(has_opened, watches)), 100)

        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        responses, login = [], b"Basic " + base64.b64encode(f"gate:{self.password}".encode())
        self.assertEqual(self.ask("GET", "/v1/keys/k")[0], 404)
        self.assertLess(self.assert_within_limit(flood), LIMIT / 2)

    def test_requests_that_are_larger_than_the_budgets_are_served(self):
        wire = Wire(self.redis)
        wire("auth", "gate", self.password)
        for i in range(24):
            self.assertEqual((wire("set", f"v{i}", bytes(MIB)), wire("rpush", "list", bytes(MIB - 100))), (b"+OK", b":%d" % (i + 1)))
        self.assertEqual(len(wire("lrange", "list", 0, -1)), 25)
        self.assertEqual(self.ask("POST", "/v1/txn", json.dumps({"ops": [["get", "none"]], "id": "x" * 10 * MIB}))[0], 200)
        status, size = self.ask("GET", "/v1/keys?prefix=v&limit=99")
        self.assertEqual((status, size > 16 * MIB), (200, True))
