"""Locks, leases, versions and ranges over HTTP."""
import json
import pathlib
import signal
import socket
import subprocess
import sys
import threading

from rig import PATIENCE_S, Gate, client, kvctl, until
from web import WebCase, add_user

EXAMPLE = pathlib.Path(__file__).parents[2] / "docs/examples/coordination.py"


class Locks(WebCase):
    def lock(self, *keys, gate=None, **fields):
        return self.expect(201, "POST", "/v1/locks", {"keys": keys, "ttl": "5m", **fields}, gate=gate)["lock_token"]

    def tokens_of(self, key):
        return [row["token"] for row in self.expect(200, "GET", "/v1/locks")["result"] if row["key"] == key]

    def test_a_lock_outlives_its_gateway_and_fences_every_kind_of_write(self):
        gate = Gate()
        token = self.lock("a", "b", gate=gate)
        gate.close()
        self.assertEqual(self.tokens_of("a"), [token])
        self.expect(409, "POST", "/v1/locks", {"key": "a"})
        self.expect(409, "PUT", "/v1/keys/a", 0)
        self.expect(410, "PUT", f"/v1/keys/other?lock_token={token}", 0)
        path = f"/v1/keys/a?lock_token={token}"
        requests = [(201, "PUT", path, 1), (200, "GET", path), (200, "DELETE", path),
                    (200, "POST", "/v1/txn", {"ops": [["incr", "a"], ["incr", "b"]], "lock_token": token}),
                    (200, "PUT", f"/v1/locks/{token}"), (200, "DELETE", f"/v1/locks/{token}")]
        for request in requests:
            self.expect(*request)
        self.expect(200, "PUT", "/v1/keys/a", 7)
        for _, *request in requests:
            self.assertEqual(self.expect(410, *request)["error"], "LOCK_LOST")
        self.assertEqual(self.expect(200, "GET", "/v1/keys/a?stale=true"), 7)
        line = {"op": "put", "key": "a", "value": "8"}
        self.assertEqual(self.expect(200, "POST", "/v1/pipe", {**line, "lock_token": token})["error"], "LOCK_LOST")
        answer = self.expect(200, "POST", "/v1/pipe", {**line, "token": token})
        self.assertEqual((answer["error"], "lock_token" in answer["text"]), ("BAD_REQUEST", True))
        self.assertEqual(self.expect(200, "GET", "/v1/keys/a?stale=true"), 7)

    def test_a_waiter_gets_the_lock_unless_it_gives_up_or_disconnects(self):
        tokens = [self.lock("w", shared=True) for _ in range(2)]
        self.expect(409, "POST", "/v1/locks", {"keys": ["w", "x"], "ttl": "5m", "wait_ms": 100})
        until(lambda: not self.tokens_of("x"))
        gone = self.send("POST", "/v1/locks", {"keys": ["w", "x"], "ttl": "5m", "wait_ms": 600_000})
        until(lambda: self.tokens_of("x"))
        gone.close()
        until(lambda: not self.tokens_of("x"))
        patient = self.send("POST", "/v1/locks", {"keys": ["w", "x"], "wait_ms": 600_000})
        until(lambda: self.tokens_of("x"))
        for token in tokens:
            self.expect(200, "DELETE", f"/v1/locks/{token}")
        self.assertEqual([json.load(patient.getresponse())["lock_token"]], self.tokens_of("w"))

    def test_a_caller_that_has_closed_holds_nothing_but_one_that_has_half_closed_gets_its_lock(self):
        gate = self.another_gate("--timeout=30s")
        gate.process.send_signal(signal.SIGSTOP)
        listening = self.send("POST", "/v1/locks", {"key": "half", "ttl": "10m"}, gate=gate)
        listening.sock.shutdown(socket.SHUT_WR)
        for i in range(10):
            self.send("POST", "/v1/locks", {"key": f"gone{i}", "ttl": "10m", "wait_ms": i % 2}, gate=gate).close()
        gate.process.send_signal(signal.SIGCONT)
        token = json.load(listening.getresponse())["lock_token"]
        until(lambda: not any(self.tokens_of(f"gone{i}") for i in range(10)))
        self.assertEqual(self.tokens_of("half"), [token])
        self.assertIn(token, self.expect(409, "POST", "/v1/locks", {"key": "half", "wait_ms": 1})["text"])

    def test_keys_end_with_their_lease(self):
        lease = self.expect(201, "POST", "/v1/leases", {"ttl": 300})["lease"]
        self.expect(201, "PUT", f"/v1/keys/l1?lease={lease}", 1)
        self.expect(200, "POST", "/v1/txn", {"ops": [["put", "l2", "1"]], "lease": lease})
        self.expect(400, "PUT", f"/v1/keys/l1?lease={lease}&ttl=5", 1)
        self.expect(200, "PUT", f"/v1/leases/{lease}", gate=self.another_gate())
        self.expect(200, "DELETE", f"/v1/leases/{lease}")
        until(lambda: client(self.gate.redis).exists("l1", "l2") == 0)
        self.expect(410, "PUT", f"/v1/leases/{lease}")
        self.assertEqual(self.expect(409, "PUT", f"/v1/keys/l1?lease={lease}", 1)["error"], "SESSION_ENDED")

    def test_a_doubtful_request_is_refused(self):
        for body in ({}, {"keys": []}, {"key": "k", "tll": 5}, {"key": "k", "ttl": 0}, {"key": "k", "ttl": 90000}, {"key": "k", "shared": 1}):
            self.expect(400, "POST", "/v1/locks", body)
        for token in ("", "0.0", "5", "5.1%00"):
            self.expect(400, "PUT", "/v1/keys/k?lock_token=" + token, 1)
        self.expect(400, "POST", "/v1/txn", {"ops": [["put", "k", "1"]], "lock_token": None})

    def example(self, *words):
        process = self.enterContext(subprocess.Popen([sys.executable, EXAMPLE, self.gate.http, *words],
                                                     stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
        self.addCleanup(process.kill)
        deadline = threading.Timer(2 * PATIENCE_S, process.kill)  # ends a readline
        deadline.start()
        self.addCleanup(deadline.cancel)
        return process

    def test_the_example_refuses_a_paused_leader_and_forgets_a_dead_service(self):
        seen = self.example("discover").stdout
        self.assertEqual(seen.readline(), "[]\n")
        service = self.example("register", "web")
        self.assertEqual(seen.readline(), "['services/web']\n")
        service.kill()
        ann = self.example("lead", "ann")
        self.assertEqual(ann.stdout.readline(), "ann leads\n")
        ann.send_signal(signal.SIGSTOP)
        bob = self.example("lead", "bob")
        self.assertEqual(bob.stdout.readline(), "bob leads\n")
        bob.kill()
        ann.send_signal(signal.SIGCONT)
        self.assertIn("expired", ann.stderr.readline())
        self.assertEqual(self.expect(200, "GET", "/v1/keys/schedule"), {"by": "bob"})
        self.assertEqual(seen.readline(), "[]\n")

    def test_the_largest_transaction_fits_and_ranges_and_versions_agree(self):
        keys = [f"r{i:05}" for i in range(16384)]
        self.expect(200, "POST", "/v1/pipe", {"op": "mput", "pairs": dict.fromkeys(keys, "0")})
        steps = [["cas", {"hex": key.encode().hex()}, {"hex": "30"}, {"hex": "31"}] for key in keys]
        self.assertEqual(self.send("POST", "/v1/txn", {"ops": steps}).getresponse().status, 200)
        kvctl("put", keys[1], 2)
        for query, wanted in (("", keys), ("reverse=true", keys[::-1]), ("snapshot=new", keys), ("versions=true", keys)):
            page = self.expect(200, "GET", "/v1/keys?prefix=r&limit=2000&" + query)
            self.assertEqual(([key for key, _ in page["result"]], page["more"]), (wanted[:2000], True))
        read = self.expect(200, "POST", "/v1/pipe", {"op": "mget", "keys": [keys[1], "none", keys[0]], "versions": True})
        self.assertEqual((read["result"], read["versions"]), (["2", None, "1"], [page["versions"][1], "", page["versions"][0]]))

    def test_a_bound_may_be_a_longest_key_and_a_zero_byte(self):
        first, second = "z" * 479 + "a", "z" * 479 + "b"
        client(self.gate.redis).mset({first: 1, second: 2})
        for query in ("", "reverse=true", "snapshot=new"):
            for bounds, wanted in ((f"from={first}%00", [second]), (f"from=z&to={first}%00", [first]), ("from=" + "%ff" * 480 + "%00", [])):
                self.assertEqual([key for key, _ in self.expect(200, "GET", f"/v1/keys?{bounds}&{query}")["result"]], wanted)
        self.assertEqual(self.expect(200, "DELETE", f"/v1/keys?from={first}%00&to={second}%00")["result"], 1)


class Rights(WebCase):
    cluster = (*WebCase.cluster, "--secure")

    def test_only_the_owner_or_an_admin_renews_or_ends(self):
        for user in (("ann", "writer"), ("bob", "writer", "--prefix", "bob/"), ("cy", "writer"), ("root", "admin")):
            add_user(*user)
        self.expect(403, "POST", "/v1/locks", {"key": "k"}, user="bob")
        for route, field, body in (("locks", "lock_token", {"key": "k"}), ("leases", "lease", {})):
            path = f"/v1/{route}/" + self.expect(201, "POST", "/v1/" + route, {"ttl": 300, **body}, user="ann")[field]
            for status, method, user in ((403, "PUT", "cy"), (403, "DELETE", "cy"), (200, "PUT", "ann"), (200, "DELETE", "root")):
                self.expect(status, method, path, user=user)


class Distant(WebCase):
    cluster = ("--nodes", 3, "--partitions", 2, "--zones", "a,b,c", "--delay", "100ms")

    def test_a_request_that_gives_up_before_it_is_ordered_keeps_no_lock(self):
        def lock(status, wait_ms):
            return self.expect(status, "POST", "/v1/locks", {"keys": ["w", "x"], "ttl": "5m", "wait_ms": wait_ms})

        token = lock(201, 0)["lock_token"]
        for zone in "ab":
            kvctl("leader", "prefer", zone, "--timeout=60s")
            for wait_ms in (1, 100):
                lock(409, wait_ms)
                self.expect(200, "DELETE", f"/v1/locks/{token}")
                token = lock(201, 20_000)["lock_token"]

    def test_a_caller_that_leaves_while_a_free_key_is_locked_keeps_no_lock(self):
        request = {"key": "free", "ttl": "5m", "wait_ms": 20_000}
        for _ in range(2):
            token = self.expect(201, "POST", "/v1/locks", request)["lock_token"]
            self.expect(200, "DELETE", f"/v1/locks/{token}")
            self.send("POST", "/v1/locks", request).close()
            self.expect(200, "GET", "/v1/locks")  # takes a round trip, so the next request comes second

    def test_a_withdrawal_follows_the_oracle_to_its_new_leader(self):
        def is_led_by(node):
            kvctl("leader", "transfer", 0, "--to", node, "--quiet", check=False)
            return json.loads(kvctl("status", "-o", "json", check=False))["groups"][0]["leader"] == node

        request = {"key": "moves", "ttl": "5m", "wait_ms": 20_000}
        token = self.expect(201, "POST", "/v1/locks", request)["lock_token"]
        for node in (3, 1):
            waiter = self.send("POST", "/v1/locks", {**request, "wait_ms": 600_000})
            until(lambda: sum(row["key"] == "moves" for row in self.expect(200, "GET", "/v1/locks")["result"]) == 2)
            until(lambda: is_led_by(node))
            waiter.close()
            self.expect(200, "DELETE", f"/v1/locks/{token}")
            token = self.expect(201, "POST", "/v1/locks", request)["lock_token"]
