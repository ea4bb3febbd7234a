"""A crowded gateway begins nothing that nobody waits for, and keeps room for other users. Requests pile up behind a held lock."""
import json
import resource
import select
import subprocess

import zmq

from rig import PATIENCE_S, Wire, kvctl, pack, until
from web import WebCase, add_user

MIB = 2**20


class Overload(WebCase):
    cluster = (*WebCase.cluster, "--secure")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        add_user("heavy", "writer")
        add_user("light", "writer")

    def setUp(self):
        self.gate = self.another_gate("--timeout=5m", "--anonymous=heavy")
        self.locked = self.id()
        self.token = kvctl("lock", self.locked, "--ttl=10m", "-q", "--timeout=60s")
        self.addCleanup(kvctl, "unlock", self.token, "--timeout=60s", check=False, stderr=subprocess.DEVNULL)

    def in_flight(self):
        return self.metric("kvgate_http_requests_in_flight")

    def fill_memory(self):
        """Each request reserves room for four values."""
        backlog = [self.send("POST", "/v1/txn", {"ops": [["get", self.locked]] * 4}) for _ in range(40)]
        until(lambda: self.in_flight() == len(backlog) and self.metric("kvgate_reserved_bytes") > 215 * MIB)
        return backlog

    def test_a_request_that_waits_for_memory_ends_with_its_caller_or_its_time(self):
        def txn(key, **fields):
            return {"ops": [["put", key, "1"]] + [["get", "other"]] * 4, **fields}

        backlog = self.fill_memory()
        self.assertIn("timeout_ms", self.expect(503, "POST", "/v1/txn", txn("late", timeout_ms=100))["text"])
        gone = self.send("POST", "/v1/txn", txn("gone"))
        until(lambda: self.in_flight() == len(backlog) + 1)
        gone.close()
        until(lambda: self.in_flight() == len(backlog))
        kvctl("unlock", self.token)
        self.assertEqual({waiter.getresponse().status for waiter in backlog}, {200})
        self.assertEqual(self.expect(200, "POST", "/v1/pipe", {"op": "mget", "keys": ["late", "gone"]})["result"], [None, None])

    def test_a_zeromq_request_is_not_begun_after_its_time(self):
        dealer = self.enterContext(zmq.Context.instance().socket(zmq.DEALER))
        dealer.rcvtimeo, dealer.linger = 1000 * PATIENCE_S, 0
        dealer.connect(self.gate.zeromq)
        for _ in range(600):
            dealer.send_json({"op": "get", "key": self.locked})
        dealer.send_json({"id": "late", "op": "put", "key": self.locked, "value": "1", "timeout_ms": 1})
        dealer.send_json({"op": "partitions"})
        dealer.recv_json()
        kvctl("unlock", self.token)
        late, = (answer for answer in [dealer.recv_json() for _ in range(601)] if answer["id"] == "late")
        self.assertEqual((late["status"], late["error"]), ("failed", "BUSY"))
        self.expect(404, "GET", "/v1/keys/" + self.locked)

    def test_a_user_gets_memory_beside_the_backlog_of_another(self):
        self.fill_memory()
        self.expect(200, "POST", "/v1/txn", {"ops": [["get", "free"]] * 4}, user="light")

    def test_a_user_gets_a_place_beside_the_backlog_of_another(self):
        def has_filled(places):
            """A request is refused while earlier ones have not yet waited long enough to leave their places. Those have to
            connect to the cluster first, so a flood of further ones would only take their CPU time."""
            nonlocal batch
            refusals = answers.poll(0)
            for refused, _ in refusals:
                answers.unregister(refused)
                backlog.pop(refused).close()
            batch = max(1, batch // 2) if refusals else min(64, 2 * batch)
            for _ in range(min(batch, 512 + 1024 - len(backlog))):
                connection = self.send("GET", "/v1/keys/" + self.locked)
                backlog[connection.sock.fileno()] = connection
                answers.register(connection.sock, select.POLLIN)
            return self.in_flight() >= places

        answers, backlog, batch = select.poll(), {}, 64
        for places in range(512, 512 + 1024 + 1, 32):  # Each step has the whole patience.
            until(lambda: has_filled(places))
        response = self.send("GET", "/v1/keys/free").getresponse()
        self.assertEqual((response.status, response.headers["Retry-After"], json.load(response)["error"]), (503, "1", "BUSY"))
        self.expect(404, "GET", "/v1/keys/free", user="light")

    def test_a_large_redis_command_passes_the_backlog_of_another_user(self):
        def used():
            return int(light("info", "memory").split(b"used_memory:")[1].split()[0])

        light = Wire(self.gate.redis)
        self.assertEqual(light("auth", "light", "secret"), b"+OK")
        for _ in range(48):
            Wire(self.gate.redis).send(pack("append", self.locked, bytes(MIB - 1)))
        until(lambda: used() > 43 * MIB)
        self.assertEqual(light("set", "large", bytes(MIB // 2)), b"+OK")
