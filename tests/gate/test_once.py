"""A write with an Idempotency-Key takes effect at most once."""
import hashlib
import itertools
import json
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

import openapi
from rig import PATIENCE_S, Gate, client, kvctl, ordered_commands, until
from web import WebCase, add_user, events

PAY = {"id": 7, "guards": [["at-least", "from", 10]], "ops": [["incr", "from", -10], ["incr", "to", 10]], "else": [["incr", "bounced"]]}


class OnceCase(WebCase):
    def ask(self, key, method, path, body=None, **more):
        """The status, whether it is a repeat, the body, and the headers that describe a key."""
        connection = self.send(method, path, body, Idempotency_Key=f"{self.id()} {key}", **more)
        response = openapi.checked(method, path, json.dumps(body), connection.getresponse())
        headers = response.headers
        answer = response.status, headers["Idempotent-Replayed"] == "true", json.loads(response.read()), headers["ETag"], headers["Kv-End"]
        connection.close()
        return answer

    def twice(self, status, key, *request, between=lambda: None, **more):
        first = self.ask(key, *request, **more)
        self.assertEqual(first[:2], (status, False), first)
        between()
        self.assertEqual(self.ask(key, *request, **more), (status, True, *first[2:]))
        return first[2]


class Once(OnceCase):
    def test_a_payment_is_made_once_through_any_gateway_and_across_restarts(self):
        kvctl("mput", "from", 15, "to", 0)
        gates = [self.gate, self.another_gate("--timeout=30s")]
        with ThreadPoolExecutor(16) as pool:
            answers = list(pool.map(lambda gate: self.ask(1, "POST", "/v1/txn", PAY, gate=gate), gates * 8))
        self.assertEqual(sorted(answer[:2] for answer in answers), [(200, False)] + [(200, True)] * 15)
        self.assertEqual({answer[2]["guards_held"] for answer in answers}, {True})
        kvctl("cluster", "restart", 1, "--timeout=60s")
        first, = (answer[2] for answer in answers if not answer[1])
        self.assertEqual((first["rows"], self.ask(1, "POST", "/v1/txn", PAY)[2]), ([["from", "5"], ["to", "10"]], first))
        self.assertEqual(self.twice(200, 2, "POST", "/v1/txn", PAY)["rows"], [["bounced", "1"]])
        self.assertEqual(client(self.gate.redis).mget("from", "to", "bounced"), [b"5", b"10", b"1"])

    def test_every_repeat_has_the_results_however_early_it_comes(self):
        gates = [self.gate, self.another_gate("--timeout=30s")]
        for number in range(40):
            moved = f"n/{number % 5}"
            kvctl("put", moved, "away")
            kvctl("move", moved, "--to", 1 + number % 3)
            steps = [["delete-range", "", "!"]][:number % 2] + [["incr", f"n/{i}x"] for i in range(1 + number % 4)]
            steps += [["get", "absent"], ["version", "n/0x"], ["get", moved], ["delete", moved]][:number % 5]
            txn = {"guards": [["at-most", "n/0x", 20]], "ops": steps, "else": steps}
            with ThreadPoolExecutor(8) as pool:
                answers = list(pool.map(lambda gate, body=txn, key=number: self.ask(key, "POST", "/v1/txn", body, gate=gate), gates * 4))
            first, = (answer[2] for answer in answers if not answer[1])
            self.assertEqual([answer[2].get("rows") for answer in answers], [first["rows"]] * 8)
            with ThreadPoolExecutor(8) as pool:
                kvctl("mput", "r/a", 1, "r/b", 2)
                answers = list(pool.map(lambda gate, key=-1 - number: self.ask(key, "DELETE", "/v1/keys?prefix=r/", gate=gate), gates * 4))
            self.assertEqual([answer[2]["result"] for answer in answers], [2] * 8)

    def test_results_that_are_large_only_as_json_stay_with_the_write(self):
        client(self.gate.redis).set("binary", b"\xff" * 40000)
        first, repeat = (self.ask(1, "POST", "/v1/txn", {"ops": [["get", "binary"], ["incr", "drawn"]]})[2] for _ in range(2))
        self.assertTrue(repeat["rows"] == first["rows"])

    def test_a_repeat_names_the_branch_although_the_results_were_not_kept(self):
        kvctl("put", "large", "x" * 100000)
        for guard, held in ("exists", True), ("absent", False):
            steps = [["get", "large"], ["incr", "asked"]]
            txn = {"guards": [[guard, "large"]], "ops": steps, "else": steps}
            self.assertEqual(self.ask(guard, "POST", "/v1/txn", txn)[2]["guards_held"], held)
            status, repeated, answer, *_ = self.ask(guard, "POST", "/v1/txn", txn)
            self.assertEqual((status, repeated, answer["guards_held"], "rows" in answer), (200, True, held, False))

    def test_a_repeat_gets_the_first_outcome_whatever_has_happened_since(self):
        def change():
            kvctl("put", "k", "changed")

        def remove():
            kvctl("delete", "k")

        self.twice(404, 1, "DELETE", "/v1/keys/k", between=change)
        self.twice(412, 2, "PUT", "/v1/keys/k", 1, If_None_Match="*", between=remove)
        self.twice(201, 3, "PUT", "/v1/keys/k?ttl=1h", 1, between=change)
        self.twice(200, "long", "PUT", "/v1/keys/k?ttl=90d", 1)
        self.twice(200, "kept", "PUT", "/v1/keys/k?keep_ttl=true", 1, between=change)
        self.twice(200, 4, "PUT", "/v1/keys/k", 2, between=change)
        self.twice(200, 5, "PUT", "/v1/keys/k", 3, If_None_Match='"00", "11"', between=change)
        self.twice(200, 6, "DELETE", "/v1/keys/k", between=change)
        self.twice(409, 7, "POST", "/v1/txn", {"ops": [["put-if-absent", "k", "4"]]}, between=remove)
        self.assertFalse(self.twice(200, 8, "POST", "/v1/txn", {"guards": [["exists", "k"]], "ops": [["put", "k", "5"]]}, between=change)["guards_held"])
        self.assertEqual(self.twice(200, 9, "DELETE", "/v1/keys?from=k&to=k0", between=change)["result"], 1)
        self.assertEqual(kvctl("get", "k"), "changed")

    def test_a_key_is_for_one_request(self):
        self.ask(1, "PUT", "/v1/keys/one", 1)
        others = [("PUT", "/v1/keys/one", 2), ("PUT", "/v1/keys/two", 1), ("PUT", "/v1/keys/one?ttl=5", 1), ("DELETE", "/v1/keys/one"),
                  ("POST", "/v1/txn", PAY)]
        self.assertEqual([self.ask(1, *other)[0] for other in others] + [self.ask(1, "PUT", "/v1/keys/one", 1, If_Match="*")[0]], [422] * 6)
        self.assertEqual(kvctl("get", "one"), "1")
        quoted = self.send("PUT", "/v1/keys/one", 1, Idempotency_Key=f'"{self.id()} 1"').getresponse()
        self.assertEqual(quoted.headers["Idempotent-Replayed"], "true")

    def test_a_failure_that_may_pass_leaves_the_key_free(self):
        token = self.expect(201, "POST", "/v1/locks", {"key": "busy", "ttl": "5m"})["lock_token"]
        self.assertEqual(self.ask(1, "PUT", "/v1/keys/busy", 1)[:2], (409, False))
        self.assertEqual(self.ask(2, "PUT", f"/v1/keys/other?lock_token={token}", 1)[:2], (410, False))
        self.twice(201, 2, "PUT", f"/v1/keys/busy?lock_token={token}&ttl=1h", 1)
        self.twice(200, 3, "POST", "/v1/txn", {"ops": [["incr", "busy"]], "lock_token": token},
                   between=lambda: self.expect(200, "DELETE", f"/v1/locks/{token}"))
        self.assertEqual(kvctl("get", "busy"), "2")
        self.twice(200, 1, "PUT", "/v1/keys/busy", 1)

    def test_a_write_whose_gateway_has_died_is_not_repeated(self):
        gate, txn = Gate("--timeout=5m"), {"ops": [["incr", "lost"]]}
        self.send("POST", "/v1/txn", txn, gate=gate, Idempotency_Key=f"{self.id()} 1")
        until(lambda: client(self.gate.redis).get("lost"))
        gate.process.kill()
        gate.process.wait()
        status, repeated, answer, *_ = self.ask(1, "POST", "/v1/txn", txn)
        self.assertEqual((status, repeated, answer["guards_held"], kvctl("get", "lost")), (200, True, True, "1"))

    def test_a_receipt_counts_against_no_limit_and_takes_no_expiry(self):
        most = {"ops": [["incr", f"most/{i}"] for i in range(4096)]}
        self.assertEqual(self.expect(200, "POST", "/v1/txn", most)["status"], "ok")
        self.assertEqual([self.ask(1, "POST", "/v1/txn", most)[:2] for _ in range(2)], [(200, False), (200, True)])
        self.assertEqual(kvctl("get", "most/4095"), "2")
        self.twice(201, 2, "PUT", "/v1/keys/" + "k" * 480, "v" * (2**20 - 2))
        lease = self.expect(201, "POST", "/v1/leases", {"ttl": 300})["lease"]
        self.twice(201, 3, "PUT", f"/v1/keys/leased?lease={lease}", 1, between=lambda: self.expect(200, "DELETE", f"/v1/leases/{lease}"))
        self.twice(200, 4, "POST", "/v1/txn", {"ops": [["put", "brief", "1"]], "ttl_ms": 1},
                   between=lambda: until(lambda: not client(self.gate.redis).exists("brief", "leased")))
        self.assertEqual(self.ask(3, "PUT", f"/v1/keys/leased?lease={lease}", 1)[:2], (201, True))

    def test_a_step_lets_one_key_expire(self):
        self.expect(200, "POST", "/v1/txn", {"ops": [["put", key, "1"] for key in "xyz"] + [["expire", "x", 3600], ["expire", "y", "5m"]]})
        kvctl("txn", input="put w 1\nexpire w 2h\n")
        ends = [self.send("GET", "/v1/keys/" + key).getresponse().headers["Kv-End"] for key in "wxyz"]
        self.assertEqual([end and round((int(end) / 1000 - time.time()) / 300) for end in ends], [24, 12, 1, None])
        self.expect(404, "POST", "/v1/txn", {"ops": [["expire", "absent", 1]]})
        for ttl in (0, -1, "soon", 2**40, None):
            self.expect(400, "POST", "/v1/txn", {"ops": [["expire", "x", ttl]]})


