"""A Lua call takes one log entry, and a read-only call none. Their results are those of a serial order."""
import json
import random
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor

from rig import Wire, kvctl, ordered_commands, partition_metric, until
from test_calls import CallCase
from web import add_user

PROGRAM = """
function get(key) return kv.get(key) end
function set(a) kv.put(a[1], a[2], a[3]) end
function add(a) kv.add(a[1], a[2]) end
function add_and_get(key) kv.add(key, 2) kv.add(key, 3) return kv.get(key) end
function add_and_list(key) kv.add(key, 1) return kv.list(key)[1].value end
function signal() kv.signal("s") end
function rest() kv.wait("s") end
function total() local sum = 0 for _, row in ipairs(kv.list("account/")) do sum = sum + row.value end return sum end
function transfer(a)
  local from, to = "account/" .. a[1], "account/" .. a[2]
  kv.put(from, (kv.get(from) or 0) - 3)
  kv.put(to, (kv.get(to) or 0) + 3)
  if a[3] then kv.add(a[3], 1) end
  if kv.now_ms() < (kv.get("time") or 0) then error("the time has gone back") end
  kv.put("time", kv.now_ms())
  local count = (kv.get("count") or 0) + 1
  kv.put("count", count)
  return count
end
function open(ms) kv.put("deadline", kv.now_ms() + ms) kv.put("high", "ann") end
function bid()
  if kv.now_ms() >= kv.get("{a}deadline") then kv.refuse("closed") end
  for _ = 1, 2e7 do end
  kv.put("{a}high", "bob")
end
function winner() if kv.now_ms() >= kv.get("{a}deadline") then return kv.get("{a}high") end end
function slow() for _ = 1, 6e7 do end end
function count_all()
  local count, after = 0, nil
  repeat
    local rows = kv.list("many/", {limit = 1000, after = after})
    count, after = count + #rows, rows[1000] and rows[1000].name
  until not after
  return count
end
"""
READ = {"read_only": True}


class FirstRuns(CallCase):
    listeners = ("http", "redis")

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.load(PROGRAM)


class Entries(FirstRuns):
    has_passwords = True

    def entries(self, *call, **more) -> tuple[int, str]:
        before = ordered_commands()
        status, _, result = self.call(0, *call, **more)
        self.assertEqual(status, 200, self.text)
        return ordered_commands() - before, result

    def test_a_call_takes_one_entry_and_a_read_only_call_none(self) -> None:
        self.call(0, "set", ["n", 1])
        self.assertEqual(min(self.entries("set", ["n", 7]) for _ in range(3)), (1, "null"))
        self.assertEqual(min(self.entries("get", "n", READ) for _ in range(3)), (0, "7"))
        self.assertEqual(kvctl("call", "{a}", "p.get", '"n"', "--read-only"), "7")
        self.assertEqual(Wire(self.gate.redis)("kv.call_ro", "{a}", "p.get", '"n"'), b"$7")
        for name in "kv_group_call_reads_total", "kv_group_call_results_held_total":
            self.assertGreaterEqual(partition_metric(name), 3)

    def test_a_read_only_call_changes_nothing_and_leaves_no_receipt(self) -> None:
        for name, argument in ("set", ["kept", 1]), ("add", ["kept", 1]), ("signal", None), ("rest", None):
            for fields in READ, {**READ, "borrow": ["{b}x"]}:
                self.assertEqual(self.call(1, name, argument, fields), (409, "", "PROCEDURE_ERROR"))
                self.assertRegex(self.text, r"p\.lua:\d+: a read-only call cannot")
        self.assertEqual(self.call(1, "get", "kept", READ), (200, "", "null"))
        self.assertEqual(self.call(0, "get", "kept", {**READ, "wait_ms": 5})[0], 400)
        self.assertRegex(Wire(self.gate.redis)("kv.call_ro", "{a}", "p.set", '["kept",1]'), b"^-PROCEDURE_ERROR")

    def test_a_reader_may_call_so_on_a_frozen_tag_also_when_the_call_is_ordered(self) -> None:
        kvctl("mput", "{a}r", 1, "{b}r", 2)
        add_user("rita", "reader", "--prefix", "{a}", "--prefix", "{b}")
        add_user("otto", "reader", "--prefix", "{b}")
        token = self.lock("{a}elsewhere")
        kvctl("freeze", "{a}")
        self.addCleanup(kvctl, "freeze", "{a}", "--off")
        self.assertEqual(self.entries("get", "r", READ, user="rita")[1], "1")
        self.expect(200, "DELETE", f"/v1/locks/{token}")
        self.assertEqual(self.call(0, "get", "r", READ, user="rita")[2], "1")
        self.assertEqual(self.call(0, "get", "{b}r", {**READ, "borrow": ["{b}r"]}, user="rita")[2], "2")
        self.assertEqual([self.call(0, "get", "r", user="rita")[0], self.call(0, "get", "r", READ, user="otto")[0]], [403, 403])

    def test_add_sums_as_incr_does(self) -> None:
        for key, fields in ("{a}sum", None), ("{b}sum", {"borrow": ["{b}sum"]}):
            self.call(0, "set", [key, 1, {"ttl_ms": 600000}], fields)
            self.assertEqual([self.call(0, "add", [key, -11], fields)[2], self.call(0, "add_and_get", key, fields)[2]], ["null", "-5"])
            self.assertEqual(kvctl("incr", key), "-4")
            self.assertIsNotNone(json.loads(kvctl("ttl", key, "-o", "json"))["result"])
            for value, amount, why in (2**63 - 1, 1, "64 bits"), (1.5, 1, "an integer"), (1, 0.5, "an integer"), (1, "1", "an integer"):
                self.call(0, "set", [key, value], fields)
                self.assertEqual(self.call(0, "add", [key, amount], fields)[2], "PROCEDURE_ERROR")
                self.assertIn(why, self.text)
                self.assertEqual(kvctl("get", key), str(value))
        self.assertEqual([self.call(0, "add_and_list", "listed")[2] for _ in range(2)], ["1", "2"])
        self.assertIn("adds 4 to {a}x", kvctl("call", "{a}", "p.add", '["x",4]', "--try"))

    def test_a_call_that_reads_too_much_for_a_result_runs_from_the_log(self) -> None:
        kvctl("pipe", input="".join('{"op":"put","key":"{a}many/%d","value":"1"}\n' % i for i in range(4000)))
        self.assertEqual([self.call(0, "count_all", None, fields)[2] for fields in (None, READ)], ["4000", "4000"])

    def test_no_slow_bid_lands_after_a_call_has_seen_the_auction_closed(self) -> None:
        loans = {"borrow": ["{a}deadline", "{a}high"]}
        other, near = {"tag": "{b}", **loans}, {"tag": "{near}", **loans}
        kvctl("move", "--tag", "{near}", "--to", 1, "--timeout=60s")
        for bidder, looker in (other, None), (near, None), (None, other), (None, near), (None, READ):
            self.call(0, "open", 40)
            with ThreadPoolExecutor(1) as pool:
                bid = pool.submit(self.call, 0, "bid", None, bidder)
                while (winner := self.call(0, "winner", None, looker)[2]) == "null":
                    pass
                self.assertIn(bid.result()[2], ("null", "DECLINED"))
            self.assertEqual(kvctl("get", "{a}high"), winner, (bidder, looker))

    def test_a_slow_read_runs_once_although_its_client_resends_it(self) -> None:
        def reads() -> float:
            return float(partition_metric("kv_group_call_reads_total"))

        before = reads()
        kvctl("call", "{a}", "p.slow", "--read-only", "--timeout=60s")
        kvctl("call", "{a}", "p.get", '"none"', "--read-only", "--timeout=60s")  # A copy would run before this.
        self.assertEqual(reads(), before + 2)

    def test_the_first_call_after_a_load_may_borrow(self) -> None:
        for number in range(5):
            with tempfile.NamedTemporaryFile("w", suffix=".lua") as file:
                print("function f() return 1 end", file=file, flush=True)
                kvctl("procedures", "load", file.name, f"--name=new{number}")
            self.assertEqual(self.call(0, "", None, {"procedure": f"new{number}.f", "borrow": ["{b}x"]})[2], "1")


