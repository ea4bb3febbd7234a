"""A request means the same through every front end, and HTTP says it as standard clients understand it. test_failures.py has the failures."""
import http.client
import json
import os
import resource
import select
import signal
import socket
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote, urlencode

import zmq

from rig import PATIENCE_S, Gate, Wire, client, kvctl, ordered_commands, place, until
from web import WebCase

READS = 30


class RequestCase(WebCase):
    listeners = ("redis", "http", "zeromq")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)

    def lock(self, *keys):
        token = self.expect(201, "POST", "/v1/locks", {"keys": keys, "ttl": "10m"})["lock_token"]
        self.addCleanup(kvctl, "unlock", token, "--timeout=60s", check=False, stderr=subprocess.DEVNULL)
        return token


class Requests(RequestCase):
    def assert_unordered(self, read, calls=READS):
        """Partitions also order commands of their own, ten a second while a key can expire."""
        def adds_fewer_commands_than_reads():
            before = ordered_commands()
            for _ in range(calls):
                read()
            return ordered_commands() - before < READS

        until(adds_fewer_commands_than_reads)

    def test_a_read_is_not_ordered(self):
        redis, dealer = client(self.gate.redis), self.enterContext(zmq.Context.instance().socket(zmq.REQ))
        dealer.rcvtimeo, dealer.linger = 1000 * PATIENCE_S, 0
        dealer.connect(self.gate.zeromq)
        redis.set("plain", 1), redis.set("expiring", 1, ex=3600), redis.hset("hash", "f", 1), redis.rpush("list", 1), redis.zadd("zset", {"m": 1})
        for key in ("plain", "expiring"):
            self.assert_unordered(lambda: self.expect(200, "GET", "/v1/keys/" + key))
            self.assert_unordered(lambda: self.expect(200, "POST", "/v1/txn", {"ops": [["get", key]]}))
            for line in ({"op": "get", "key": key}, {"op": "mget", "keys": [key], "versions": True}, {"op": "txn", "ops": [["get", key]]}):
                self.assert_unordered(lambda: self.assertEqual(self.expect(200, "POST", "/v1/pipe", line)["status"], "ok"))
                self.assert_unordered(lambda: self.assertEqual((dealer.send_json(line), dealer.recv_json()["status"]), (None, "ok")))
                self.assert_unordered(lambda: kvctl("pipe", input=(json.dumps(line) + "\n") * READS), calls=1)
            for command in ("get", "strlen", "exists", "type", "ttl"):
                self.assert_unordered(lambda: redis.execute_command(command, key))
        self.assert_unordered(lambda: self.expect(404, "GET", "/v1/keys/absent"))
        self.assert_unordered(lambda: (redis.hgetall("hash"), redis.lrange("list", 0, -1), redis.zscore("zset", "m"), redis.mget("plain", "absent")))

    def test_a_stale_read_does_not_wait_for_a_lock(self):
        self.expect(201, "PUT", "/v1/keys/stale", 7)
        self.lock("stale")
        self.assertEqual(self.expect(200, "GET", "/v1/keys/stale?stale=true"), 7)

    def test_each_allowed_origin_is_allowed(self):
        gate = self.another_gate("--allow-origin=http://a.example", "--allow-origin=http://b.example")
        for origin, status in (("http://a.example", 404), ("http://b.example", 404), ("http://c.example", 403)):
            response = self.send("GET", "/v1/keys/absent", gate=gate, Origin=origin).getresponse()
            self.assertEqual((response.status, response.headers["Access-Control-Allow-Origin"] == origin), (status, status == 404))

    def test_a_lock_is_found_behind_a_page_of_others(self):
        for start in range(0, 3000, 500):
            self.lock(*(f"a/{start + i}" for i in range(500)))
        token = self.lock("z")
        self.assertIn(token, self.expect(409, "PUT", "/v1/keys/z", 1)["text"])
        self.assertIn(token, self.expect(409, "POST", "/v1/locks", {"keys": ["z", *map(str, range(100))]})["text"])
        for route in ("locks", "leases") * 10:
            self.expect(200, "DELETE", f"/v1/{route}/{token}")
            self.expect(404, "DELETE", "/v1/keys/z")
            token = self.expect(201, "POST", "/v1/locks", {"keys": ["z", *map(str, range(100))]})["lock_token"]

    def test_an_event_source_is_told_to_come_back(self):
        with socket.socket() as nobody:
            nobody.bind(("127.0.0.1", 0))
            gate = self.another_gate("--timeout=200ms", "--endpoints=%s:%d" % nobody.getsockname(), environment={"KV_CLUSTER": ""})
            self.expect(503, "GET", "/v1/watch", gate=gate)
            response = self.send("GET", "/v1/watch", gate=gate, Accept="text/event-stream").getresponse()
            self.assertEqual((response.status, response.headers.get_content_type()), (200, "text/event-stream"))
            self.assertRegex(response.read(), rb"(?m)^retry: \d+$")
            response = self.send("GET", "/v1/watch", gate=gate, Accept="text/event-stream", Last_Event_ID="1:2048,2:4096").getresponse()
            self.assertRegex(response.read(), rb"retry: \d+\nid: 1:2048,2:4096\n\n$")

    def test_a_cursor_survives_the_standard_encoding(self):
        keys = sorted(f"page/{letter}" for letter in " %+&=/#?~é")
        for key in keys:
            self.expect(201, "PUT", "/v1/keys/" + quote(key), 1)
        for reverse in (False, True):
            query, found = {"prefix": "page/", "limit": 3, "reverse": str(reverse).lower()}, []
            for _ in range(4):
                page = self.expect(200, "GET", "/v1/keys?" + urlencode(query))
                found += [row[0] for row in page["result"]]
                query["cursor"] = page.get("cursor")
            self.assertEqual((found, page["more"]), (sorted(keys, reverse=reverse), False))
        self.expect(400, "GET", "/v1/keys?cursor=page")

    def test_a_lease_needs_no_body(self):
        connection = http.client.HTTPConnection(*place(self.gate.http), timeout=PATIENCE_S)
        connection.request("POST", "/v1/leases")
        self.assertEqual(json.load(connection.getresponse())["ttl_ms"], 10000)

    def test_an_error_names_its_cause(self):
        etag = self.send("PUT", "/v1/keys/weak", 1).getresponse().headers["ETag"]
        self.assertIn("weak ETag", self.expect(412, "PUT", "/v1/keys/weak", 2, If_Match="W/" + etag)["text"])
        self.assertIn("480", self.expect(400, "GET", "/v1/watch?prefix=" + "p" * 481)["text"])

    def test_connections_share_clients(self):
        def put(number):
            connection = http.client.HTTPConnection(*place(gate.http), timeout=PATIENCE_S)
            for value in range(10):
                connection.request("PUT", f"/v1/keys/shared/{number}", str(value))
                connection.getresponse().read()
            connection.request("GET", f"/v1/keys/shared/{number}")
            return connection.getresponse().read()

        gate = self.another_gate("--timeout=60s")
        put(0)
        before = self.metric("kvgate_clients_opened_total", gate)
        with ThreadPoolExecutor(256) as pool:
            self.assertEqual(set(pool.map(put, range(256))), {b"9"})
        self.assertEqual(self.metric("kvgate_clients_opened_total", gate), before)


