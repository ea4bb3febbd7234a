"""The clients of stories/gateway_isolation.sh, whose cluster has partition 2 on nodes 4 to 6."""
import hashlib
import http.client
import socket
import tempfile
from concurrent.futures import ThreadPoolExecutor

import zmq

from rig import PATIENCE_S, Gate, Wire, client, hold_keys, kvctl, pack, place, until
from web import Web, events

FIELDS = {b"field%d" % i: b"x" * 100 for i in range(300)}
SCRIPTS = [f"return {i}" for i in range(8)]


def sha(script):
    return hashlib.sha1(script.encode()).hexdigest()


def http_status(gate, method, key):
    connection = http.client.HTTPConnection(*place(gate.http), timeout=PATIENCE_S)
    connection.request(method, "/v1/keys/" + key)
    return connection.getresponse().status


class Outage(Web):
    """A command that waited for partition 2 would take the gateway's timeout, which is longer than a client's patience."""

    @classmethod
    def setUpClass(cls):
        rows = [line.split() for start in range(0, 4000, 1000)
                for line in kvctl("where", *(f"key{start + i}" for i in range(1000))).splitlines()]
        cls.one, cls.dead, cls.three = ([row[0] for row in rows if row[1] == partition] for partition in "123")
        gate = Gate("--timeout=30s", "--paging=on")
        cls.addClassCleanup(gate.close)
        cls.hashes = [cls.one.pop() for _ in range(4)]
        together = client(gate.redis).pipeline()
        for key in cls.hashes[:2]:
            together.hset(key, mapping={**FIELDS, b"own": key})
        together.execute()
        with tempfile.TemporaryDirectory() as work:
            kvctl("export", work + "/all.jsonl", "--timeout=30s")
            kvctl("import", work + "/all.jsonl", "--timeout=30s")
        client(gate.redis).hset(cls.hashes[2], mapping={**FIELDS, b"own": cls.hashes[2]})
        gate.close()
        cls.stuck = cls.one.pop()
        hold_keys(cls, [cls.stuck], behind=2)
        kvctl("cluster", "pause", 4, 5, 6)

    def setUp(self):
        self.open_gate("--timeout=5m")

    def open_gate(self, timeout):
        self.gate = Gate(timeout, "--paging=on")
        self.addCleanup(self.gate.process.wait)
        self.addCleanup(self.gate.process.kill)
        self.wire = Wire(self.gate.redis)
        self.assertEqual(self.wire("set", self.one[0], "up"), b"+OK")

    def abandon(self, requests):
        """Each on a connection of its own. The PING makes the gateway take them one by one."""
        for request in requests:
            wire = Wire(self.gate.redis)
            wire.send(pack("ping") + request)
            wire.read()

    def assert_served(self):
        self.assertEqual(self.wire("set", self.one[0], "up"), b"+OK")
        self.assertEqual(self.wire("mget", self.one[0], self.three[0]), [b"*", b"$up", b"$-1"])
        self.assertEqual(self.wire("append", self.one[0], ""), b":2")

    def test_connections_begin_beside_scans_and_subscriptions(self):
        self.abandon([pack("scan", 0), pack("subscribe", "news"), pack("info", "keyspace")] * 8)
        self.assertEqual(self.wire("hello", 2)[:2], [b"*", b"$server"])
        self.assertEqual(self.wire("auth", "default", "any"), b"+OK")
        self.assertIn(b"redis_version", self.wire("info"))

    def test_a_write_in_a_slot_needs_only_its_own_partition(self):
        for slot, key in enumerate(self.dead[:200]):
            self.send("POST", f"/v1/txn?once={slot:032x}.1", {"ops": [["put", key, "x" * 10000]]})
        for slot, key in enumerate(self.three[-34:]):
            target = f"/v1/keys/{key}?once={slot:032x}"
            self.assertIn(self.send("PUT", target + ".2", 1).getresponse().status, (200, 201))
            self.expect(200, "POST", f"/v1/txn?once={slot:032x}.3", {"ops": [["put", key, "x" * 10000]]})
            self.expect(200, "DELETE", target + ".4")

    def test_abandoned_reads_leave_room(self):
        self.abandon(pack("get", key) for key in self.dead[:1000])
        self.assert_served()

    def test_abandoned_writes_leave_room(self):
        self.abandon(pack("mset", dead, 1, other, 1) for dead, other in zip(self.dead[:400], self.three[1:]))
        self.abandon(pack("set", key, 1) for key in self.dead[400:1200])
        self.assert_served()

    def test_abandoned_calls_leave_room(self):
        rows = [line.split() for line in kvctl("where", *("{tag%d}" % i for i in range(40))).splitlines()]
        tag = next(row[0] for row in rows if row[1] == "2")
        self.abandon([pack("kv.call", tag, "any")] * 1100)
        self.assert_served()

    def test_a_waiting_command_does_not_hold_its_other_keys(self):
        self.abandon([pack("rename", self.dead[0], self.one[0])] * 2 + [pack("append", self.dead[1], 1) + pack("get", self.one[0])])
        self.assert_served()

    def test_commands_that_share_a_batch_with_a_stuck_key_are_served(self):
        until(lambda: "stuck keys: 1" in kvctl("status", check=False))
        for command in ("set", "append"):
            self.open_gate("--timeout=5m")
            wire = Wire(self.gate.redis)
            wire.send(pack(command, self.one[1], 1) + pack(command, self.stuck, 1))
            self.assertIn(wire.read(), (b"+OK", b":2"))
        self.abandon([pack("rename", self.stuck, self.one[0])] * 8)
        self.assert_served()

    def test_small_collections_need_only_their_partition(self):
        redis = client(self.gate.redis)
        redis.hset(self.hashes[3], mapping={**FIELDS, b"own": self.hashes[3]})
        for key in self.hashes:
            self.assertEqual(redis.hgetall(key), {**FIELDS, b"own": key.encode()})
            self.assertEqual(redis.hdel(key, b"field1", b"field2"), 2)

    def test_waiting_http_requests_leave_room(self):
        def in_flight():
            connection = http.client.HTTPConnection(*place(self.gate.http), timeout=PATIENCE_S)
            connection.request("GET", "/metrics")
            return int(connection.getresponse().read().split(b"\nkvgate_http_requests_in_flight ")[1].split()[0])

        callers = [socket.create_connection(place(self.gate.http)) for _ in range(512)]
        for caller in callers:
            caller.sendall(b"GET /v1/keys/%s HTTP/1.1\r\nHost: localhost\r\n\r\n" % self.dead[0].encode())
        until(lambda: in_flight() == len(callers))
        until(lambda: http_status(self.gate, "GET", self.one[0]) == 200)
        for caller in callers:
            caller.close()
        until(lambda: in_flight() <= 64)

    def test_http_locks_need_only_their_partitions(self):
        self.open_gate("--timeout=5s")
        key = self.one[2]
        self.expect(503, "POST", "/v1/locks", {"keys": [key, self.dead[2]], "ttl": "5m"})
        self.open_gate("--timeout=5m")
        token = self.expect(201, "POST", "/v1/locks", {"key": key, "ttl": "5m", "wait_ms": 30_000})["lock_token"]
        self.expect(201, "PUT", f"/v1/keys/{key}?lock_token={token}", 1)
        self.expect(200, "PUT", f"/v1/locks/{token}")
        self.expect(200, "DELETE", f"/v1/locks/{token}")
        self.expect(200, "PUT", f"/v1/keys/{key}", 2)

    def test_http_watches_and_leases_go_on(self):
        key = self.three[-1]
        kvctl("cluster", "resume", 4, 5, 6)
        try:
            lease = self.expect(201, "POST", "/v1/leases", {"ttl": "5m"})["lease"]
            live = events(self.watch("prefix=" + key))
            self.expect(201, "PUT", f"/v1/keys/{key}?lease={lease}", 1)
            last = next(live)["id"]
        finally:
            kvctl("cluster", "pause", 4, 5, 6)
        resumed = events(self.watch(f"prefix={key}&from={last}"))
        self.expect(200, "PUT", f"/v1/leases/{lease}")
        self.expect(200, "DELETE", f"/v1/leases/{lease}")
        for changes in (live, resumed):
            self.assertEqual(next(changes)["event"], "deleted")

    def test_waiting_zeromq_requests_leave_room(self):
        dealer = zmq.Context.instance().socket(zmq.DEALER)
        dealer.rcvtimeo = dealer.sndtimeo = 1000 * PATIENCE_S
        dealer.linger = 0
        dealer.connect(self.gate.zeromq)
        for request in [{"op": "get", "key": self.dead[0]}] * 2000 + [{"op": "scan"}] * 100 + [{"op": "watch"}] * 2:
            dealer.send_json(request)
        dealer.send_json({"op": "get", "key": self.one[0]})
        self.assertEqual(dealer.recv_json()["result"], "up")

    def test_a_script_that_is_sent_again_runs_and_is_stored_after_the_return(self):
        def run(script):
            wire = Wire(self.gate.redis)
            self.assertRegex(wire("evalsha", sha(script), 0), b"^-NOSCRIPT")
            self.assertEqual(wire("script", "load", script), b"$" + sha(script).encode())
            return wire("evalsha", sha(script), 0)

        other = client(self.gate.redis)
        self.open_gate("--timeout=5s")
        self.assertEqual(list(ThreadPoolExecutor(8).map(run, SCRIPTS)), [b":%d" % i for i in range(8)])
        self.addCleanup(kvctl, "cluster", "pause", 4, 5, 6)
        kvctl("cluster", "resume", 4, 5, 6)
        until(lambda: all(other.script_exists(*map(sha, SCRIPTS))))