class Mixed(FirstRuns):
    """Calls meet plain writes, locks, loans and other leaders."""
    cluster = ("--nodes", 3, "--partitions", 2)
    CALLERS, CALLS = 12, 150

    def transfers(self, seed: int) -> list[int]:
        draw, wire, counts = random.Random(seed), Wire(self.gate.redis), []
        while len(counts) < self.CALLS:
            accounts, fee = draw.sample(range(20), 2), ["{b}fee"] * (len(counts) % 5 == 0)
            reply = wire("kv.call", "{a}", "p.transfer", json.dumps(accounts + fee), *(["borrow", *fee] if fee else []))
            if not reply.startswith(b"-TRYAGAIN"):
                counts.append(int(reply[1:]))
            reply = wire("kv.call_ro", "{a}", "p.total")
            self.assertTrue(reply == b"$0" or reply.startswith(b"-TRYAGAIN"), reply)
        return counts

    def disturb(self, ends: threading.Event) -> None:
        draw, wire = random.Random(1), Wire(self.gate.redis)
        while not ends.is_set():
            for _ in range(20):
                for words in ("multi",), ("incrby", "{a}account/1", 7), ("decrby", "{a}account/2", 7), ("exec",):
                    wire(*words)
            self.expect(200, "DELETE", "/v1/locks/" + self.lock("{a}unused"))
            kvctl("leader", "transfer", draw.randint(1, 2), "--to", draw.randint(1, 3), "--timeout=60s")

    def test_each_call_takes_effect_once_in_a_serial_order(self) -> None:
        ends = threading.Event()
        with ThreadPoolExecutor(self.CALLERS + 1) as pool:
            disturber = pool.submit(self.disturb, ends)
            try:
                counts = [count for each in pool.map(self.transfers, range(self.CALLERS)) for count in each]
            finally:
                ends.set()
            disturber.result()
        self.assertEqual(sorted(counts), list(range(1, self.CALLERS * self.CALLS + 1)))
        self.assertEqual(kvctl("get", "{b}fee"), str(self.CALLERS * self.CALLS // 5))
        until(lambda: partition_metric("kv_group_call_results_held_total") > 0)
