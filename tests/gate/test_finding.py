"""A Lua call finds the keys that its program has declared: once, in its order, and within its user's rights (FK1 to FK8)."""
import itertools
import json
import os
import subprocess
import threading
import unittest.mock
from concurrent.futures import ThreadPoolExecutor

from rig import Wire, kvctl, program, until
from test_calls import EXAMPLES, CallCase
from web import add_user

PROGRAM = """
kv.borrow("{b}till", "{n:")
function get(key) return kv.get(key) end
function put(a) kv.put(a[1], a[2]) end
function pay(n) kv.add("paid", n) kv.add("{b}till", n) return kv.get("paid") end
function maybe_pay(n) if n > 0 then kv.add("{b}till", n) end end
function add_and_get(key) kv.get(key) kv.add(key, 2) return kv.get(key) end
function follow(key)
  local value = kv.get(key)
  while type(value) == "string" do value = kv.get(value) end
  return value
end
function take(key) kv.add("taken", 1) return follow(key) end
function bump(key) kv.put(key, (kv.get(key) or 0) + 1) return kv.get(key) end
function wander() kv.put("{n:" .. math.random(1 << 60) .. "}x", 1) end
function many(count) for i = 1, count do kv.add("{n:many}" .. i, 1) end end
function late() kv.borrow("{") end
function await_row(key) if not kv.get(key) then kv.wait("never") end end
function credit(a) local key = kv.get("{n:slot}to") kv.add(key, 1) kv.add("given", 1) end
function slow_get(key) for _ = 1, 3000000 do end return kv.get(key) end
function spin(rounds) for _ = 1, rounds do end end
"""


def pipe(*operations):
    """Return the answers in the order of the operations. Each has its place among the printed lines."""
    text = "".join(json.dumps({**each, "id": number}) + "\n" for number, each in enumerate(operations))
    lines = kvctl("pipe", "--timeout=60s", input=text, check=False).splitlines()
    return sorted(({**json.loads(line), "place": place} for place, line in enumerate(lines)), key=lambda answer: answer["id"])


def piped(name, argument, tag="{a}"):
    return {"op": "call", "tag": tag, "procedure": name, "argument": json.dumps(argument)}


