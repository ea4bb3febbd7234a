"""Databases, the order of pipelines, blocking commands and PUBSUB, across gateways."""
import subprocess
import json
import select
import socket
import time
from concurrent.futures import ThreadPoolExecutor

from rig import Case, Wire, client, kvctl, pack, until


class Queues(Case):
    listeners = ("redis",)

    def setUp(self):
        self.redis, self.wire, self.other = client(self.gate.redis), Wire(self.gate.redis), client(self.started["redis"])
        self.redis.flushall()

    def block(self, *words):
        before, wire = self.redis.info()["blocked_clients"], Wire(self.gate.redis)
        wire.send(pack(*words))
        until(lambda: self.redis.info()["blocked_clients"] > before)
        return wire

    def test_databases_are_apart(self):
        one, last = client(self.gate.redis, db=1), client(self.gate.redis, db=15)
        for each, value in ((self.redis, 0), (one, 1), (last, 15)):
            each.mset({"k": value, f"only:{value}": 1})
        self.assertEqual((one.get("k"), sorted(one.keys()), one.dbsize(), self.redis.dbsize()), (b"1", [b"k", b"only:1"], 2, 2))
        self.assertEqual((one.move("only:1", 15), one.copy("k", "copy", destination_db=15), one.move("k", 0)), (True, True, False))
        self.assertCountEqual(last.scan_iter(), [b"k", b"only:15", b"only:1", b"copy"])
        one.flushdb()
        self.assertEqual(one.eval("redis.call('select', 15) return redis.call('get', 'k')", 0), b"15")
        self.assertEqual((one.get("k"), kvctl("get", "k"), self.redis.keys("\0*")), (None, "0", []))
        one.flushall()
        self.assertEqual((last.dbsize(), self.redis.dbsize()), (0, 0))

    def test_info_counts_the_keys_of_each_database_without_the_gateways_own(self):
        self.assertEqual(self.redis.info("keyspace"), {})
        client(self.gate.redis, db=15).mset(dict.fromkeys(range(1500), 1))
        self.redis.rpush("paged", *[bytes(100)] * 1000)
        self.wire.send(pack("set", "k", 1) + pack("info", "keyspace"))
        self.assertEqual([self.wire.read(), self.wire.read()],
                         [b"+OK", b"$# Keyspace\r\ndb0:keys=2,expires=0,avg_ttl=0\r\ndb15:keys=1500,expires=0,avg_ttl=0\r\n"])
        self.redis.delete("k")
        until(lambda: self.redis.info()["db0"]["keys"] == 1)
        self.assertEqual(self.redis.pipeline().info("all").execute()[0]["db15"]["keys"], 1500)
        self.assertNotIn("db0", self.redis.info("clients"))

    def test_info_counts_small_databases_exactly_and_estimates_large_ones(self):
        def counts():
            return {name: row["keys"] for name, row in self.redis.info("keyspace").items()}

        wanted = {}
        for database, count in ((3, 10_000), (1, 50_000), (0, 25_000)):
            for first in range(0, count, 5000):
                client(self.gate.redis, db=database).mset(dict.fromkeys(range(first, first + 5000), 1))
            wanted[f"db{database}"] = count
            self.assertEqual(counts()["db3"], 10_000)
            until(lambda: counts() == wanted)

    def test_a_gateway_starts_with_its_keyspace_events_and_probes_silent_peers(self):
        gate = self.another_gate("--notify-keyspace-events", "KEA")
        wire = Wire(gate.redis)
        wire("subscribe", "__keyspace@0__:route")
        self.redis.set("route", 1)
        self.assertEqual(wire.read()[-1], b"$set")
        sockets = ["ss", "-tno", "src", gate.redis.split("//")[-1]]
        until(lambda: b"keepalive,4min" in subprocess.check_output(sockets))

    def test_an_mget_of_thousands_of_keys_sees_one_moment(self):
        one, keys = client(self.gate.redis, db=1), [f"k{i:04}" for i in range(2000)]
        for half in (keys[:1000], keys[1000:]):
            one.mset(dict.fromkeys(half, 0))
        one.sadd("set", 1)
        self.redis.set("zero", 1)
        self.assertEqual((one.dbsize(), self.redis.dbsize()), (2001, 1))
        self.wire("select", 1)
        self.wire.send(b"".join(pack("multi") + pack("incr", keys[0]) + pack("decr", keys[-1]) + pack("exec") + pack("echo", i) for i in range(300)))
        for _ in range(20):
            *values, absent, wrong = one.mget(*keys, "absent", "set")
            self.assertEqual((len(values), sum(map(int, values)), absent, wrong), (2000, 0, None, None))
        for key in keys[:6]:
            one.set(key + "large", bytes(900_000))
        self.assertEqual(sum(map(len, one.mget(*(key + "large" for key in keys[:6]), *keys[1:-1]))), 6 * 900_000 + 1998)
        self.assertEqual(len([self.wire.read() for _ in range(1500)]), 1500)

    def test_a_write_of_a_pipeline_is_not_seen_before_an_earlier_one(self):
        release = self.hold("first")
        later = [f"later:{i}" for i in range(20)]
        self.wire.send(b"".join(pack("set", key, 1) for key in ["first", *later]))
        for i in range(30):
            self.redis.set("unrelated", i)
            self.assertEqual(self.other.exists(*later), 0)
        release()
        self.assertEqual({self.wire.read() for _ in range(21)}, {b"+OK"})

    def test_waiters_are_served_in_order_from_any_gateway(self):
        wires = [self.block("blpop", "never", "jobs", 0) for _ in range(40)]
        self.other.rpush("jobs", *range(40))
        self.assertEqual([wire.read() for wire in wires], [[b"*", b"$jobs", b"$%d" % i] for i in range(40)])
        self.assertEqual(self.wire("brpop", "jobs", 0.01), b"*-1")

    def test_a_waiter_on_several_keys_does_not_keep_the_store_busy(self):
        def reads():
            return sum(member["reads"] + member["commands"] for group in json.loads(kvctl("status", "-o", "json", check=False))["groups"][1:]
                       for member in group["members"])

        before, began = reads(), time.monotonic()
        self.assertEqual(self.wire("blpop", "a", "b", "c", 1.5), b"*-1")
        self.assertLess(reads() - before, 100 * (time.monotonic() - began))

    def test_each_kind_of_waiter_is_woken(self):
        self.other.xadd("s", {"old": 1}, id="1-1")
        move, pop = self.block("blmove", "a", "b", "left", "right", 0), self.block("bzpopmin", "z", 0)
        readers = [self.block("xread", "block", 0, "streams", "s", "$") for _ in range(2)]
        self.other.pipeline().rpush("a", "x").zadd("z", {"m": 2}).xadd("s", {"f": "v"}, id="2-1").execute()
        self.assertEqual((move.read(), pop.read(), self.redis.lrange("b", 0, -1)), (b"$x", [b"*", b"$z", b"$m", b"$2"], [b"x"]))
        for reader in readers:
            self.assertEqual(reader.read()[1][2], [b"*", [b"*", b"$2-1", [b"*", b"$f", b"$v"]]])

    def test_a_client_that_has_gone_takes_no_job_and_nothing_blocks_in_multi(self):
        gone = self.block("blpop", "jobs", 0)
        gone.file.close()
        gone.socket.close()
        until(lambda: self.redis.info()["blocked_clients"] == 0)
        self.redis.rpush("jobs", 1)
        self.assertEqual(self.redis.pipeline().blpop("jobs").blpop("jobs").execute(), [(b"jobs", b"1"), None])

    def test_a_client_that_goes_while_its_pop_is_delayed_takes_no_job(self):
        gone = self.block("blpop", "held", "jobs", 0)
        release = self.hold("held")
        self.wire.send(pack("rpush", "jobs", 1))
        self.let_the_gateway_run()
        gone.socket.shutdown(socket.SHUT_WR)
        self.let_the_gateway_run()
        release()
        self.assertEqual(gone.read(), b"*-1")
        self.assertEqual((self.wire.read(), self.redis.llen("jobs")), (b":1", 1))

    def let_the_gateway_run(self):
        for i in range(30):
            self.redis.set("unrelated", i)

    def test_a_waiter_that_times_out_behind_a_lock_gets_one_reply(self):
        address = self.another_gate("--timeout=300ms").redis
        waiter, observer = Wire(address), client(address)

        def waits():
            """On a slow machine the first try may fail, or the wait may be over."""
            return observer.info()["blocked_clients"] == 1 or select.select([waiter.socket], [], [], 0)[0]

        def get_ahead(rival):
            while not select.select([waiter.socket], [], [], 0)[0]:
                rival("watch", "held")

        waiter.send(pack("blpop", "held", 3.7) + pack("ping"))
        until(waits)
        release = self.hold("held")
        list(ThreadPoolExecutor(6).map(get_ahead, [Wire(address) for _ in range(6)]))
        release()
        self.assertEqual([waiter.read(), waiter.read()][1], b"+PONG")

    def test_pubsub_counts_the_subscribers_of_all_gateways(self):
        channels = [f"c{i}" for i in range(2000)]
        self.wire.send(pack("subscribe", *channels))
        self.assertEqual([self.wire.read()[-1] for _ in channels][-1], b":2000")
        there = Wire(self.started["redis"])
        there("subscribe", "c7")
        there("psubscribe", "c*")
        until(lambda: self.redis.pubsub_numsub("c7", "c8", "none") == [(b"c7", 2), (b"c8", 1), (b"none", 0)] and self.redis.pubsub_numpat() == 1)
        until(lambda: len(self.other.pubsub_channels("c1*")) == 1111)
        self.wire.file.close()
        self.wire.socket.close()
        until(lambda: self.other.pubsub_channels() == [b"c7"])
