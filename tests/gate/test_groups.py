"""Consumer groups: waiting, several gateways, large groups and failures."""
import collections
import json
import os
import re
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import redis

from entries import assert_entries
from rig import TIMED, Case, Gate, Wire, client, kvctl, pack, until

PAGES = b"\0kvgate\0P"
FILL = "for i = 1, ARGV[1] do redis.call('xadd', KEYS[1], '*', 'n', i) end"


def page_count():
    return int(kvctl("scan", "--count-only", "--encoding=hex", "--prefix", PAGES.hex()))


def received_bytes(gate):
    """The sum over its connections. The counters in /proc leave out what recv has read."""
    sockets = subprocess.check_output(["ss", "-tinpOH"], text=True)
    return sum(map(int, re.findall(rf"pid={gate.process.pid},.* bytes_received:(\d+)", sockets)))


def ids_of(reply):
    return [entry[0] for _, entries in reply for entry in entries]


def state_of(server, key):
    """All that a stream knows, with its times."""
    return server.execute_command("xinfo", "stream", key, "full", "count", 0)


class GroupCase(Case):
    listeners = ("redis",)

    def setUp(self):
        self.redis, self.wire, self.other = client(self.gate.redis), Wire(self.gate.redis), client(self.started["redis"])
        self.redis.flushall()

    def fill(self, key, count, consumers=("ann",)):
        """Make a stream whose entries are all pending in the group g."""
        self.redis.xgroup_create(key, "g", mkstream=True)
        for part in range(0, count, 5000):
            for _ in range(0, min(count, 5000), 500):  # A script must end within 5 s, also on a busy machine.
                self.redis.eval(FILL, 1, key, min(count, 500))
            self.redis.xreadgroup("g", consumers[part // 5000 % len(consumers)], {key: ">"})


class Groups(GroupCase):
    def block(self, group, consumer, key="s"):
        before, wire = self.redis.info()["blocked_clients"], Wire(self.gate.redis)
        wire.send(pack("xreadgroup", "group", group, consumer, "count", 1, "block", 0, "streams", key, ">"))
        until(lambda: self.redis.info()["blocked_clients"] > before)
        return wire

    def test_each_group_gets_an_entry_once_and_its_oldest_waiter_first(self):
        for group in ("many", "one"):
            self.other.xgroup_create("s", group, mkstream=True)
        many, one = [self.block("many", i) for i in range(40)], self.block("one", "last")
        for i, wire in enumerate(many[:3]):
            self.other.xadd("s", {"n": i}, id=i + 1)
            self.assertEqual(wire.read()[1][2], [b"*", [b"*", b"$%d-0" % (i + 1), [b"*", b"$n", b"$%d" % i]]])
            if i == 0:
                self.assertEqual(one.read()[1][2][1][1], b"$1-0")
        groups = {group["name"]: (group["consumers"], group["pending"], group["lag"]) for group in self.other.xinfo_groups("s")}
        self.assertEqual(groups, {b"many": (40, 3, 0), b"one": (1, 1, 2)})

    def test_a_wait_ends_with_its_group_or_its_key(self):
        for remove in (lambda: self.other.xgroup_destroy("s", "g"), lambda: self.other.delete("s"), lambda: self.other.pexpire("s", 1)):
            self.other.xgroup_create("s", "g", mkstream=True)
            wire = self.block("g", "ann")
            remove()
            self.assertRegex(wire.read(), b"^-NOGROUP")

    def test_a_waiter_outlasts_a_lock_and_one_that_has_gone_gets_nothing(self):
        self.other.xgroup_create("s", "g", mkstream=True)
        gone = self.block("g", "gone")
        gone.file.close()
        gone.socket.close()
        until(lambda: self.redis.info()["blocked_clients"] == 0)
        address = self.another_gate("--timeout=2s", listeners=self.listeners).redis
        release, wire = self.hold("s"), Wire(address)
        wire.send(pack("xreadgroup", "group", "g", "ann", "block", 0, "streams", "s", ">"))
        until(lambda: client(address).info()["blocked_clients"] == 1)
        self.assertRegex(Wire(address)("xreadgroup", "group", "g", "bob", "block", 0, "streams", "s", 0), b"^-TRYAGAIN")
        release()
        self.other.xadd("s", {"n": 1}, id=1)
        self.assertEqual(wire.read()[1][2][1][1], b"$1-0")

    def test_polling_writes_nothing(self):
        def poll():
            for _ in range(200):
                self.assertEqual(self.redis.xreadgroup("g", "ann", {"s": ">"}), [])
                self.assertEqual(self.redis.xautoclaim("s", "g", "ann", 10**7)[1], [])

        self.fill("s", 3)
        assert_entries(poll, 0, 40, partitions=3)

    def test_a_script_reads_and_acknowledges_without_blocking(self):
        self.redis.xgroup_create("s", "g", mkstream=True)
        take = """local got = redis.call('xreadgroup', 'group', 'g', 'ann', 'block', 0, 'streams', 's', '>')
                  return got and redis.call('xack', 's', 'g', got[1][2][1][1])"""
        self.assertIsNone(self.redis.eval(take, 0))
        self.other.xadd("s", {"n": 1})
        self.assertRegex(self.wire("eval_ro", take, 0), b"Write commands are not allowed")
        self.assertEqual((self.redis.eval(take, 0), self.other.xpending("s", "g")["pending"]), (1, 0))

    def test_a_claim_whose_reply_is_too_large_changes_nothing(self):
        self.redis.xgroup_create("s", "g", mkstream=True)
        self.wire("xadd", "s", 1, *[""] * 7000)
        self.assertRegex(self.wire("xclaim", "s", "g", "ann", 0, *[1] * 100000, "force"), b"32 MiB")
        self.assertEqual(self.redis.xpending("s", "g")["pending"], 0)

    def test_a_backlog_beyond_the_largest_reply_is_drained(self) -> None:
        self.redis.xgroup_create("s", "g", mkstream=True)
        added = [self.redis.xadd("s", {"n": bytes(500_000)}) for _ in range(70)]
        for read in (lambda after: self.redis.xread({"s": after}), lambda _: self.redis.xreadgroup("g", "ann", {"s": ">"}),
                     lambda after: self.redis.xreadgroup("g", "ann", {"s": after})):
            first = ids_of(read(0))
            self.assertEqual(first + ids_of(read(first[-1])), added)
        cursor, first, _ = self.redis.xautoclaim("s", "g", "bob", 0)
        self.assertEqual([entry[0] for entry in first + self.redis.xautoclaim("s", "g", "bob", 0, cursor)[1]], added)
        for form in ((), ("full", "count", 1)):
            self.assertEqual(self.wire("xinfo", "stream", "s", *form)[3:6:2], [b"$radix-tree-keys", b"$radix-tree-nodes"])

    def test_a_backlog_without_pages_is_drained_although_it_cannot_all_be_pending(self) -> None:
        flat, drained = client(self.another_gate("--timeout=30s", "--paging=off", listeners=self.listeners).redis), 0
        flat.xgroup_create("s", "g", mkstream=True)
        for _ in range(4):
            flat.eval(FILL, 1, "s", 500)
        while got := ids_of(flat.xreadgroup("g", "x" * 500, {"s": ">"})):
            drained += flat.xack("s", "g", *got)
        self.assertEqual(drained, 2000)

    def test_the_lag_is_exact_after_deletions(self):
        self.fill("s", 5)
        later = [self.redis.xadd("s", {"n": i}) for i in range(4)]
        self.redis.xdel("s", later[1])
        self.assertEqual([(group["lag"], group["entries-read"]) for group in self.other.xinfo_groups("s")], [(3, 6)])

    def test_names_have_a_limit_and_any_bytes(self):
        names = [b"", b"\0", b"\xff" * 512, b"a", b"a\0", b"a\xff"]
        self.redis.xadd("s", {"n": 1})
        for group in names:
            self.redis.xgroup_create("s", group, 0)
            for consumer in names:
                self.redis.xgroup_setid("s", group, 0)
                self.redis.xreadgroup(group, consumer, {"s": ">"})
        for count, group in enumerate(names):
            self.assertEqual([(each["consumers"], each["pending"]) for each in self.redis.xinfo_groups("s")], [(6, 1)] * (6 - count))
            self.assertRegex(self.wire("xreadgroup", "group", group, "x" * 513, "streams", "s", ">"), b"at most 512 bytes")
            self.redis.xgroup_destroy("s", group)
        self.assertRegex(self.wire("xgroup", "create", "s", "x" * 513, 0), b"at most 512 bytes")

    def test_the_cost_of_a_command_does_not_grow_with_the_pending_entries(self):
        """A fresh gateway has no page, so its reads show how many it needs. KV_PENDING: how many entries."""
        count = int(os.environ.get("KV_PENDING", 40000))
        self.fill("s", count, consumers=("ann", "bob"))
        middle = self.redis.xpending_range("s", "g", "-", "+", 1, "bob")[0]["message_id"]
        for words in [("xpending", "s", "g"), ("xinfo", "groups", "s"), ("xinfo", "consumers", "s", "g"), ("xinfo", "stream", "s", "full"),
                      ("xpending", "s", "g", middle, "+", 10, "bob"), ("xreadgroup", "group", "g", "bob", "count", 10, "streams", "s", 0),
                      ("xclaim", "s", "g", "cat", 0, middle), ("xautoclaim", "s", "g", "cat", 0, middle, "count", 10),
                      ("xack", "s", "g", middle), ("xadd", "s", "*", "n", 0), ("xreadgroup", "group", "g", "ann", "streams", "s", ">"),
                      ("xgroup", "destroy", "s", "g")]:
            gate = Gate("--timeout=30s", listeners=self.listeners)
            self.addCleanup(gate.process.kill)
            wire = Wire(gate.redis)
            wire("get", "warm")
            before = received_bytes(gate)
            self.assertNotEqual(wire(*words)[:1], b"-", words)
            if TIMED:
                self.assertIn(received_bytes(gate) - before, range(1, 700_000), words)  # A late page is sent twice.
            gate.close()
        self.redis.xtrim("s", 0)
        until(lambda: page_count() == 0)

    def test_a_copy_an_export_and_the_sweeper_keep_the_groups(self):
        self.fill("small", 3)
        self.fill("large", 10000, consumers=("ann", "bob"))
        self.redis.xtrim("large", 1)  # the sweeper now has garbage, and only the groups have pages
        states = [state_of(self.redis, key) for key in ("small", "large")]
        self.redis.copy("large", "copy")
        self.redis.rename("small", "renamed")
        kvctl("export", self.work + "/all.jsonl")
        self.redis.flushall()
        until(lambda: page_count() == 0)
        kvctl("import", self.work + "/all.jsonl")
        fresh = client(self.another_gate("--timeout=30s", listeners=self.listeners).redis)
        self.assertTrue([state_of(fresh, key) for key in ("renamed", "large", "copy")] == [*states, states[1]])
        self.assertEqual(fresh.xgroup_delconsumer("copy", "g", "ann"), 5000)


class Failures(Case):
    """Workers at two gateways share a group, while leaders and gateways are killed."""
    cluster = ("--nodes", 3, "--partitions", 2)
    listeners = ("redis",)
    WORKERS = 6

    def start_gate(self):
        gate = Gate(listeners=self.listeners)
        self.addCleanup(gate.process.kill)
        return gate

    def send(self, worker, *words):
        """None: the command may or may not have been executed."""
        try:
            return client(self.gates[worker % 2].redis, single_connection_client=True).execute_command(*words)
        except redis.ConnectionError:
            return None
        except redis.ResponseError as error:
            self.assertRegex(str(error), "^TRYAGAIN|^INDOUBT")
            return None

    def consume(self, worker):
        """Every third entry stays pending."""
        while not self.ended.is_set():
            self.added.append(self.send(worker, "XADD", "s", "*", "text", "x" * 200))
            for entry in ids_of(self.send(worker, "XREADGROUP", "group", "g", worker, "count", 2, "block", 50, "streams", "s", ">") or []):
                self.delivered.append(entry)
                if len(self.delivered) % 3 == 0:
                    self.kept[entry] = b"%d" % worker
                elif self.send(worker, "XACK", "s", "g", entry) == 1:
                    self.acknowledged.append(entry)

    def go_on(self):
        wanted = len(self.acknowledged) + 60
        until(lambda: len(self.acknowledged) >= wanted or any(each.done() and each.result() for each in self.workers))

    def kill_leader(self, group):
        def members():
            return json.loads(kvctl("status", "-o", "json", "--timeout=30s", check=False))["groups"][group]["members"]

        found = []
        until(lambda: found.extend(member["node"] for member in members() if member["role"] == "leader") or found)
        kvctl("cluster", "kill", found[0])
        self.go_on()
        kvctl("cluster", "restart", found[0], "--timeout=60s")

    def kill_gate(self, which):
        killed, self.gates[which] = self.gates[which], self.start_gate()
        killed.process.kill()

    def test_an_acknowledged_entry_delivery_or_xack_survives(self):
        own = client(self.gate.redis)
        own.xgroup_create("s", "g", mkstream=True)
        self.gates, self.ended = [self.start_gate(), self.start_gate()], threading.Event()
        self.added, self.delivered, self.acknowledged, self.kept = [], [], [], {}
        pool = ThreadPoolExecutor(self.WORKERS)
        self.workers = [pool.submit(self.consume, worker) for worker in range(self.WORKERS)]
        self.addCleanup(self.ended.set)
        for fault, which in [(self.kill_gate, 0), (self.kill_leader, 1), (self.kill_gate, 1), (self.kill_leader, 2)]:
            self.go_on()
            fault(which)
        self.ended.set()
        for each in self.workers:
            each.result()
        pending = {each["message_id"]: each["consumer"] for each in own.xpending_range("s", "g", "-", "+", 10**6)}
        self.assertEqual([entry for entry, count in collections.Counter(self.delivered).items() if count > 1], [])
        self.assertEqual({entry: pending.get(entry) for entry in self.kept}, self.kept)
        self.assertEqual(set(self.acknowledged) & set(pending), set())
        rest = ids_of(own.xreadgroup("g", "last", {"s": ">"}))
        self.assertEqual(set(self.added) - {None} - set(self.delivered) - set(pending) - set(rest), set())
