"""The Redis listener does what the client asked for, and nothing else."""
import os
import socket
import struct
import unittest.mock
from concurrent.futures import ThreadPoolExecutor

from rig import Case, Wire, client, kvctl, pack, until


class Promises(Case):
    def setUp(self):
        self.redis, self.wire = client(self.gate.redis), Wire(self.gate.redis)
        self.redis.flushall()

    def pipeline(self, commands, wire=None):
        wire, commands = wire or self.wire, [each.split() for each in commands.split(";")]
        wire.send(b"".join(pack(*each) for each in commands))
        return [wire.read() for _ in commands]

    def test_data_commands_are_refused_after_a_refused_select(self):
        self.redis.set("k", 1)
        for select, remedy in [("select 16", "select 0"), ("select x", "reset"), ("select 1 2", "select 0")]:
            for reply in self.pipeline(select + "; flushdb; flushall; del k; get k; keys *; watch k; kv.call t p")[1:]:
                self.assertRegex(reply, b"^-ERR.*SELECT 0")
            self.assertEqual(self.pipeline(f"ping; publish c m; {remedy}; get k")[::3], [b"+PONG", b"$1"])
        self.assertRegex(self.pipeline("multi; select 16; del k; exec")[-1], b"^-EXECABORT")
        self.assertEqual(self.redis.get("k"), b"1")

    def test_a_refused_watch_or_exec_leaves_no_transaction_to_run(self):
        for key in ("k" * 481, "k" * (2**20 + 1)):
            self.assertEqual(self.pipeline(f"watch a {key}; multi; set a 1; exec")[-1], b"*-1")
        self.assertEqual(self.pipeline("multi; set a 1; exec now; get a")[-1], b"$-1")

    def test_a_later_read_of_a_pipeline_is_never_older(self):
        writer = Wire(self.started["redis"])
        self.redis.set("n", 0)
        for _ in range(100):
            writer.send(pack("incr", "n") * 3)
            replies = self.pipeline("mget n a b c; get n; get a; get n")
            seen = [int(each[1:]) for each in (replies[0][1], replies[1], replies[3])]
            self.assertEqual(seen, sorted(seen))

    def test_a_read_does_not_overtake_an_earlier_one_of_another_key(self) -> None:
        keys = [f"data{i}" for i in range(6)]
        self.redis.mset(dict.fromkeys(keys, "old"))
        release = self.hold("flag")
        self.wire.send(pack("get", "flag") + b"".join(pack("get", key) for key in keys) + pack("ttl", "late"))
        Wire(self.gate.redis)("get", "other")  # The gateway has begun the pipeline.
        self.assertEqual(Wire(self.started["redis"])("mset", "late", 1, *(word for key in keys for word in (key, "new"))), b"+OK")
        release()
        self.assertEqual([self.wire.read() for _ in range(8)], [b"$-1", *[b"$new"] * 6, b":-1"])

    def test_a_copy_that_would_lose_its_lease_is_refused(self) -> None:
        lease = kvctl("session", "open", "--ttl=10m")
        for words in (("rename", "leased", "kept"), ("renamenx", "leased", "kept"), ("copy", "leased", "kept", "replace"), ("move", "leased", 1),
                      ("eval", "return redis.call('rename', KEYS[1], KEYS[2])", 2, "leased", "kept")):
            for is_guessed in (True, False):
                self.wire("del", "kept")
                kvctl("put", "leased", "v", "--lease", lease)
                if is_guessed:
                    self.assertEqual(self.wire("append", "leased", "w"), b":2")
                self.assertIn(b"the key has a lease", self.wire(*words))
                self.assertEqual(self.wire("exists", "leased", "kept"), b":1")
        self.assertEqual([self.wire("expire", "leased", 600), self.wire("rename", "leased", "kept")], [b":1", b"+OK"])
        self.assertGreater(int(self.wire("ttl", "kept")[1:]), 500)

    def test_a_subscriber_has_the_message_when_publish_has_counted_it(self):
        for channel in ["news", "__keyboard"] * 25:
            self.wire("subscribe", channel)
            self.assertEqual(self.redis.publish(channel, "m"), 1)
            self.assertEqual(self.wire("unsubscribe")[1], b"$message")
            self.assertEqual(self.wire.read()[1], b"$unsubscribe")

    def test_publish_counts_a_subscriber_that_leaves_with_the_message(self):
        with ThreadPoolExecutor(1) as pool:
            for _ in range(50):
                self.wire("subscribe", "news")
                count = pool.submit(self.redis.publish, "news", "m")
                self.wire.read()
                self.wire("unsubscribe")
                self.assertEqual(count.result(), 1)

    def test_commands_that_arrived_whole_run_after_the_client_has_gone(self):
        for key, linger in [("closed", 0), ("reset", 1)]:
            wire = Wire(self.gate.redis)
            wire.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", linger, 0))
            wire.send(pack("rpush", key, "x") * 500 + b"*3\r\n$5\r\nrpush")
            wire.file.close()
            wire.socket.close()
            until(lambda: self.redis.llen(key) == 500)

    def test_notifications_are_those_of_the_classes_that_were_asked_for(self):
        kvctl("procedures", "tags", "--yes")  # events have an order only within a partition
        self.addCleanup(self.redis.config_set, "notify-keyspace-events", "")
        self.wire("psubscribe", "*")
        for classes, events in [("Ex", ["expired t"]), ("Egh", ["set h", "del h"]), ("E$", ["set t"])]:
            self.redis.config_set("notify-keyspace-events", classes + "s")
            self.redis.hset("{a}h", 1, 2)
            self.redis.delete("{a}h")
            self.redis.set("{a}t", 1, px=1)
            until(lambda: self.redis.dbsize() == 0)
            self.redis.sadd("{a}last", 1)
            for event in [*events, "set last"]:
                name, key = event.encode().split()
                self.assertEqual(self.wire.read()[3:], [b"$__keyevent@0__:" + name, b"${a}" + key])
            self.redis.config_set("notify-keyspace-events", "Eg")
            self.redis.delete("{a}last")
            self.wire.read()

    def test_what_would_have_no_effect_is_refused(self):
        for reply in self.pipeline("config set notify-keyspace-events Eq; config set notify-keyspace-events KEAn; config set notify-keyspace-events Em;"
                                   "script flush now;"
                                   "config set hash-max-listpack-entries x; memory usage k junk; client no-touch x; client setinfo a b"):
            self.assertRegex(reply, b"^-ERR")
        self.assertEqual(self.pipeline("config set zset-max-ziplist-entries 7; config get zset-max-listpack-entries")[1][2], b"$7")

    def test_commands_that_need_no_values_work_on_large_ones(self):
        keys = "a b c d e f"

        def fill():
            for key in keys.split():
                self.redis.set(key, bytes(900_000))

        fill()
        many = " ".join(map(str, range(500)))
        self.assertEqual(self.pipeline(f"exists {keys} x; touch {keys}; exists {keys} {many}; exists {'a ' * 40}"), [b":6", b":6", b":6", b":40"])
        self.assertEqual(self.pipeline(f"watch {keys}; multi; exists {keys}; strlen a; exec")[-1], [b"*", b":6", b":900000"])
        for command, reply in [("expire K 100", b":1"), ("ttl K", b":-1"), ("set K 1 xx", b"+OK"), ("setnx K 1", b":0"), ("del K", b":1")]:
            fill()
            each = ";".join(command.replace("K", key) for key in keys.split())
            self.assertEqual(self.pipeline(f"multi; {each}; ttl x; exec")[-1][1:-1], [reply] * 6)
        fill()
        self.assertEqual(self.pipeline(f"msetnx {keys.replace(' ', ' 1 ')} 1; del {keys}"), [b":0", b":6"])


