"""Rounds of thousands of keys, scripts on guessed keys, the memory of rounds, and an idle gateway."""
import json
import time
import unittest
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from redis.exceptions import NoPermissionError

from entries import assert_entries
from rig import TIMED, Case, Wire, client, kvctl, ordered_commands, pack, partition_metric, until

MIB = 2**20


def peak_bytes(gate):
    with open(f"/proc/{gate.process.pid}/status") as file:
        status = file.read()
    if int(status.split("VmSize:")[1].split()[0]) > 2**30:
        raise unittest.SkipTest("a sanitizer has its own use of memory")
    return int(status.split("VmHWM:")[1].split()[0]) * 1024


class Rounds(Case):
    has_passwords = True
    cluster = ("--nodes", 1, "--partitions", 2)
    listeners = ("redis",)

    def setUp(self):
        self.redis, self.wire, self.other = client(self.gate.redis), Wire(self.gate.redis), client(self.started["redis"])
        self.redis.flushall()

    def test_a_script_or_exec_has_thousands_of_keys(self):
        def write_and_read():
            self.redis.eval("for i = 1, 5000 do redis.call('hset', 'job:' .. i, 'n', i) redis.call('pexpire', 'job:' .. i, 1e7) end", 0)
            total = "local sum = 0 for i = 1, 8192 do sum = sum + (redis.call('hget', 'job:' .. i, 'n') or 0) end return sum"
            self.assertEqual(self.other.eval(total, 0), 5000 * 5001 // 2)

        assert_entries(write_and_read, 0, 100, partitions=2)  # not a read for each key
        names = [f"job:{i}" for i in range(1, 5001)]
        with self.redis.pipeline() as pipe:
            pipe.watch(*names, *names)
            pipe.multi()
            for name in names:
                pipe.hincrby(name, "n", 1)
            self.assertEqual(pipe.execute(), list(range(2, 5002)))
        self.assertEqual(self.redis.delete(*names, *range(11384)), 5000)

    def test_a_pipeline_of_brief_commands_takes_few_log_entries(self):
        def entries(key, wires):
            before, share = ordered_commands(), 1000 // len(wires)
            pipelines = [b"".join(pack("hset", key, f"{number}:{i}", i) for i in range(share)) for number in range(len(wires))]
            for wire, pipeline in zip(wires, pipelines):
                wire.send(pipeline)
            self.assertEqual({wire.read() for wire in wires for _ in range(share)}, {b":1"})
            self.assertEqual(self.redis.hlen(key), 1000)
            return ordered_commands() - before

        many = [Wire(self.gate.redis) for _ in range(20)]
        # A pipeline that arrives in pieces takes more rounds, so the best try counts.
        self.assertTrue(any(entries(f"one{i}", [self.wire]) <= 4 or not TIMED for i in range(10)))
        self.assertTrue(any(entries(f"many{i}", many) <= 3 or not TIMED for i in range(10)))

    def test_a_read_takes_no_log_entry_and_a_writing_round_one(self):
        def check(run, least=0, below=20):
            assert_entries(lambda: [run(i) for i in range(100)], least, below, partitions=2)

        keys = [f"cached:{i}" for i in range(8)]
        for key in keys:
            self.other.set(key, key, ex=1000)
        self.other.hset("hash", "next", "cached:1")
        for command in ("eval", "eval_ro"):
            follow = "return redis.call('get', redis.call('hget', KEYS[1], 'next'))"
            check(lambda _: self.assertEqual(self.wire(command, follow, 1, "hash"), b"$cached:1"))
        check(lambda _: self.assertEqual(self.redis.mget(keys), [key.encode() for key in keys]))
        check(lambda _: self.assertGreater(self.redis.pipeline().ttl(keys[0]).mget(keys).execute()[0], 0))
        guarded = "if\n" + "".join(f"eq {key} {key}\n" for key in keys) + "then\nget cached:0\n"
        check(lambda i: i < 30 and kvctl("txn", "-q", input=guarded))
        check(lambda i: self.redis.hset(f"new:{i}", "f", 1), least=100, below=130)

    def test_guards_of_a_read_are_judged_as_those_of_a_write(self):
        def post(guard, *writes):
            body = {"guards": [guard], "ops": [["get", "then"], *writes], "else": [["get", guard[1]]]}
            request = urllib.request.Request(self.started["http"] + "/v1/txn", json.dumps(body).encode(), {"Content-Type": "application/json"})
            try:
                answer = json.load(urllib.request.urlopen(request))
            except urllib.error.HTTPError as error:
                answer = json.load(error)
            return answer["guards_held"], answer["rows"][0]

        values = ["", "5", "-5", "05", "-0", "+5", " 5", "5\0", "9223372036854775807", "9223372036854775808", "-9223372036854775808", "x"]
        self.redis.mset({f"v{i}": value for i, value in enumerate(values)})
        guards = [["exists"], ["absent"], ["version", ""], *([word, value] for word in ("eq", "ne", "lt", "gt") for value in ("", "5")),
                  *([word, number] for word in ("at-least", "at-most") for number in (-5, 0, 5))]
        for guard in ([word, f"v{i}", *rest] for word, *rest in guards for i in range(len(values) + 1)):
            self.assertEqual(post(guard), post(guard, ["delete", "other"]), guard)

    def test_keys_that_expire_together_vanish_together_and_on_time(self):
        keys = [f"k{i}" for i in range(8)]
        for _ in range(10):
            end_ms = int(time.time() * 1000) + 150
            with self.other.pipeline() as pipe:
                for key in keys:
                    pipe.set(key, 1, pxat=end_ms)
                pipe.execute()
            found = keys
            while found:
                late = time.time() * 1000 > end_ms + 1
                counts = [sum(map(bool, self.redis.mget(keys))), self.redis.eval_ro("return redis.call('exists', unpack(ARGV))", 0, *keys)]
                self.assertLessEqual(set(counts), {0} if late else {0, 8})
                found = counts[1]

    def test_a_long_exec_on_few_keys_may_exceed_one_command(self):
        value = b"x" * 5000
        with self.redis.pipeline() as pipe:
            pipe.set("k", value)
            for _ in range(2000):
                pipe.get("k")
            self.assertEqual(pipe.execute(), [True] + [value] * 2000)
            for i in range(1500):
                pipe.set(f"k{i % 5}", value)
            self.assertEqual(pipe.execute(), [True] * 1500)

    def test_a_script_of_too_many_keys_writes_nothing(self):
        self.assertIn(b"8192", self.wire("eval", "for i = 0, 8192 do redis.call('set', i, 1) end", 0))
        self.assertIn(b"16384", self.wire("eval", "for i = 1, 5500 do redis.call('setex', i, 99, 1) end", 0))
        self.assertEqual(self.redis.dbsize(), 0)

    def test_the_keys_of_failed_tries_do_not_add_up(self):
        add = "local id = redis.call('incr', KEYS[1]) for i = 1, 3000 do redis.call('exists', id .. ':' .. i) end return id"
        with ThreadPoolExecutor(2) as pool:
            ids = pool.map(lambda each: [each.eval(add, 1, "id") for _ in range(3)], [self.redis, self.other])
        self.assertCountEqual(sum(ids, []), range(1, 7))

    def test_a_wrong_guess_is_never_seen(self):
        self.other.mset({f"link:{i}": i + 1 for i in range(40)})
        chain = "local at = 0 while true do local to = redis.call('get', 'link:' .. at) if not to then return at end at = to end"
        self.assertEqual(self.redis.eval(chain, 0), b"40")
        self.other.mset({"one": 2, "two": 2, "three": 3})  # this gateway takes each for absent
        self.assertEqual(self.wire("eval", "return redis.call('get', 'one') + 1", 0), b":3")
        self.assertEqual(self.wire("eval", "if not redis.call('get', 'two') then for i = 1, 9000 do redis.call('get', i) end end", 0), b"$-1")
        began = time.monotonic()
        self.assertEqual(self.wire("eval", "while not redis.call('get', 'three') do end return 1", 0), b":1")
        if TIMED:
            self.assertLess(time.monotonic() - began, 5)
        self.redis.eval("redis.call('set', 'mine', 1)", 0)
        self.other.delete("mine")
        self.assertEqual(self.redis.eval("return redis.call('exists', 'mine')", 0), 0)

    def test_a_wrong_guess_costs_no_right(self):
        kvctl("user", "add", "bea", "--role=writer", "--prefix=b:", "--password", "--yes", input="a long secret\n")
        self.addCleanup(kvctl, "user", "remove", "bea")
        self.other.set("b:to", "b:list")
        bea = client(self.gate.redis, username="bea", password="a long secret")
        self.assertEqual(bea.eval("return redis.call('rpush', redis.call('get', 'b:to') or 'foreign', 1)", 0), 1)
        with self.assertRaises(NoPermissionError):
            bea.eval("return redis.call('rpush', redis.call('get', 'b:none') or 'foreign', 1)", 0)

    def test_a_running_script_delays_only_writes_of_its_declared_keys(self):
        self.wire.send(pack("eval", "redis.call('get', 'found') while true do end", 1, "declared"))
        self.assertEqual((self.redis.set("found", 1), self.redis.get("declared"), self.other.set("declared", 1)), (True, None, True))
        waiting = Wire(self.gate.redis)
        waiting.send(pack("set", "declared", 2))
        self.assertEqual(self.other.get("declared"), b"1")
        self.assertRegex(self.wire.read(), b"^-ERR.*5 s")
        self.assertEqual(waiting.read(), b"+OK")

    def test_garbage_and_overwritten_strings_take_no_memory(self):
        gate = self.another_gate("--timeout=30s", listeners=self.listeners)
        before = peak_bytes(gate)
        churn = """local s, t = ('x'):rep(2^19), {} for i = 1, 100 do t[i] = s .. i end
                   for i = 1, 80 do redis.call('set', KEYS[1], s .. s:sub(i)) end return #t"""
        self.assertEqual(client(gate.redis).eval(churn, 1, "k"), 100)
        self.assertEqual(self.redis.strlen("k"), MIB - 79)
        if TIMED:
            self.assertLess(peak_bytes(gate), before + 32 * MIB)

    def test_large_replies_wait_for_memory(self):
        gate = self.another_gate("--timeout=30s", "--paging=on", listeners=self.listeners)
        writer = client(gate.redis)
        for part in range(10):
            writer.hset("big", mapping={f"{part}:{i}": b"x" * 2000 for i in range(1000)})

        def read(_):
            wire = Wire(gate.redis)
            wire.send(pack("hgetall", "big"))
            return len(wire.file.read(size))

        size = len(b"*20000\r\n") + sum(len(pack(f"{part}:{i}", b"x" * 2000)) - 4 for part in range(10) for i in range(1000))
        with ThreadPoolExecutor(40) as pool:
            self.assertEqual(list(pool.map(read, range(40))), [size] * 40)
        if TIMED:
            self.assertLess(peak_bytes(gate), 450 * MIB)

    def test_scripts_beyond_the_allowance_stay_at_their_gateway(self):
        kept = self.redis.script_load("return 1")
        counter = b"\0kvgate\0S#%039d" % (time.time() // (30 * 24 * 3600))
        self.assertEqual(bytes.fromhex(kvctl("get", "--encoding=hex", counter.hex())), b"4096")
        kvctl("put", "--encoding=hex", counter.hex(), (b"%d" % (256 * MIB)).hex())
        self.addCleanup(self.redis.script_flush)
        local = self.redis.script_load("return 2")
        self.assertEqual((self.redis.evalsha(local, 0), self.other.script_exists(kept, local)), (2, [True, False]))


class Idle(Case):
    cluster = ("--nodes", 1, "--partitions", 2)
    listeners = ("redis",)

    def test_paged_collections_and_blocked_clients_write_nothing(self):
        gate = self.another_gate("--timeout=30s", "--paging=on", listeners=self.listeners)
        redis = client(gate.redis)
        for i in range(20):
            redis.hset(f"hash:{i}", mapping={field: b"x" * 200 for field in range(100)})
        redis.xadd("stream", {"a": 1})
        waiters = [Wire(gate.redis) for _ in range(101)]
        for i, wire in enumerate(waiters):
            wire.send(pack("blpop", f"list:{i}", 0) if i < 100 else pack("xread", "block", 0, "streams", "stream", "$"))
        until(lambda: redis.info()["blocked_clients"] == 101)
        last = [None, 0]

        def is_quiet_for_a_pass_of_the_sweeper():
            written = partition_metric("kv_log_written_bytes_total")
            last[:] = last if written == last[0] else (written, time.monotonic())
            return time.monotonic() - last[1] > 3

        until(is_quiet_for_a_pass_of_the_sweeper)
        client(self.started["redis"]).rpush("list:99", "job")
        self.assertEqual(waiters[99].read(), [b"*", b"$list:99", b"$job"])
