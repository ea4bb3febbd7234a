"""The image's command stays within the least memory limit that the manual gives. A file stands in for the cgroup."""
import base64
import http.client
import json
import os
import pathlib
import re
import subprocess
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from rig import PATIENCE_S, Wire, place, program, until
from test_container import free_port

MIB = 2**20
LIMIT = 256 * MIB


def status_bytes(pid, name):
    return int(re.search(name + r":\s+(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text())[1]) * 1024


class MemoryLimit(unittest.TestCase):
    def setUp(self):
        work = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kv-limit-")))
        (work / "memory").mkdir()
        for name in ("memory.max", "memory/memory.limit_in_bytes"):
            (work / name).write_text(f"{LIMIT}\n")
        log = self.enterContext(open(work / "log", "w"))
        launcher = subprocess.Popen([program("kvctl"), "cluster", "run", f"127.0.0.1:{free_port()}", "127.0.0.1:0", "127.0.0.1:0"],
                                    cwd=work, stdout=log, stderr=log, env={**os.environ, "KV_CGROUP_ROOT": str(work), "KV_CLUSTER": ""})
        self.addCleanup(launcher.wait, PATIENCE_S)
        self.addCleanup(launcher.terminate)
        until(lambda: "\nhttp http://" in (work / "log").read_text())
        if status_bytes(launcher.pid, "VmSize") > 2**40:
            self.skipTest("a sanitizer has its own use of memory")
        self.assertIn("memory limit 128 MiB", (work / "log").read_text())
        self.redis, self.http = re.findall(r"^(?:redis|http) (.*)$", (work / "log").read_text(), re.M)
        self.password = (work / "kv-cluster/gate/password").read_text()
        self.pids = [launcher.pid, *(int((work / "kv-cluster" / name / "pid").read_text()) for name in ("node-1", "gate"))]

    def assert_within_limit(self, load):
        """The kernel can take back the pages of mapped files, so only anonymous memory counts."""
        def watch():
            while not done.wait(0.005):
                peaks[:] = (max(peak, status_bytes(pid, "RssAnon")) for peak, pid in zip(peaks, self.pids))

        done, peaks = threading.Event(), [0] * len(self.pids)
        with ThreadPoolExecutor(1) as pool:
            watcher = pool.submit(watch)
            try:
                load()
            finally:
                done.set()
            watcher.result()
        print("peaks of launcher, node and gateway, MiB:", [peak // MIB for peak in peaks])
        self.assertLess(sum(peaks), LIMIT)

    def ask(self, method, path, body=None):
        connection = http.client.HTTPConnection(*place(self.http), timeout=PATIENCE_S)
        login = b"Basic " + base64.b64encode(f"gate:{self.password}".encode())
        try:
            connection.request(method, path, body, {"Authorization": login, "Content-Type": "application/json"})
        except ConnectionError:
            pass  # refused before the body had been sent
        response = connection.getresponse()
        return response.status, len(response.read())

    def test_a_flood_of_large_redis_values_is_served(self):
        words = f"redis-benchmark -p {place(self.redis)[1]} --user gate -a {self.password} -t set -c 50 -P 6 -d 1000000 -n 300 -r 1000"
        self.assert_within_limit(lambda: subprocess.run(words.split(), stdout=subprocess.DEVNULL, check=True, timeout=3 * PATIENCE_S))

    def test_a_flood_of_large_http_values_is_served_or_refused(self):
        def flood():
            for method, body in (("PUT", bytes(MIB)), ("GET", None)):
                statuses = [status for status, _ in ThreadPoolExecutor(200).map(lambda _: self.ask(method, "/v1/keys/k", body), range(200))]
                self.assertLessEqual(set(statuses), {200, 201, 503})
                self.assertGreater(statuses.count(200), 20)

        self.assert_within_limit(flood)

    def test_requests_that_are_larger_than_the_budgets_are_served(self):
        wire = Wire(self.redis)
        wire("auth", "gate", self.password)
        for i in range(24):
            self.assertEqual((wire("set", f"v{i}", bytes(MIB)), wire("rpush", "list", bytes(MIB - 100))), (b"+OK", b":%d" % (i + 1)))
        self.assertEqual(len(wire("lrange", "list", 0, -1)), 25)
        self.assertEqual(self.ask("POST", "/v1/txn", json.dumps({"ops": [["get", "none"]], "id": "x" * 10 * MIB}))[0], 200)
        status, size = self.ask("GET", "/v1/keys?prefix=v&limit=99")
        self.assertEqual((status, size > 16 * MIB), (200, True))
