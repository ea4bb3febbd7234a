"""One table: what every front end says about the same failure. The statuses are those of earlier releases, and the reason is the same."""
import json
import os
import pathlib
import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

import zmq

from rig import PATIENCE_S, Gate, Wire, hold_keys, kvctl, program, until
from web import WebCase, add_user

TIMEOUT = "--timeout=2s"
FRONTS = ("kvctl", "kvctl_pipe", "http_key", "http_txn", "http_pipe", "zeromq", "redis")

# For each failure and operation: a part of the reason, and the status of each front end. None: it has no such request.
TABLE = {
    ("locked key", "get"): ("has been locked for", "4", "LOCKED", "503 UNAVAILABLE", "503 UNAVAILABLE", "UNAVAILABLE", "UNAVAILABLE", "TRYAGAIN"),
    ("locked key", "put"): ("has been locked for", "4", "IN_DOUBT", "409 LOCKED", "504 IN_DOUBT", "IN_DOUBT", "IN_DOUBT", "TRYAGAIN"),
    ("stuck key", "get"): ("is stuck", "5", "UNAVAILABLE", "503 UNAVAILABLE", "503 UNAVAILABLE", "UNAVAILABLE", "UNAVAILABLE", "TRYAGAIN"),
    ("no majority", "get"): ("no answer from the group", "5", "UNAVAILABLE", "503 UNAVAILABLE", "503 UNAVAILABLE", "UNAVAILABLE", "UNAVAILABLE", "TRYAGAIN"),
    ("no majority", "put"): ("no answer from the group", "6", "IN_DOUBT", "504 IN_DOUBT", "504 IN_DOUBT", "IN_DOUBT", "IN_DOUBT", "INDOUBT"),
    ("overload", "put"): ("is overloaded", "5", "UNAVAILABLE", "503 UNAVAILABLE", "503 UNAVAILABLE", "UNAVAILABLE", "UNAVAILABLE", "TRYAGAIN"),
    ("full disk", "put"): ("disk", "8", "NO_SPACE", "503 NO_SPACE", "503 NO_SPACE", "NO_SPACE", "NO_SPACE", "TRYAGAIN"),
    ("lost lock", "put"): ("lock", "4", "LOCK_LOST", "410 LOCK_LOST", "410 LOCK_LOST", "LOCK_LOST", "LOCK_LOST", None),
    ("removed user", "get"): ("", "7", "REFUSED", "401 NO_LOGIN", "401 NO_LOGIN", "401 NO_LOGIN", "REFUSED", "NOAUTH"),
}


class Fronts:
    """Each method sends a get or put as the user of the test, and returns the status and the reason."""

    def __init__(self, case, op, key, token=None):
        self.case, self.op, self.key, self.token = case, op, key, token
        self.value = ["1"] * (op == "put")
        self.fields = {"lock_token": token} if token else {}
        self.line = {"op": op, "key": key, **dict(zip(["value"], self.value)), **self.fields}

    def run(self, *words, **options):
        return subprocess.run([program("kvctl"), *words, TIMEOUT, "--identity", self.case.identity], capture_output=True, text=True, **options)

    def kvctl(self):
        done = self.run(self.op, self.key, *self.value, *([f"--token={self.token}"] if self.token else []))
        return str(done.returncode), done.stderr

    def kvctl_pipe(self):
        answer = json.loads(self.run("pipe", input=json.dumps(self.line)).stdout)
        return answer.get("error"), answer.get("text", "")

    def http(self, method, path, body):
        response = self.case.send(method, path, body).getresponse()
        answer = json.load(response)
        self.case.assertEqual(response.headers["Retry-After"], "1" if response.status == 503 else None)
        return f"{response.status} {answer.get('error')}".removeprefix("200 "), answer.get("text", "")

    def http_key(self):
        return self.http(self.op.upper(), f"/v1/keys/{self.key}" + (f"?lock_token={self.token}" if self.token else ""), 1 if self.value else None)

    def http_txn(self):
        return self.http("POST", "/v1/txn", {"ops": [[self.op, self.key, *self.value]], **self.fields})

    def http_pipe(self):
        return self.http("POST", "/v1/pipe", self.line)

    def zeromq(self):
        with zmq.Context.instance().socket(zmq.REQ) as socket:
            socket.rcvtimeo, socket.linger = 1000 * PATIENCE_S, 0
            socket.connect(self.case.gate.zeromq)
            socket.send_json(self.line)
            answer = socket.recv_json()
        return answer.get("error"), answer.get("text", "")

    def redis(self):
        status, _, reason = self.case.wire("set" if self.value else "get", self.key, *self.value).decode().partition(" ")
        return status[1:], reason


