"""A call over HTTP takes effect once, its receipt shows nowhere, and a procedure's rows can expire."""
import http.client
import json
import os
import pathlib
import subprocess
import tempfile
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import quote

import openapi
from rig import PATIENCE_S, client, kvctl, ordered_commands, place, until
from web import WebCase, add_user, events

EXAMPLES = pathlib.Path(__file__).parents[2] / "docs/examples"
MARKER = bytes.fromhex("005702322e1d6bb59edf3bd45f6d67aa")
PROGRAM = """
function add(key)
  local sum = (kv.get(key) or 0) + 1
  kv.put(key, sum)
  return sum
end
function take(key)
  if not kv.get(key) then kv.refuse("not enough") end
  kv.remove(key)
end
function names() local all = {} for i, row in ipairs(kv.list()) do all[i] = row.name end return all end
function large() return ("x"):rep(70000) end
function put(a) kv.put(a.key, a.value, a.options) end
function fill(size) return ("x"):rep(size) end
function nothing() end
"""


class CallCase(WebCase):
    cluster: tuple[object, ...] = ("--nodes", 1, "--partitions", 2)

    @classmethod
    def setUpClass(cls) -> None:
        os.environ["KVD_PROCEDURES"] = os.environ["KV_BIN"] + "/procedures"
        super().setUpClass()
        cls.load()
        for partition, tag in enumerate(("{a}", "{b}"), 1):
            kvctl("move", "--tag", tag, "--to", partition, "--timeout=60s")

    @staticmethod
    def load(source: str = PROGRAM) -> None:
        with tempfile.NamedTemporaryFile("w", suffix=".lua") as file:
            print(source, file=file, flush=True)
            kvctl("procedures", "load", file.name, "--name=p", "--timeout=60s")

    def setUp(self) -> None:
        self.slot = uuid.uuid4().hex

    def call(self, number: int, name: str, argument: object = None, fields: dict[str, object] | None = None, **more: Any) -> tuple[Any, ...]:
        """Return the status, "first", "repeat" or "" for what the headers say of a receipt, and the result or error. 0 is no slot."""
        path = "/v1/call" + (f"?once={self.slot}.{number}" if number else "")
        body = {"tag": "{a}", "procedure": "p." + name, "argument": json.dumps(argument), **(fields or {})}
        connection = self.send("POST", path, body, **more)
        response = openapi.checked("POST", path, json.dumps(body), connection.getresponse())
        answer, self.headers = json.load(response), response.headers
        connection.close()
        self.text = answer.get("why") or answer.get("text")
        mark = "" if "Kv-Receipt" not in self.headers else "repeat" if "Idempotent-Replayed" in self.headers else "first"
        if answer.get("procedure_error"):
            self.assertEqual(answer["error"], "DECLINED")
            return response.status, mark, "PROCEDURE_ERROR"
        return response.status, mark, answer.get("error") or answer.get("result", "lost")

    def lock(self, key: str) -> str:
        return str(self.expect(201, "POST", "/v1/locks", {"key": key, "ttl": "10m"})["lock_token"])