class Limits(RequestCase):
    """A limit is met with a refusal and one line of the log, and leaves room for what ends a wait."""

    def open_gate(self, environment=(), **more):
        self.log = self.enterContext(tempfile.TemporaryFile("w+"))
        endpoints = json.loads(kvctl("status", "-o", "json"))["nodes"][0]["endpoint"].removeprefix("tcp://")
        self.gate = Gate("--timeout=5m", "--endpoints=" + endpoints, stderr=self.log, environment={"KV_CLUSTER": "", **dict(environment)}, **more)
        self.addCleanup(self.gate.close)

    def logged(self, text):
        self.log.seek(0)
        return sum(text in line for line in self.log)

    def assert_refusal(self, connection, text):
        response = connection.getresponse()
        self.assertEqual((response.status, response.headers["Retry-After"]), (503, "1"))
        self.assertIn(text, json.load(response)["text"])
        connection.close()

    def crowd(self, key, count, text):
        """So many requests for a lock. Returns those that wait."""
        def are_settled():
            for descriptor, _ in answers.poll(0):
                answers.unregister(descriptor)
                self.assert_refusal(waiters.pop(descriptor), text)
            return sum(line.split()[:2] == [key, "waits"] for line in kvctl("locks").splitlines()) == len(waiters)

        waiters, answers = {}, select.poll()
        for number in range(count):
            connection = self.send("POST", "/v1/locks", {"key": key, "wait_ms": 600_000})
            waiters[connection.sock.fileno()] = connection
            answers.register(connection.sock, select.POLLIN)
            if number % 50 == 49:
                until(are_settled)
        until(are_settled)
        return list(waiters.values())

    def test_the_limit_on_waiting_locks(self):
        self.open_gate()
        self.lock("many")
        self.assertEqual(len(self.crowd("many", 520, "512 ")), 512)
        self.assertEqual(self.logged("512 "), 1)

    def test_waiting_locks_leave_files_to_the_holder(self):
        self.open_gate(preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 1024)))
        token = self.lock("files")
        waiters = self.crowd("files", 600, "open files")
        self.assertEqual(self.send("GET", "/livez").getresponse().status, 200)
        self.expect(200, "PUT", f"/v1/locks/{token}")
        self.expect(201, "PUT", f"/v1/keys/files?lock_token={token}", 1)
        self.expect(200, "DELETE", f"/v1/locks/{token}")
        granted, *_ = until_readable(waiters)
        self.assertEqual((granted.getresponse().status, self.logged("open files")), (201, 1))

    def test_the_limit_on_connections(self):
        self.open_gate()
        for _ in range(2400):
            self.enterContext(socket.create_connection(place(self.gate.http)))
        self.assert_refusal(self.send("GET", "/v1/keys/k"), "limit on connections")
        self.assertEqual((self.send("GET", "/livez").getresponse().status, self.logged("connections")), (200, 1))

    def test_a_burst_of_more_connections_than_can_be_refused(self):
        """Each is answered or closed. The limit of libmicrohttpd 0.9.75 deadlocks when it meets connections that were handed over together."""
        def status_of(connection):
            try:
                return connection.getresponse().status
            except ConnectionError:
                return None
            finally:
                connection.close()

        self.open_gate({"KV_MEMORY_MIB": "16"}, preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 1024)))
        for _ in range(144):  # all that get a thread; 32 more can be refused at once
            self.enterContext(socket.create_connection(place(self.gate.http)))
        for _ in range(50):
            self.gate.process.send_signal(signal.SIGSTOP)
            try:
                burst = [self.send("GET", "/v1/keys/k") for _ in range(100)]
            finally:
                self.gate.process.send_signal(signal.SIGCONT)
            self.assertLessEqual({status_of(connection) for connection in burst}, {404, 503, None})
        until(lambda: status_of(self.send("GET", "/livez")) == 200)

    def test_the_limit_on_threads(self):
        """It does not bind root."""
        self.open_gate(user=os.getuid() or 65534, cwd=os.environ["KV_BIN"], executable="./kvgate")
        self.assertEqual(Wire(self.gate.redis)("ping"), b"+PONG")
        limit = ["prlimit", f"--pid={self.gate.process.pid}"]
        subprocess.run([*limit, "--nproc=1:"], check=True, user=os.getuid() or 65534)
        for _ in range(3):
            self.assert_refusal(self.send("GET", "/v1/keys/k"), "threads")
        self.assertEqual((self.send("GET", "/livez").getresponse().status, self.logged("thread")), (200, 1))
        subprocess.run([*limit, "--nproc=%d:" % resource.getrlimit(resource.RLIMIT_NPROC)[0]], check=True, user=os.getuid() or 65534)
        self.expect(404, "GET", "/v1/keys/k")

    def test_a_long_wait_in_a_pipe_is_not_the_silence_of_its_client(self):
        """The gateway closes a connection after 30 s of silence."""
        self.open_gate()
        self.expect(201, "POST", "/v1/locks", {"key": "slow", "ttl": 34})
        self.assertEqual(self.expect(200, "POST", "/v1/pipe", {"op": "put", "key": "slow", "value": "1"})["status"], "ok")


def until_readable(connections):
    by_descriptor, answers = {connection.sock.fileno(): connection for connection in connections}, select.poll()
    for descriptor in by_descriptor:
        answers.register(descriptor, select.POLLIN)
    return [by_descriptor[descriptor] for descriptor, _ in answers.poll(1000 * PATIENCE_S)]