class Outage(OnceCase):
    def test_a_payment_under_a_lock_that_was_refused_can_be_made_later(self):
        gate, outage = self.another_gate("--timeout=1s"), threading.Event()
        tokens = [self.expect(201, "POST", "/v1/locks", {"key": f"pay/{caller}", "ttl": "10m"})["lock_token"] for caller in range(48)]

        def pay(caller):
            """Returns the last request, and whether the first answer to it that was not 200 was a refusal."""
            for number in itertools.count(1):
                request = f"{caller} {number}", "POST", "/v1/txn", {"ops": [["incr", f"pay/{caller}"]], "lock_token": tokens[caller]}
                status = self.ask(*request, gate=gate)[0]
                if status != 200:
                    return request, number, status == 503
                if number == 20:
                    outage.set()

        with ThreadPoolExecutor(48) as pool:
            callers = [pool.submit(pay, caller) for caller in range(48)]
            self.assertTrue(outage.wait(PATIENCE_S))
            kvctl("cluster", "kill", 1)
            refused = [caller.result()[:2] for caller in callers if caller.result()[2]]
        kvctl("cluster", "restart", 1, "--timeout=60s")
        self.assertTrue(refused)
        for request, number in refused:
            until(lambda request=request: self.ask(*request)[0] == 200)
            self.assertEqual(self.ask(*request)[2]["rows"][0][1], str(number))