class Receipts(CallCase):
    def test_copies_run_once_through_any_gateway_also_if_they_borrow(self) -> None:
        gates = [self.another_gate("--timeout=30s"), self.gate]
        for number, key, fields in (1, "n", {}), (2, "{b}n", {"borrow": ["{b}n"]}), (0, "m", {}):
            with ThreadPoolExecutor(4) as pool:
                copies = [pool.submit(self.call, number, "add", key, fields, gate=gate, Idempotency_Key=self.slot[1:]) for gate in gates * 2]
            self.assertEqual(sorted(copy.result()[::2] for copy in copies), [(200, "1")] * 4)
            self.assertEqual(self.call(number, "add", key, fields, Idempotency_Key=self.slot[1:]), (200, "repeat", "1"))
            self.assertEqual(self.call(number, "add", "other", Idempotency_Key=self.slot[1:]), (422, "", "KEY_REUSED"))
        self.assertEqual(self.call(1, "add", "n"), (422, "", "KEY_REUSED"))
        self.assertEqual(self.call(0, "add", "n"), (200, "", "2"))

    def test_a_refusal_is_repeated_and_a_failure_that_may_pass_is_not(self) -> None:
        for number, key, fields in (1, "{a}coin", {}), (3, "{b}coin", {"borrow": ["{b}coin"]}):
            self.assertEqual(self.call(number, "take", key, fields), (409, "first", "DECLINED"))
            kvctl("put", key, 1)
            self.assertEqual((self.call(number, "take", key, fields), self.text), ((409, "repeat", "DECLINED"), "not enough"))
            token = self.lock(key)
            self.assertEqual(self.call(number + 1, "take", key, fields), (409, "", "LOCKED"))
            self.expect(200, "DELETE", f"/v1/locks/{token}")
            until(lambda: self.call(number + 1, "take", key, fields)[:2] == (200, "first"))
        kvctl("procedures", "mode", "{a}", "verify")
        until(lambda: self.call(0, "nothing")[0] == 409)
        self.assertEqual(self.call(5, "nothing"), (409, "", "DECLINED"))
        kvctl("procedures", "mode", "{a}", "auto")
        until(lambda: self.call(5, "nothing")[:2] == (200, "first"))

    def test_a_repeat_gets_its_answer_although_a_first_copy_would_be_refused(self) -> None:
        def entries_of_repeats() -> int:
            before = ordered_commands()
            self.assertEqual(self.call(1, "add", "{b}r", borrows), (200, "repeat", "1"))
            self.assertEqual(self.call(0, "take", "absent", Idempotency_Key=self.slot[1:]), (409, "repeat", "DECLINED"))
            return ordered_commands() - before

        borrows, lock = {"borrow": ["{b}r"], "borrow_read": ["{b}other"]}, []
        obstacles = [(lambda: kvctl("freeze", "{a}"), lambda: kvctl("freeze", "{a}", "--off"), 403),
                     (lambda: kvctl("freeze", "{b}"), lambda: kvctl("freeze", "{b}", "--off"), 403),
                     (lambda: lock.append(self.lock("{b}r")), lambda: self.expect(200, "DELETE", f"/v1/locks/{lock[0]}"), 409),
                     (lambda: kvctl("procedures", "mode", "{a}", "verify"), lambda: kvctl("procedures", "mode", "{a}", "auto"), 409)]
        self.assertEqual(self.call(1, "add", "{b}r", borrows), (200, "first", "1"))
        self.assertEqual(self.call(0, "take", "absent", Idempotency_Key=self.slot[1:]), (409, "first", "DECLINED"))
        for begin, end, status in obstacles:
            begin()
            until(lambda: self.call(0, "nothing", None, borrows)[0] == status)
            self.assertEqual(min(entries_of_repeats() for _ in range(5)), 0)  # The partitions also order entries of their own.
            self.assertEqual(self.call(1, "add", "{b}r", {"borrow": ["{b}r"]})[:2], (status, ""))
            end()
            until(lambda: self.call(0, "nothing", None, borrows)[0] == 200)

    def test_redis_calls_that_borrow_leave_the_counts_of_info_alone(self) -> None:
        redis = client(self.gate.redis)
        with ThreadPoolExecutor(1) as pool:
            calls = pool.submit(lambda: [redis.execute_command("KV.CALL", "{a}", "p.add", '"{b}redis"', "BORROW", "{b}redis") for _ in range(200)])
            while not calls.done():
                self.assertLess(sum(database["keys"] for database in redis.info("keyspace").values()), 100000)
            self.assertEqual(calls.result()[-1], b"200")

    def test_a_try_does_not_use_up_its_key(self) -> None:
        self.assertEqual(self.call(0, "add?", "tried", Idempotency_Key=self.slot)[:2], (200, ""))
        self.assertEqual(self.call(0, "add", "tried", Idempotency_Key=self.slot), (200, "first", "1"))

    def test_a_repeat_needs_no_program_and_may_lack_a_large_result(self) -> None:
        self.assertEqual(len(self.call(1, "large")[2]), 70002)
        self.addCleanup(self.load)
        kvctl("procedures", "drop", "p")
        self.assertEqual(self.call(1, "large"), (200, "repeat", "lost"))
        self.assertEqual(self.call(2, "large"), (404, "", "UNSUPPORTED"))

    def test_a_call_that_may_wait_takes_no_receipt(self) -> None:
        self.assertEqual(self.call(1, "add", "w", {"wait_ms": 1})[0], 400)
        self.assertRegex(self.text, '^the parameter "once".*wait_ms')
        self.assertEqual(self.call(0, "add", "w", {"wait_ms": 1}, Idempotency_Key="k")[0], 400)
        self.assertRegex(self.text, "Idempotency-Key.*wait_ms")
        self.assertEqual(self.call(0, "add", "w", {"wait_ms": 1}), (200, "", "1"))

    def test_a_receipt_takes_no_log_entry(self) -> None:
        def cost(numbers: range | list[int]) -> int:
            before = ordered_commands()
            for number in numbers:
                self.call(number, "add", "cost")
            return ordered_commands() - before

        self.assertAlmostEqual(cost(range(1, 41)), cost([0] * 40), delta=10)

    def test_only_du_shows_receipts(self) -> None:
        def seen() -> list[object]:
            lists = [kvctl(*words.split(), "--prefix", "{h}") for words in ("scan", "scan --reverse", "scan --keys-only", "scan --count-only", "export")]
            return [*lists, redis.dbsize(), sorted(redis.keys("{h}*"))]

        def receipts() -> int:
            return sum(row["keys"] for row in json.loads(kvctl("du", "-o", "json"))["result"] if "kvgate" in str(row["name"]))

        redis, tag = client(self.gate.redis), {"tag": "{h}"}
        kvctl("keep-history", "{h}", "--for=1h")
        for key in "{h}", "{h}\0", "{h}\0z", "{h}z":
            redis.set(key, 1)
        before, count, changes = seen(), receipts(), events(self.watch("prefix=" + quote("{h}")))
        for key in range(300):
            self.assertEqual(self.call(0, "nothing", None, tag, Idempotency_Key=str(key))[:2], (200, "first"))
        self.assertEqual(seen(), before)
        self.assertEqual(receipts() - count, 300)
        self.assertEqual(json.loads(self.call(1, "names", None, tag)[2]), ["", "\0", "\0z", "z"])
        self.assertEqual(self.expect(200, "POST", "/v1/txn", {"ops": [["delete-range", "{h}", "{h}zz"]]})["rows"][0][1], "4")
        self.assertEqual([next(changes)["key"] for _ in range(4)], ["{h}", "{h}\0", "{h}\0z", "{h}z"])
        self.assertEqual(len(kvctl("history", "--prefix", "{h}").splitlines()), 8)
        self.assertEqual(self.call(0, "nothing", None, tag, Idempotency_Key="7")[:2], (200, "repeat"))