class FailureCase(WebCase):
    """Node 1 has the oracle and partition 1, nodes 2 and 3 have partition 2, and node 4 has partition 3."""
    cluster = ("--nodes", 4, "--partitions", 3, "--secure")
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        directory = pathlib.Path(os.environ["KV_CLUSTER"])
        kvctl("cluster", "stop")
        subprocess.run(["rm", "-r", *directory.glob("node-*/data")], check=True)
        head = (directory / "cluster.yaml").read_text().split("\ngroups:")[0]
        groups = "".join(f"  - id: {group}\n    members: {members}\n" for group, members in enumerate([[1], [1], [2, 3], [4]]))
        (directory / "cluster.yaml").write_text(f"{head}\ngroups:\n{groups}")
        kvctl("cluster", "start", "--timeout=60s")
        rows = [line.split() for line in kvctl("where", *(f"key{i}" for i in range(400))).splitlines()]
        cls.keys = {partition: [row[0] for row in rows if row[1] == str(partition)] for partition in (1, 2, 3)}

    def setUp(self):
        self.user = self._testMethodName[-20:].replace("_", "")
        add_user(self.user, "writer")
        self.identity = kvctl("keygen", "user", self.user)
        self.gate = Gate(TIMEOUT, f"--anonymous={self.user}")
        self.addCleanup(self.gate.close)
        self.wire = Wire(self.gate.redis)
        for partition in (1, 2, 3):
            until(lambda: self.wire("set", self.keys[partition][0], 1) == b"+OK")

    def take(self, partition):
        """A key for each front end."""
        return [self.keys[partition].pop() for _ in FRONTS]

    def check(self, failure, op, keys, token=None):
        reason, *statuses = TABLE[failure, op]
        expected = {front: status for front, status in zip(FRONTS, statuses) if status is not None}
        with ThreadPoolExecutor(len(FRONTS)) as pool:
            answers = dict(zip(expected, pool.map(lambda front, key: getattr(Fronts(self, op, key, token), front)(), expected, keys)))
        with self.subTest(op=op, of="statuses"):
            self.assertEqual({front: status for front, (status, _) in answers.items()}, expected)
        with self.subTest(op=op, of="reasons"):
            self.assertEqual({front: text for front, (_, text) in answers.items() if reason not in text}, {})

    def lock(self, keys):
        token = kvctl("lock", *keys, "--ttl=10m", "-q", "--timeout=60s", "--identity", self.identity)
        self.addCleanup(kvctl, "unlock", token, "--timeout=60s", check=False, stderr=subprocess.DEVNULL)
        return token

    def restart(self, node, **environment):
        self.addCleanup(kvctl, "cluster", "restart", node, "--timeout=60s")
        kvctl("cluster", "restart", node, "--timeout=60s", env={**os.environ, **environment})

    def await_error(self, text, *words, **options):
        def has_it():
            seen.add(subprocess.run([program("kvctl"), *words, "--timeout=1s"], capture_output=True, text=True, **options).stderr)
            return any(text in error for error in seen)

        seen = set()
        with self.subTest(seen=seen):
            until(has_it)


class Failures(FailureCase):
    def test_the_manual_has_these_statuses(self):
        page = (pathlib.Path(__file__).parents[2] / "docs/use/retries.md").read_text()
        rows = re.findall(r"^\| ([a-z ]+), (get|put) \| (.*) \|$", page.replace("`", ""), re.M)
        self.assertGreaterEqual(len(rows), 7)
        for failure, op, cells in rows:
            statuses = dict(zip(FRONTS, TABLE[failure, op][1:]))
            self.assertEqual(cells.split(" | "), [statuses[front].split()[0] for front in ("kvctl", "http_key", "http_txn", "zeromq", "redis")])

    def test_a_locked_key(self):
        keys = self.take(1)
        self.lock(keys)
        self.check("locked key", "get", keys)
        self.check("locked key", "put", keys)

    def test_no_majority(self):
        self.addCleanup(kvctl, "cluster", "restart", 3, "--timeout=60s")
        kvctl("cluster", "kill", 3)
        self.await_error("UNAVAILABLE", "get", self.keys[2][0])
        self.check("no majority", "get", self.take(2))
        self.check("no majority", "put", self.take(2))
        self.assertEqual(self.expect(200, "GET", f"/v1/keys/{self.keys[2][0]}?stale=true"), 1)

    def test_overload(self):
        """The follower's disk is slow and then hangs, and the leader is too patient to resign. So its window fills."""
        self.restart(2, KVD_OPTIONS="--election-ms 60000")
        kvctl("leader", "transfer", 2, "--to", 2, "--timeout=60s")
        self.restart(3, KVD_OPTIONS="--election-ms 60000", KV_FAILPOINTS="wal.before_sync=delay:5@1+,wal.after_sync=delay:600000@40")
        self.addCleanup(kvctl, "cluster", "kill", 3)
        self.await_error("IN_DOUBT", "put", self.keys[2][0], "1")
        self.await_error("is overloaded", "put", self.keys[2][0], "-", "--read-files", input="x" * 1000000)
        self.check("overload", "put", self.take(2))

    def test_a_full_disk(self):
        if shutil.disk_usage(self.work).free >= 1 << 40:
            self.skipTest("the disk has more free space than the largest reserve")
        self.restart(4, KVD_OPTIONS="--reserve-mib 1048576")
        self.await_error("disk", "put", self.keys[3][0], "1")
        self.check("full disk", "put", self.take(3))

    def test_a_lost_lock(self):
        keys = self.take(1)
        token = self.lock(keys)
        kvctl("unlock", token)
        self.check("lost lock", "put", keys, token)

    def test_a_removed_user(self):
        kvctl("user", "remove", self.user)
        until(lambda: self.wire("get", self.keys[1][0]).startswith(b"-"))
        self.wire = Wire(self.gate.redis)
        self.check("removed user", "get", self.take(1))


class StuckKeys(FailureCase):
    """The held keys outlast the test, so it has a cluster of its own."""

    def test_a_stuck_key(self):
        keys = self.take(1)
        hold_keys(type(self), keys, behind=3)
        self.addCleanup(kvctl, "cluster", "resume", 4)
        kvctl("cluster", "pause", 4)
        self.await_error("is stuck", "get", keys[0])
        self.check("stuck key", "get", keys)