class Thaws(OnceCase):
    def test_a_write_that_is_repeated_across_a_thaw_takes_effect_once(self) -> None:
        def add(key: str, fields: dict[str, str], refused: threading.Semaphore) -> bool:
            request = key, "POST", "/v1/txn", {"ops": [["incr", key]], **fields}
            self.assertEqual(self.ask(*request)[0], 403)
            refused.release()
            until(lambda: self.ask(*request)[0] == 200, pause_s=0)
            return self.ask(*request)[2]["rows"] == [[key, "1"]]

        for turn in range(10):
            keys, refused = [f"thawed/{turn}/{i}" for i in range(24)], threading.Semaphore(0)
            token = self.expect(201, "POST", "/v1/locks", {"keys": keys[::2], "ttl": "10m"})["lock_token"]
            kvctl("freeze", "", "--yes", "--timeout=60s")
            with ThreadPoolExecutor(len(keys)) as pool:
                once = pool.map(add, keys, itertools.cycle([{"lock_token": token}, {}]), itertools.repeat(refused))
                self.assertTrue(all(refused.acquire(timeout=PATIENCE_S) for _ in keys))
                kvctl("freeze", "", "--off", "--timeout=60s")
                self.assertEqual(list(once), [True] * len(keys))

    def test_no_write_is_executed_while_its_receipt_is_frozen(self) -> None:
        requests = [("POST", "/v1/txn", {"ops": [["incr", "n"]]}), ("PUT", "/v1/keys/put", 1), ("DELETE", "/v1/keys?prefix=none"),
                    ("POST", "/v1/create", {"key": "created", "value": "1", "on": 1})]
        kvctl("freeze", "00", "--encoding=hex", "--timeout=60s")
        answers = [self.ask(key, *request)[0] for key, request in enumerate(requests)]
        read = self.ask("read", "POST", "/v1/txn", {"ops": [["get", "n"]]})[2]["rows"]
        kvctl("freeze", "00", "--encoding=hex", "--off", "--timeout=60s")
        self.assertEqual((answers, read), ([403] * len(requests), [["n", None]]))
        self.assertEqual(self.twice(200, 0, *requests[0])["rows"], [["n", "1"]])

    def test_a_freeze_that_allows_deletes_takes_their_receipts(self) -> None:
        for prefix in "", "old/":
            kvctl("mput", *(word for key in "abcd" for word in ("old/" + key, 1)))
            kvctl("freeze", prefix, "--allow-deletes", "--yes", "--timeout=60s")
            self.twice(200, prefix + "a", "DELETE", "/v1/keys/old/a")
            self.twice(200, prefix + "b", "DELETE", "/v1/keys?prefix=old/b")
            self.twice(200, prefix + "c", "POST", "/v1/txn", {"ops": [["get", "old/c"], ["version", "old/c"], ["delete", "old/c"]]})
            self.twice(200, prefix + "d", "POST", "/v1/txn", {"ops": [["expire", "old/d", 600]]})
            kvctl("freeze", prefix, "--off", "--timeout=60s")