class Expiry(CallCase):
    def put(self, key: str, **options: object) -> tuple[Any, ...]:
        return self.call(0, "put", {"key": key, "value": 2, "options": options or None}, {"borrow": [key]})

    def life(self, key: str) -> tuple[str | None, ...]:
        response = self.send("GET", "/v1/key?key=" + quote(key)).getresponse()
        self.assertEqual(response.status, 200)
        return response.headers["Kv-End"], response.headers["Kv-Ttl"]

    def test_own_local_and_lent_rows_get_keep_and_lose_their_expiry(self) -> None:
        kvctl("move", "--tag", "{c}", "--to", 1, "--timeout=60s")
        for key in "{a}k", "{c}k", "{b}k":
            began_ms = time.time() * 1000
            self.put(key, ttl_ms=3600000)
            end = self.life(key)[0]
            self.assertTrue(began_ms - 1000 <= int(end or 0) - 3600000 <= time.time() * 1000 + 1000, end)
            self.put(key, keep_ttl=True)
            self.assertEqual(self.life(key)[0], end)
            self.put(key)
            self.assertEqual(self.life(key), (None, None))
            kvctl("put", key, 1, "--ttl", "1h")
            self.put(key, keep_ttl=True)
            self.assertAlmostEqual(json.loads(kvctl("ttl", key, "-o", "json"))["ttl_ms"], 3570000, delta=31000)
            lease = self.expect(201, "POST", "/v1/leases", {"ttl": 600})["lease"]
            self.expect(200, "PUT", f"/v1/key?key={quote(key)}&lease={lease}", 1)
            self.put(key, keep_ttl=True)
            self.expect(200, "DELETE", f"/v1/leases/{lease}")
            until(lambda: not kvctl("scan", "--keys-only", "--prefix", key))
            self.put(key, ttl_ms=1)  # It stays stored for a moment after its date.
            until(lambda: self.send("GET", "/v1/key?key=" + quote(key)).getresponse().status == 404)
            self.put(key, keep_ttl=True)
            self.assertEqual(self.life(key), (None, None))

    def test_a_watch_sees_the_expiry_and_the_examples_leave_nothing(self) -> None:
        kvctl("procedures", "load", EXAMPLES / "seats.lua")
        kvctl("procedures", "use", "examples_ttl")
        changes = events(self.watch("prefix=" + quote("{e}")))
        for seat, ms in ("bought", 60000), ("left", 1):
            kvctl("call", "{e}", "seats.hold", json.dumps({"seat": seat, "user": "ann", "ms": ms}))
        kvctl("call", "{e}", "seats.buy", json.dumps({"seat": "bought", "user": "ann"}))
        self.assertEqual([next(changes)["key"] for _ in range(4)].count("{e}left"), 2)
        self.assertEqual((kvctl("scan", "--keys-only", "--prefix", "{e}"), self.life("{e}bought")), ("{e}bought", (None, None)))
        for options in {"ttl_ms": 60000}, {"keep_ttl": True}:
            kvctl("call", "{e}", "p.put", json.dumps({"key": "u", "value": 1, "options": options}))
        kvctl("call", "{e}", "limit", "v 60")
        for key in "{e}u", "{e}v":
            self.assertIn(json.loads(kvctl("ttl", key, "-o", "json"))["ttl_ms"], range(1, 61002))

    def test_wrong_options_name_their_remedy(self) -> None:
        wrong: list[dict[str, object]] = [{"ttl_ms": 0}, {"ttl_ms": 0.5}, {"ttl_ms": 2**62}, {"ttl": 5}, {"keep_ttl": 1}, {"ttl_ms": 5, "keep_ttl": True}]
        for options in wrong:
            self.assertEqual(self.put("{a}wrong", **options)[2], "PROCEDURE_ERROR")
            self.assertRegex(self.text, "^p.lua:.*(ttl_ms|keep_ttl)")
        self.assertIn("puts, for 5 ms, {a}k = 1", kvctl("call", "{a}", "p.put", '{"key":"k","value":1,"options":{"ttl_ms":5}}', "--try"))


