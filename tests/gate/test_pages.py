"""Large collections behave as in Redis, cost little per write, and leave no pages behind."""
# Tests GT33, GT35 and GT36 of gate.md.
import os
import random
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from rig import Case, Gate, Wire, client, kvctl, pack, until

OWN = b"\0kvgate\0"


def names(letter):
    rows = kvctl("scan", "--encoding=hex", "--limit=1000000", "--prefix", (OWN + letter).hex())
    return [bytes.fromhex(row.split()[0]) for row in rows.splitlines()]


def draw(chance):
    """Names are long, so that trees have three levels. Some values are larger than a page."""
    def name():
        return b"n" * 300 + b"%d" % chance.randrange(3000)

    def some(*parts):
        return [part() for _ in range(chance.choice([1, 1, 3, 400])) for part in parts]

    def value():
        return bytes(20000) if chance.random() < 0.002 else name()

    def score():
        return chance.randrange(40)

    def index():
        return chance.choice([0, 1, -1, chance.randrange(-3000, 3000)])

    at, end, side = index(), chance.choice(["l", "r"]), chance.choice(["left", "right"])
    return chance.choice([
        (end + "push", "l", *some(value)), (end + "push", "l", *some(value)), (end + "pop", "l", chance.choice([1, 30, 300])),
        ("lrange", "l", at, at + 40), ("lset", "l", at, value()), ("linsert", "l", "after", name(), value()), ("lrem", "l", chance.randint(-1, 1), name()),
        ("ltrim", "l", chance.randrange(200), -chance.randrange(1, 200)), ("lmove", "l", "l", side, "left"), ("lpos", "l", name()),
        ("hset", "h", *some(name, value)), ("hdel", "h", *some(name)), ("hmget", "h", *some(name)), ("hlen", "h"),
        ("sadd", "s", *some(name)), ("srem", "s", *some(name)), ("smismember", "s", *some(name)), ("sintercard", 2, "s", "s"),
        ("zadd", "z", *some(score, name)), ("zadd", "z", *some(score, name)), ("zrem", "z", *some(name)), ("zrank", "z", name()),
        ("zrange", "z", score(), score(), "byscore", "limit", 5, 30, "withscores"), ("zremrangebyscore", "z", *[score()] * 2), ("zpopmax", "z", 50),
        ("zinterstore", "i", 2, "z", "s"), ("zrange", "i", at, at + 40, "withscores"),
        ("eval", "for i = 1, 200 do redis.call('xadd', 'x', ARGV[1] .. '-*', i, ARGV[2]) end", 0, 1, name()), ("xdel", "x", f"1-{chance.randrange(3000)}"),
        ("xtrim", "x", "maxlen", chance.randrange(500, 3000)), ("xrange", "x", f"1-{chance.randrange(3000)}", "+", "count", 20),
        ("eval", "redis.call('rename', KEYS[1], 'moved') return redis.call('copy', 'moved', KEYS[1])", 1, chance.choice("lhszx")),
    ])