class Hidden(OnceCase):
    def test_receipts_are_in_no_listing_watch_or_export(self):
        shared = events(self.watch("all=true"))
        until(lambda: self.metric("kvgate_http_watches") == 1 and self.metric("kvgate_reserved_bytes") == 0)
        self.twice(201, 1, "PUT", "/v1/keys/a", 1)
        self.twice(201, 2, "PUT", "/v1/keys/b", 1)
        self.assertEqual([next(shared)["key"] for _ in range(2)], ["a", "b"])
        own = self.expect(200, "GET", "/v1/keys?all=true")["result"]
        self.assertEqual([row[0] for row in own if "kvgate\0I" in row[0]], [])
        for query in ("all=true", "all=true&reverse=true", "all=true&snapshot=new", "from=%00kvgate"):
            self.assertCountEqual(self.expect(200, "GET", "/v1/keys?" + query)["result"], own)
        self.assertEqual(self.expect(200, "GET", "/v1/keys?all=true&count=true")["result"], len(own))
        listed = events(self.watch("all=true&list=true"))
        self.assertEqual([next(listed)["key"] for _ in own], [row[0] for row in own])
        self.assertEqual(len(kvctl("scan", "--all", "--encoding=hex").splitlines()), len(own))
        kvctl("export", self.work + "/all.jsonl")
        self.assertNotEqual(subprocess.run(["grep", "-q", "request", self.work + "/all.jsonl"]).returncode, 0)
        redis = client(self.gate.redis)
        self.assertEqual((redis.dbsize(), sorted(redis.keys())), (2, [b"a", b"b"]))
        redis.flushall()
        self.twice(200, 3, "DELETE", "/v1/keys?all=true")
        kvctl("delete", "--prefix=00", "--encoding=hex", "--atomic")
        self.assertEqual(self.ask(1, "PUT", "/v1/keys/a", 1)[:2], (201, True))