class Durations(Case):
    """Below feature level 50 a TTL is stored as a duration, and an upgraded cluster keeps those."""

    @classmethod
    def setUpClass(cls):
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, KV_LEVEL_MAX="49"))
        super().setUpClass()
        cls.wire = Wire(cls.gate.redis)

    def test_every_command_sees_a_duration(self) -> None:
        """After APPEND the gateway guesses the key. After the next put that guess fails, and a commit reads the key."""
        for commands, wanted in [("ttl k", [True]), ("rename k to; ttl to", [b"+OK", True]), ("copy k to replace; ttl to", [b":1", True]),
                                 ("expire k 9 nx; expire k 9 gt; expire k 9999 lt; expire k 99 xx", [b":0", b":0", b":0", b":1"]),
                                 ("persist k; ttl k", [b":1", b":-1"]), ("getex k persist; ttl k", [b"$v", b":-1"]),
                                 ("eval return(redis.call('ttl','k')) 0", [True])]:
            for is_guessed in (True, False):
                kvctl("put", "k", "v", "--ttl=1h")
                if is_guessed:
                    self.wire("append", "k", "")
                replies = [self.wire(*each.split()) for each in commands.split(";")]
                self.assertEqual([(each[:1] == b":" and 3000 < int(each[1:]) <= 3600) or each for each in replies], wanted, commands)