class Finding(CallCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.load(PROGRAM)

    @staticmethod
    def run_call(name, argument, *options, user=None):
        identity = ["--identity", kvctl("keygen", "user", user)] if user else []
        done = subprocess.run([program("kvctl"), *identity, "--timeout=30s", "call", "{a}", name, json.dumps(argument), *options],
                              capture_output=True, text=True)
        return done.returncode, (done.stdout or done.stderr).strip()

    @staticmethod
    def rounds(name):
        rows = json.loads(kvctl("procedures", "stats", "-o", "json"))["result"]
        return sum(row["rounds"] for row in rows if row["procedure"] == name)

    @staticmethod
    def chain(name, length, end):
        keys = [f"{{n:{name}{i}}}next" for i in range(length)]
        kvctl("mput", *(word for key, value in zip(keys, [*keys[1:], end]) for word in (key, json.dumps(value))))
        return keys[0]


class Keys(Finding):
    def test_each_front_end_follows_a_chain_in_one_round(self):
        first, before = self.chain("c", 9, 7), self.rounds("p.follow")
        for options in (), ("--read-only",), ("--keys", "x"):
            self.assertEqual(self.run_call("p.follow", first, *options), (0, "7"))
        self.assertEqual(self.run_call("p.follow", first, "--try"), (0, "returns 7"))
        for number, fields in (0, None), (1, None), (0, {"read_only": True}):
            self.assertEqual(self.call(number, "follow", first, fields)[2], "7")
        for command in "kv.call", "kv.call_ro":
            self.assertEqual(Wire(self.gate.redis)(command, "{a}", "p.follow", json.dumps(first)), b"$7")
        self.assertEqual(pipe(piped("p.follow", first))[0]["result"], "7")
        self.assertEqual(self.rounds("p.follow") - before, 10)

    def test_only_declared_keys_are_found(self):
        for name, argument, options, why in (("p.get", "{b}wallet", (), "add it to kv.borrow"), ("p.late", None, (), "top level"),
                                             ("p.put", ["{n:1}x", 1], ("--read-only",), "a read-only call cannot write"),
                                             ("p.put", ["{n:1}x", 1], ("--borrow-read", "{n:1}x"), "borrowed only for reading"),
                                             ("p.await_row", "{n:1}x", ("--wait=1s",), "not borrowed")):
            code, said = self.run_call(name, argument, *options)
            self.assertEqual(code, 1, said)
            self.assertIn(why, said)

    def test_remembered_keys_end_with_the_declaration(self):
        self.addCleanup(self.load, PROGRAM)
        self.assertEqual([self.call(0, "get", "{b}till")[0] for _ in range(2)], [200, 200])
        self.load("function get(key) return kv.get(key) end")
        self.assertEqual([self.call(0, "get", "{b}till")[2] for _ in range(4)], ["PROCEDURE_ERROR"] * 4)

    def test_a_call_reads_its_own_addition_and_a_try_changes_nothing(self):
        self.assertEqual(self.run_call("p.add_and_get", "{n:own}x", "--try"), (0, "adds 2 to {n:own}x\nreturns 2"))
        self.assertEqual([self.run_call("p.add_and_get", "{n:own}x")[1] for _ in range(2)], ["2", "4"])

    def test_a_repeat_gets_the_stored_answer_wherever_the_pointer_leads_now(self):
        for number, fields in enumerate((None, {"keys": ["taken"]}, {"borrow": ["{b}other"]}), 1):
            first = self.chain("r", 3, number)
            self.assertEqual(self.call(number, "take", first, fields), (200, "first", str(number)))
            kvctl("put", first, 0)
            self.assertEqual(self.call(number, "take", first, fields), (200, "repeat", str(number)))
            self.assertEqual(self.call(number, "take", first, {"borrow": [first]})[2], "KEY_REUSED")
        self.assertEqual(kvctl("get", "{a}taken"), "3")

    def test_fixed_keys_are_remembered_and_their_lock_stops_only_their_users(self):
        before = self.rounds("p.maybe_pay")
        wire = Wire(self.gate.redis)
        for _ in range(30):
            self.assertEqual(wire("kv.call", "{a}", "p.maybe_pay", "1"), b"$null")
        self.assertLessEqual(self.rounds("p.maybe_pay") - before, 3)
        token = self.lock("{b}till")
        self.assertEqual(wire("kv.call", "{a}", "p.maybe_pay", "0"), b"$null")
        self.assertRegex(wire("kv.call", "{a}", "p.maybe_pay", "1"), b"^-TRYAGAIN")
        self.expect(200, "DELETE", f"/v1/locks/{token}")

    def test_a_pipe_keeps_the_order_of_found_keys(self):
        operations = []
        for i in range(10):
            key = f"{{n:order{i % 2}}}x"
            operations += [{"op": "put", "key": key, "value": str(10 * i)}, piped("p.bump", key, f"{{t{i}}}"),
                           piped("p.bump", key, f"{{u{i}}}"), {"op": "get", "key": key}]
        results = [answer["result"] for answer in pipe(*operations)]
        self.assertEqual([results[at + 1:at + 4] for at in range(0, 40, 4)],
                         [[str(10 * i + 1), str(10 * i + 2), str(10 * i + 2)] for i in range(10)])

    def test_a_get_does_not_overtake_a_read_only_call_that_may_find_its_key(self):
        call, get = pipe({**piped("p.slow_get", "{n:read}x"), "read_only": True}, {"op": "get", "key": "{n:read}x"})
        self.assertLess(call["place"], get["place"])

    def test_too_many_keys_or_rounds_end_as_not_executed(self):
        code, said = self.run_call("p.many", 1001)
        self.assertEqual(code, 8, said)
        self.assertIn("more than 1000 keys", said)
        self.assertEqual(self.call(1, "wander"), (409, "", "CONFLICT"))
        self.assertIn("still needed other keys", self.text)

    def test_the_example_refuses_a_rename_into_itself(self):
        kvctl("procedures", "load", EXAMPLES / "files.lua")
        for number, path in enumerate(("/a", "/a/b", "/c"), 1):
            self.assertEqual(self.run_call("files.mkdir", {"path": path, "id": number})[0], 0)
        self.assertEqual(self.run_call("files.rename", {"from": "/a", "to": "/a/b/a"})[0], 4)
        self.assertEqual(self.run_call("files.rename", {"from": "/a", "to": "/c/d"})[0], 0)
        self.assertEqual([self.run_call("files.lookup", path)[1] for path in ("/c/d/b", "/a")], ["2", "null"])


class Rights(Finding):
    cluster = (*Finding.cluster, "--secure")
    has_passwords = True

    def test_a_writer_finds_only_its_own_keys_and_learns_no_name_from_others(self):
        kvctl("mput", "{n:theirs}x", '"{n:secret}x"', "{n:secret}x", 5)
        add_user("wim", "writer", "--prefix", "{a}", "--prefix", "{n:secret}")
        self.assertEqual(self.call(0, "follow", "{n:theirs}x", user="wim")[0], 403)
        self.assertNotIn("secret", self.text)
        self.assertEqual(self.call(0, "follow", "{n:secret}x", user="wim")[2], "5")

    def test_a_grant_finds_fixed_keys_and_others_only_through_a_gateway(self):
        first = self.chain("secret", 2, 6)
        add_user("gus", "reader", "--prefix", "{a}", "--call", "p.*", "--borrow", "{b}till", "--borrow", "{n:")
        add_user("guy", "writer", "--prefix", "{a}", "--call", "p.*", "--borrow", "{n:")
        add_user("gil", "reader", "--prefix", "{a}", "--call", "p.*", "--borrow", "{b}till")
        self.assertEqual(self.run_call("p.maybe_pay", 1, user="gil"), (0, "null"))
        for user in "gus", "guy":
            code, said = self.run_call("p.follow", first, user=user)
            self.assertEqual(code, 1, said)
            self.assertIn("an admin can see it", said)
            self.assertEqual(self.call(0, "follow", first, user=user)[2], "6")
        self.assertEqual(self.call(0, "follow", first, user="gil")[0], 403)
        kvctl("freeze", "{n:frozen-secret}")
        self.assertEqual(self.call(0, "put", ["{n:frozen-secret}x", 1], user="gus")[0], 403)
        self.assertNotIn("secret", self.text)

    def test_a_stored_answer_needs_the_right_to_the_keys_that_it_shows(self):
        first = self.chain("kept", 2, 8)
        add_user("rob", "writer", "--prefix", "{a}", "--prefix", "{n:")
        self.assertEqual([self.call(1, "follow", first, user="rob") for _ in range(2)], [(200, "first", "8"), (200, "repeat", "8")])
        add_user("rob", "writer", "--prefix", "{a}")
        until(lambda: self.call(1, "follow", first, user="rob")[0] == 403)


class Busy(Finding):
    cluster = ("--nodes", 3, "--partitions", 2)

    def test_each_call_counts_once_while_its_pointer_changes_and_leaders_are_killed(self):
        stopping, keys = threading.Event(), [f"{{n:to{i}}}sum" for i in range(5)]
        kvctl("put", "{n:slot}to", json.dumps(keys[0]))

        def keep_turning():
            for turn in itertools.count():
                if stopping.is_set():
                    return
                kvctl("put", "{n:slot}to", json.dumps(keys[turn % 5]), "--timeout=60s")

        def keep_calling(caller):
            done = 0
            while not stopping.is_set():
                if self.call(0, "credit", Idempotency_Key=f"{caller}-{done}")[0] == 200:
                    self.call(0, "credit", Idempotency_Key=f"{caller}-{done}")
                    done += 1
            until(lambda: self.call(0, "credit", Idempotency_Key=f"{caller}-{done}")[0] == 200)
            return done + 1

        def given():
            return int(kvctl("get", "{a}given", "--timeout=60s", check=False) or 0)

        with ThreadPoolExecutor(5) as pool:
            turner, callers = pool.submit(keep_turning), pool.map(keep_calling, range(4))
            try:
                for node in 1, 2, 3:
                    least = given() + 30
                    until(lambda: given() >= least)
                    kvctl("cluster", "kill", node)
                    kvctl("cluster", "restart", node, "--timeout=60s")
            finally:
                stopping.set()
            total = sum(callers)
            turner.result()
        self.assertEqual((given(), sum(int(kvctl("get", key, check=False) or 0) for key in keys)), (total, total))

    def test_a_call_whose_keys_keep_changing_ends_by_its_deadline(self):
        done = subprocess.run([program("kvctl"), "call", "{a}", "p.wander", "--timeout=60s"], capture_output=True, text=True)
        self.assertEqual(done.returncode, 4, done.stderr)
        self.assertIn("after 100 rounds; not executed", done.stderr)
        self.assertIn("still needed other keys", pipe(piped("p.wander", None))[0]["text"])
        self.assertRegex(Wire(self.gate.redis)("kv.call", "{a}", "p.wander"), b"^-TRYAGAIN not executed: the call still needed")

    def test_calls_of_other_tags_do_not_wait_for_a_slow_one_in_a_pipe(self):
        answers = pipe(piped("p.spin", 1), piped("p.spin", 40_000_000), piped("p.spin", 1, "{c}"))
        self.assertEqual([answer["status"] for answer in answers], ["ok"] * 3)
        self.assertLess(answers[2]["place"], answers[1]["place"])

    def test_a_call_may_find_a_thousand_keys(self):
        self.assertEqual(self.run_call("p.many", 1000), (0, "null"))
        self.assertEqual(kvctl("get", "{n:many}1000"), "1")


class Apart(Finding):
    cluster = ("--nodes", 3, "--partitions", 2, "--replicas", 1)

    def test_remembered_keys_are_forgotten_when_their_partition_fails(self):
        own, lender = (int(line.split()[1]) for line in kvctl("where", "{a}", "{b}").splitlines())
        self.assertNotEqual(own, lender)
        node = json.loads(kvctl("status", "-o", "json"))["groups"][lender]["members"][0]["node"]
        wire = Wire(self.another_gate("--timeout=2s").redis)
        self.assertEqual(wire("kv.call", "{a}", "p.maybe_pay", "1"), b"$null")
        kvctl("cluster", "pause", node)
        self.addCleanup(kvctl, "cluster", "resume", node)
        self.assertIn(b"$null", [wire("kv.call", "{a}", "p.maybe_pay", "0") for _ in range(2)])


class Levels(CallCase):
    @classmethod
    def setUpClass(cls):
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, KV_LEVEL_MAX="55"))
        super().setUpClass()

    def test_a_file_that_the_last_release_cannot_run_loads_only_after_the_upgrade(self):
        def load(source):
            return subprocess.run([program("kvctl"), "procedures", "load", "-", "--name=q"], input=source, capture_output=True, text=True)

        sources = "local time = os.time function f() end", PROGRAM
        for source in sources:
            self.assertIn("needs feature level 56", load(source).stderr)
        self.assertEqual([answer["result"] for answer in pipe(*(piped("p.add", "x", tag) for tag in ("{a}", "{b}", "{a}")))], ["1", "1", "2"])
        self.assertEqual(self.call(0, "add", "{b}y", {"borrow": ["{b}y"]})[2], "1")
        kvctl("upgrade", "--timeout=60s")
        self.assertEqual([load(source).returncode for source in sources], [0, 0])
        self.assertEqual(kvctl("call", "{a}", "q.pay", 3), "3")
        until(lambda: self.call(0, "", 0, {"procedure": "q.pay"})[2] == "3")
