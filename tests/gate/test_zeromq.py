"""The listener for ZeroMQ programs."""
import json
import pathlib
import subprocess
import sys
import time

import zmq

from rig import PATIENCE_S, Case, Wire, kvctl


class ZeroMQ(Case):
    cluster = (*Case.cluster, "--tags")

    def setUp(self):
        self.socket = zmq.Context.instance().socket(zmq.DEALER)
        self.socket.rcvtimeo = 1000 * PATIENCE_S
        self.socket.connect(self.gate.zeromq)

    def next(self):
        while (message := self.socket.recv_json()).get("event") == "quiet":
            pass
        return message

    def ask(self, **request):
        self.socket.send_json(request)
        return self.next()

    def test_the_example_works(self):
        example = pathlib.Path(__file__).parents[2] / "docs/examples/zeromq.py"
        self.assertEqual(subprocess.check_output([sys.executable, example, self.gate.zeromq], timeout=PATIENCE_S),
                         b"put: ok\nvisits: 1000\nseen: greeting hello\n")

    def answers_to(self, requests):
        for number, request in enumerate(requests):
            self.socket.send_json({"id": number, **request})
        return sorted((self.next() for _ in requests), key=lambda answer: answer["id"])

    def test_a_key_keeps_its_order_through_full_classes(self):
        """The requests are many more than the classes take, and each shares a key with one of another class."""
        keys = [f"o{n}" for n in range(8)]
        forms = (lambda key, other: {"op": "incr", "key": key},
                 lambda key, other: {"op": "txn", "ops": [["incr", key], ["get", other]]},
                 lambda key, other: {"op": "incr", "key": key})
        names = [keys[n * n % 5] for n in range(3000)]
        answers = self.answers_to([forms[n % 3](key, keys[5 + n % 2]) for n, key in enumerate(names)])
        for key in set(names):
            sums = [int(answer["rows"][0][1] if "rows" in answer else answer["result"]) for answer, name in zip(answers, names) if name == key]
            self.assertEqual(sums, list(range(1, len(sums) + 1)))

    def test_a_queue_on_one_key_that_moves_outlasts_the_timeout(self):
        gate = self.another_gate("--timeout=1s", listeners=("zeromq",))
        self.socket.disconnect(self.gate.zeromq)
        self.socket.connect(gate.zeromq)
        began, count = time.monotonic(), 500
        while time.monotonic() - began < 2:  # Each burst is larger, until one has taken two timeouts.
            began, count = time.monotonic(), 2 * count
            answers = self.answers_to([{"op": "txn", "ops": [["put", f"{{m}}{n}", "1"], ["incr", "{m}n"]]} for n in range(count)])
            self.assertEqual({answer["status"] for answer in answers}, {"ok"})

    def test_a_queue_on_one_key_delays_no_other_connection_and_no_holder(self):
        token = kvctl("lock", "{q}held", "--ttl=10m")
        for number in range(1500):
            self.socket.send_json({"id": number, "op": "incr", "key": "{q}held"})
        self.assertEqual(self.ask(id="holder", op="put", key="{q}held", value="10", lock_token=token)["id"], "holder")
        other = zmq.Context.instance().socket(zmq.DEALER)
        other.rcvtimeo = self.socket.rcvtimeo
        other.connect(self.gate.zeromq)
        other.send_json({"op": "get", "key": "{q}held", "stale": True})
        self.assertEqual((other.recv_json()["status"], self.socket.poll(0)), ("ok", 0))
        kvctl("unlock", token)
        self.assertEqual(sorted((answer["id"], int(answer["result"])) for answer in (self.next() for _ in range(1500))),
                         [(number, number + 11) for number in range(1500)])

    def test_clients_behind_a_broker_do_not_wait_for_each_other(self):
        token = kvctl("lock", "brokered", "--ttl=10m", "--shared")
        for client, request in ((b"\0\0\0\0\1", {"op": "put", "value": "new"}), (b"\0\0\0\0\2", {"op": "get"})):
            self.socket.send_multipart([client, b"", json.dumps({"key": "brokered", **request}).encode()])
        self.assertEqual(self.socket.recv_multipart()[0], b"\0\0\0\0\2")
        kvctl("unlock", token)
        self.assertEqual(json.loads(self.socket.recv_multipart()[2])["status"], "ok")

    def test_a_watch_ends_and_resumes(self):
        positions = self.ask(id=1, op="watch", prefix="w")["positions"]
        self.assertEqual([self.ask(id=1, op="unwatch")["status"] for _ in "12"], ["ok", "failed"])
        kvctl("put", "w", "missed")
        self.assertEqual(self.ask(id=2, op="watch", prefix={"hex": "77"}, **{"from": positions})["status"], "ok")
        self.assertEqual(self.next()["value"], "missed")

    def test_a_watch_without_a_prefix_shows_reserved_keys_only_on_request(self):
        reserved = "\0kvgate\0D\3key"
        for everything, expected in [(False, ["shown"]), (True, [reserved, "shown"])]:
            self.ask(id=1, op="watch", all=everything)
            kvctl("mput", "--encoding=hex", reserved.encode().hex(), "31", b"shown".hex(), "31")
            self.assertEqual(sorted(self.next()["key"] for _ in expected), expected)
            kvctl("put", "shown", "last")
            self.assertEqual(self.next()["value"], "last")
            self.assertEqual(self.ask(id=1, op="unwatch")["status"], "ok")

    def test_what_is_no_request_is_refused(self):
        self.socket.send_multipart([b"frame"] * 100)
        for junk in (b"", b"\xff", b"[" * 1000, b'{"op":"watch","prefix":5}', b'{"op":"watch","from":"x"}',
                     b'{"op":"watch","form":"1:1"}', b'{"op":"watch","all":"yes"}', b'{"op":"put","key":"a","value":"1","tll":5}',
                     b'{"op":"txn","ops":[["delete-range","",""]]}'):
            self.socket.send(junk)
            self.assertEqual(self.next()["status"], "failed")

    def test_http_is_not_taken_for_the_first_version_of_zmtp(self):
        wire, request = Wire(self.gate.zeromq), b'{"op":"put","key":"page","value":"1"}'
        wire.send(b"PUT /".ljust(ord("P") + 1, b"x") + bytes([len(request) + 1, 0]) + request)
        try:
            wire.file.read()
        except ConnectionError:
            pass
        self.assertIsNone(self.ask(op="get", key="page")["result"])