class Users(CallCase):
    cluster = (*CallCase.cluster, "--secure")

    def test_a_stored_answer_is_only_for_its_user_and_for_present_rights(self) -> None:
        borrow = {"borrow": ["{b}n"]}
        for total, user in enumerate(("ann", "bob", "boss"), 1):
            add_user(user, "admin" if user == "boss" else "writer")
            for mark in "first", "repeat":
                self.assertEqual(self.call(1, "add", "{b}n", borrow, user=user), (200, mark, str(total)))
        for number in range(1, 5):
            key = b"{a}" + MARKER + number.to_bytes(2, "big") + bytes.fromhex(self.slot)
            for method in "GET", "DELETE":
                self.assertIn("receipt", self.expect(403, method, "/v1/key?key=" + quote(key), user="bob")["text"])
        add_user("ann", "writer", "--prefix", "{a}")
        until(lambda: self.call(1, "add", "{b}n", borrow, user="ann") == (403, "", "REFUSED"))
        self.assertEqual(self.call(1, "add", "{b}n", user="ann"), (422, "", "KEY_REUSED"))

    def test_an_admin_weighs_receipts_that_fill_several_pages(self) -> None:
        add_user("eve", "writer")
        for key in range(80):
            self.assertEqual(self.call(0, "fill", 60000, Idempotency_Key=str(key), user="eve")[:2], (200, "first"))
        self.assertGreater(json.loads(kvctl("du", "-o", "json"))["bytes"], 80 * 60000)


class Reshaped(CallCase):
    cluster = ("--nodes", 3, "--partitions", 2)

    def test_receipts_outlast_a_move_new_leaders_and_a_restore(self) -> None:
        def check(mark: str, **where: Any) -> None:
            for i in range(20):
                until(lambda: self.call(0, "add", f"k{i}", Idempotency_Key=str(i), **where) == (200, mark, "1"))
            self.assertEqual(client(where.get("gate", self.gate).redis).dbsize(), 20)

        check("first")
        for change in ("move", "--tag", "{a}", "--to", 2), ("checkpoint",), *(("cluster", "restart", node) for node in (1, 2, 3)):
            kvctl(*change, "--timeout=60s")
            check("repeat")
        kvctl("backup", self.work + "/all.kvb")
        restored = self.work + "/restored"
        self.addCleanup(kvctl, "cluster", "destroy", "--dir", restored)
        kvctl("restore", self.work + "/all.kvb", "--dir", restored, "--timeout=60s")
        check("repeat", gate=self.another_gate("--cluster", restored))


class Many(CallCase):
    def test_a_tag_with_200000_receipts_moves_in_parts_and_the_refusal_says_why(self) -> None:
        def call_each(keys: range) -> None:
            connection = http.client.HTTPConnection(*place(self.gate.http), timeout=PATIENCE_S)
            for key in keys:
                connection.request("POST", "/v1/call", body, {"Content-Type": "application/json", "Idempotency-Key": str(key)})
                response = connection.getresponse()
                self.assertEqual(response.status, 200, response.read())
            connection.close()

        body = json.dumps({"tag": "{a}", "procedure": "p.add", "argument": '"n"'})
        with ThreadPoolExecutor(32) as pool:
            list(pool.map(call_each, (range(first, 200000, 32) for first in range(32))))
        kvctl("partition", "split", "off")
        move = "move", "--tag", "{a}", "--to", 2, "--timeout=2m"
        for words in move, ("doctor",):
            self.assertRegex(kvctl(*words, check=False, stderr=subprocess.STDOUT), r"(?s)too many receipts.*\{a\}.*split on.*once")
        kvctl("partition", "split", "on")
        began = time.monotonic()
        kvctl(*move)
        print(f"the move took {time.monotonic() - began:.1f} s")
        call_each(range(0, 200000, 97))
        self.assertEqual((kvctl("get", "{a}n"), client(self.gate.redis).dbsize()), ("200000", 1))