class Users(OnceCase):
    cluster = (*WebCase.cluster, "--secure")

    def test_each_user_has_keys_of_their_own(self):
        add_user("ann", "writer", "--prefix", "count")
        add_user("anna", "writer")
        add_user("reader", "reader")
        for number, user in enumerate(("ann", "anna"), 1):
            self.assertEqual(self.twice(200, 1, "POST", "/v1/txn", {"ops": [["incr", "count"]]}, user=user)["rows"], [["count", str(number)]])
        for user, path in (("reader", "/v1/keys/count"), ("ann", "/v1/keys/outside"), ("ann", "/v1/keys/%00kvgate%00Ianna%00x")):
            self.assertEqual([self.ask(2, "PUT", path, 1, user=user)[:2] for _ in range(2)], [(403, False)] * 2)
        self.assertEqual(self.ask(3, "POST", "/v1/txn", {"ops": [["get", "count"]]}, user="reader")[:2], (200, False))

    def test_a_write_that_a_freeze_or_a_prefix_forbids_needs_no_log_entry(self) -> None:
        add_user("tenant", "writer", "--prefix", "frozen/")
        first = self.ask("first", "PUT", "/v1/keys/frozen/k", 1, user="tenant")
        kvctl("freeze", "frozen/", "--timeout=60s")
        self.assertEqual(self.ask("first", "PUT", "/v1/keys/frozen/k", 1, user="tenant")[:2], (first[0], True))
        for key, query in itertools.product(("frozen/k", "foreign"), ("", f"?once={0:032}.1")):
            before = ordered_commands()
            for number in range(20):
                for method, path, body in ("PUT", "keys/" + key, 1), ("DELETE", "keys/" + key, None), ("POST", "txn", {"ops": [["incr", key]]}):
                    self.assertEqual(self.ask(number, method, f"/v1/{path}{query}", body, user="tenant")[0], 403)
            with self.subTest(key + query):
                self.assertLess(ordered_commands() - before, 20)

    def test_a_repeat_shows_only_what_its_caller_may_read_now(self):
        requests = [("POST", "/v1/txn", {"ops": [["incr", "private/n"]]}), ("PUT", "/v1/keys/private/k", 1), ("DELETE", "/v1/keys?prefix=private/k")]
        add_user("eve", "writer", "--prefix", "private/")
        first = [self.ask(key, *request, user="eve") for key, request in enumerate(requests)]
        for prefix, answers in ("private/", [(status, True, *rest) for status, _, *rest in first]), ("public/", None):
            kvctl("user", "remove", "eve")
            add_user("eve", "reader", "--prefix", prefix)
            until(lambda prefix=prefix: self.send("GET", f"/v1/keys/{prefix}x", user="eve").getresponse().status == 404)
            repeats = [self.ask(key, *request, user="eve") for key, request in enumerate(requests)]
            self.assertEqual(repeats if answers else [(repeat[0], "rows" in repeat[2]) for repeat in repeats], answers or [(403, False)] * 3)
        receipt = "\0kvgate\0Ieve\0" + hashlib.blake2b(f"{self.id()} 0".encode(), digest_size=16).hexdigest()
        self.assertIn("private/n", bytes.fromhex(kvctl("get", receipt.encode().hex(), "--encoding=hex")).decode())
        self.expect(403, "GET", "/v1/keys/" + quote(receipt), user="eve")
        self.expect(400, "POST", "/v1/txn", {"ops": [["get", receipt]]}, user="eve")
        self.assertNotIn(b"private", self.send("POST", "/v1/pipe", {"op": "mget", "keys": [receipt]}, user="eve").getresponse().read())
