"""A request has a bounded cost, and all requests together have a budget."""
import base64
import http.client
import json
import resource
import unittest
from concurrent.futures import ThreadPoolExecutor

from rig import PATIENCE_S, Case, Wire, client, kvctl, pack, place, until

MIB = 2**20


def status_bytes(gate, name):
    with open(f"/proc/{gate.process.pid}/status") as file:
        return int(file.read().split(name + ":")[1].split()[0]) * 1024


def start(gate, method, path, body=None, **headers):
    connection = http.client.HTTPConnection(*place(gate.http), timeout=PATIENCE_S)
    try:
        connection.request(method, path, body, {"Content-Type": "application/json", **headers})
    except ConnectionError:
        pass  # refused before the body had been sent
    return connection.getresponse()


class Memory(Case):
    has_passwords = True
    listeners = ("redis", "http")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        if status_bytes(cls.gate, "VmSize") > 2**40:
            raise unittest.SkipTest("a sanitizer has its own use of memory")
        for i in range(18):
            client(cls.gate.redis).set(f"v{i}", b"\xff" * MIB)
        client(cls.gate.redis).set("text", b"\x01" * MIB)

    def capped_gate(self, more_bytes):
        """With a hard limit on its heap, stacks and mappings."""
        gate = self.another_gate("--timeout=30s", listeners=self.listeners)
        most = status_bytes(gate, "VmData") + more_bytes
        resource.prlimit(gate.process.pid, resource.RLIMIT_DATA, (most, resource.getrlimit(resource.RLIMIT_DATA)[1]))
        return gate

    def assert_budget_is_free(self, gate):
        until(lambda: b"\nkvgate_http_body_bytes 0\n" in (text := start(gate, "GET", "/metrics").read()) and b"\nkvgate_reserved_bytes 0\n" in text)

    def test_one_request_takes_less_than_256_mib(self):
        gate = self.capped_gate(256 * MIB)
        self.assertEqual(start(gate, "POST", "/v1/txn", b'{"ops":[' + b"{}," * 5_000_000 + b"{}]}").status, 413)
        self.assertIn(b"at most", start(gate, "POST", "/v1/pipe", b'{"id":[' + b"[]," * 5_000_000 + b"0]}").read())
        long_id = json.dumps({"id": "x" * (16 * MIB - 100), "op": "scan", "from": "v", "limit": 99})
        for lines, count in [(long_id, 1), ('{"op":"scan","from":"v","limit":99}\n' * 5, 5), ('{"op":"mget","keys":["v0","v1"]}\n' * 8, 8)]:
            self.assertEqual(start(gate, "POST", "/v1/pipe", lines).read().count(b'"status":"ok"'), count)
        self.assert_budget_is_free(gate)
        print("peak of single requests:", status_bytes(gate, "VmHWM") // MIB, "MiB")

    def test_readers_that_do_not_read_share_a_budget(self):
        gate = self.capped_gate(640 * MIB)
        heavy = [("POST", "/v1/pipe", '{"op":"get","key":"text"}\n' * 64), ("GET", "/v1/keys?from=v&limit=99"),
                 ("POST", "/v1/txn", b'{"id":"' + b"x" * 15 * MIB + b'"}')] * 8

        def ask(request):
            try:
                response = start(gate, *request)
            except ConnectionError:
                return 503
            response.read(1)
            response.close()
            return response.status

        stalled = [start(gate, *heavy[0]) for _ in range(8)]
        self.assertEqual(start(gate, "PUT", "/v1/keys/small", "1").status, 201)
        for response in stalled:
            response.close()
        self.assertLessEqual(set(ThreadPoolExecutor(len(heavy)).map(ask, heavy)), {200, 400, 503})
        self.assert_budget_is_free(gate)
        print("peak of many requests:", status_bytes(gate, "VmHWM") // MIB, "MiB")

    def test_watchers_that_do_not_read_leave_room_for_others(self):
        def reserved():
            return int(start(gate, "GET", "/metrics").read().split(b"\nkvgate_reserved_bytes ")[1].split()[0])

        gate = self.another_gate("--timeout=30s", listeners=self.listeners)
        client(gate.redis).set("watched", b"\x01" * MIB)
        # Only watches that list or catch up have events of their own; test_watches.py has the others.
        watches = [http.client.HTTPConnection(*place(gate.http), timeout=PATIENCE_S) for _ in range(80)]
        for watch in watches:
            watch.request("GET", "/v1/watch?prefix=watched&list=true")
        until(lambda: reserved() > 200 * MIB)
        self.assertEqual(start(gate, "GET", "/v1/keys/watched").status, 200)
        self.assertLess(reserved(), 240 * MIB)
        for watch in watches:
            watch.close()

    def test_reads_that_wait_for_a_lock_leave_room_for_others(self):
        def metric(name):
            return int(start(gate, "GET", "/metrics").read().split(b"\n" + name + b" ")[1].split()[0])

        gate = self.another_gate("--timeout=5m", listeners=self.listeners)
        client(gate.redis).set("locked", "1")
        token = kvctl("lock", "locked", "--ttl", "5m", "-q").strip()
        waiting = [http.client.HTTPConnection(*place(gate.http), timeout=PATIENCE_S) for _ in range(120)]
        for connection in waiting:
            connection.request("GET", "/v1/keys/locked")
        until(lambda: metric(b"kvgate_http_requests_in_flight") >= len(waiting))
        until(lambda: metric(b"kvgate_reserved_bytes") < 30 * MIB)
        kvctl("unlock", token)
        self.assertEqual({connection.getresponse().read() for connection in waiting}, {b"1"})

    def test_many_short_keys_count_against_the_budget(self):
        def ask(number):
            wire = Wire(gate.redis)
            wire.send(request.replace(b"###", b"%03d" % number))
            return wire.read()

        gate = self.another_gate("--timeout=30s", listeners=self.listeners)
        request = pack("exists", *(f"###{i:x}" for i in range(16384)))
        self.assertEqual(set(ThreadPoolExecutor(300).map(ask, range(300))), {b":0"})
        self.assertLess(status_bytes(gate, "VmHWM"), 256 * MIB)

    def test_parsed_requests_do_not_wait_for_each_other(self):
        gate = self.another_gate("--timeout=5m", listeners=self.listeners)
        body = json.dumps({"ops": [["get", str(i)] for i in range(16384)]})
        self.assertEqual(set(ThreadPoolExecutor(32).map(lambda _: start(gate, "POST", "/v1/txn", body).status, range(32))), {200})

    def test_no_memory_for_a_password_is_not_a_wrong_password(self):
        kvctl("user", "add", "ann", "--role", "reader", "--password", "--yes", input="secret\n")
        gate, login = self.capped_gate(32 * MIB), {"Authorization": "Basic " + base64.b64encode(b"ann:secret").decode()}
        self.assertEqual(start(gate, "GET", "/", **login).status, 503)
        self.assertRegex(Wire(gate.redis)("auth", "ann", "secret"), b"^-TRYAGAIN")
        resource.prlimit(gate.process.pid, resource.RLIMIT_DATA, resource.getrlimit(resource.RLIMIT_DATA))
        self.assertEqual(start(gate, "GET", "/", **login).status, 200)