class Pages(Case):
    listeners = ("redis",)

    def setUp(self):
        self.redis = client(self.gate.redis)
        self.redis.flushall()

    def fresh(self):
        """A gateway with nothing in its cache."""
        return self.another_gate("--timeout=30s").redis

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.flat = Gate("--timeout=30s", "--paging=off", listeners=cls.listeners)
        cls.addClassCleanup(cls.flat.close)

    def test_replies_are_those_of_redis_and_no_page_is_left(self):
        path = self.work + "/redis"
        server = subprocess.Popen(["redis-server", "--port", "0", "--unixsocket", path, "--save", "", "--dir", self.work], stdout=subprocess.PIPE)
        self.addCleanup(server.kill)
        until(lambda: b"ready" in server.stdout.readline().lower())
        real, gates, chance = Wire(path), [Wire(self.gate.redis), Wire(self.fresh())], random.Random(int(os.environ.get("KV_SEED", 1)))
        for step in range(int(os.environ.get("KV_STEPS", 200))):
            commands, gate = [draw(chance) for _ in range(3)], chance.choice(gates)
            for wire in (real, gate):
                wire.send(b"".join(pack(*command) for command in commands))
            for command in commands:
                self.assertTrue(real.read() == gate.read(), f"step {step}: {str(command)[:200]}")
        self.assertGreater(len(names(b"P")), 300)
        # The random commands may have left a collection empty or small, and so without pages.
        many = [b"f" * 300 + b"%d" % number for number in range(100)]
        scored = [part for name in many for part in (1, name)]
        for command in [("rpush", "l", *many), ("hset", "h", *many), ("sadd", "s", *many), ("zadd", "z", *scored),
                        *(("xadd", "x", "2-*", "f", name) for name in many)]:
            self.assertEqual(real(*command), gates[0](*command))
        self.redis.delete("moved", "i")
        until(lambda: len(names(b"G")) == 5)
        gate = Wire(self.fresh())
        for command in ["lrange l 0 -1", "zrange z 0 -1 withscores", "xrange x - +"]:
            self.assertTrue(real(*command.split()) == gate(*command.split()), command)
        for command in ["hgetall h", "smembers s"]:
            self.assertTrue(sorted(real(*command.split())) == sorted(gate(*command.split())), command)
        self.redis.pipeline().delete("l").set("h", 1).pexpire("s", 1).zpopmin("z", 10000).unlink("x").execute()
        until(lambda: names(b"P") + names(b"G") == [])

    def test_a_small_write_replaces_few_pages_and_most_pushes_none(self):
        self.redis.zadd("z", {i: i for i in range(50000)})
        self.redis.rpush("l", *range(50000))
        self.redis.pipeline().lpop("l").rpop("l").execute()
        until(lambda: len(names(b"G")) == 2)
        before = set(names(b"P"))
        for i in range(20):
            self.redis.pipeline().rpush("l", i).lpop("l").execute()
        self.assertEqual(set(names(b"P")), before)
        self.redis.zadd("z", {7: 40000})
        after = set(names(b"P"))
        self.assertIn(len(after - before), range(3, 8))
        self.assertIn(len(before - after), range(3, 7))

    def test_the_sweeper_takes_garbage_and_nothing_that_may_yet_be_needed(self):
        until(lambda: names(b"G") == [])
        self.redis.rpush("l", *(b"%9999d" % i for i in range(400)))
        self.redis.rpush("l", *(b"%9999d" % i for i in range(400, 800)))
        page = names(b"P")[0]
        future, foreign = page[:18] + b"\x7f" + page[19:], page[:18] + bytes(20) + b"other"
        staged = [(OWN + b"G\0" + generation + b"k", OWN + b"P\0" + generation + bytes(20) + b"k") for generation in (b"abandons", b"underway")]
        rows = {future: b"", foreign: b"", staged[0][1]: b"", staged[1][1]: b"",
                staged[0][0]: b"S" + bytes(8), staged[1][0]: b"S" + int(time.time() * 1000 + 50000).to_bytes(8, "big")}
        for key, value in rows.items():
            kvctl("put", "--encoding=hex", key.hex(), value.hex())
        self.addCleanup(kvctl, "delete", "--encoding=hex", *(key.hex() for key in (foreign, *staged[1])))
        self.redis.ltrim("l", 395, 404)
        until(lambda: len(names(b"P")) < 20 and len(names(b"G")) == 2)
        self.assertEqual({future, foreign, *staged[1]}, set(rows) & set(names(b"P") + names(b"G")))
        self.assertEqual(list(map(int, client(self.fresh()).lrange("l", 0, -1))), list(range(395, 405)))

    def test_gateways_that_contend_for_a_collection_lose_nothing(self):
        def work(address, worker):
            own = client(address)
            for i in range(60):
                own.pipeline().hincrby("h", i % 7).hset("h", f"{worker}:{i}", bytes(3000)).rpush("l", b"%3000d" % worker).execute()

        list(ThreadPoolExecutor(6).map(work, [self.gate.redis, self.fresh(), self.fresh()] * 2, range(6)))
        self.assertEqual(sum(map(int, self.redis.hmget("h", range(7)))), 360)
        self.assertEqual(len(self.redis.hgetall("h")), 367)
        self.assertEqual(sorted(map(int, self.redis.lrange("l", 0, -1))), sorted(list(range(6)) * 60))

    def test_a_scan_misses_no_member_while_others_are_removed(self):
        self.redis.sadd("s", *range(5000))
        seen = set()
        for member in self.redis.sscan_iter("s", count=500):
            seen.add(int(member))
            if len(seen) % 50 == 0:
                self.redis.srem("s", *seen)
        self.assertEqual(seen, set(range(5000)))

    def test_a_lost_page_is_reported_and_the_key_can_be_deleted(self):
        self.redis.sadd("broken", *range(5000))
        kvctl("delete", "--encoding=hex", [name for name in names(b"P") if name.endswith(b"broken")][0].hex())
        wire = Wire(self.fresh())
        self.assertRegex(wire("smembers", "broken"), b"^-ERR a page of this collection is missing")
        self.assertEqual([wire("get", "broken")[:10], wire("del", "broken")], [b"-WRONGTYPE", b":1"])

    def test_only_a_gateway_with_paging_converts_and_every_one_reads_and_writes_pages(self):
        flat = Wire(self.flat.redis)
        flat("hset", "h", "a", bytes(600000))
        self.assertIn(b"--paging", flat("hset", "h", "b", bytes(600000)))
        self.redis.hset("h", "b", bytes(600000))
        self.assertEqual([flat("hset", "h", "c", bytes(600000)), flat("hstrlen", "h", "a"), flat("type", "h")], [b":1", b":600000", b"+hash"])
        self.assertIn(b"442 bytes", Wire(self.gate.redis)("rename", "h", "k" * 443))
