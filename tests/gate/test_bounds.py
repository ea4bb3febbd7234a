"""Every Redis command stays within a node's memory, and is answered (docs/internals/bounds.md).

A case sends its command for each of many large values at once. A command without a case fails the test.
KV_SHARE=I/N runs one of N fixed shares of the cases, and KV_ONLY=NAME one case.
"""
import os
import random
import shlex
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor

from rig import TIMED, Case, Wire, pack, program

MIB = 2**20
KEYS, CALLERS, LARGE = 192, 8, bytes(1_000_000)

# The formula of docs/operations/disks.md for one partition. The values together exceed it.
BUFFER_MIB = 16
BUDGET_MIB = 2 * BUFFER_MIB + max(16, BUFFER_MIB // 4) + (16 + 32) + 64
assert KEYS * len(LARGE) > BUDGET_MIB * MIB

# The node compacts its file now and then. Meanwhile its changes may take a quarter of its memory limit
# instead of the write buffer, so this limit makes the two equal.
LIMIT_MIB = 4 * BUFFER_MIB

# For each type, what fills a key K, and then the cases. L is the large value, and D a key that does not exist.
FORMS = {
    "set K L": """get K; getdel K; delifeq K x; getex K ex 1000; getset K x; mget K; set K x get; setex K 1000 x; psetex K 1000000 x; setnx K x; mset K x;
        msetnx K x; append K x; strlen K; getrange K 0 0; substr K 0 0; setrange K 0 x; incr K; decr K; incrby K 1; decrby K 1; incrbyfloat K 1;
        lcs K D len; getbit K 0; setbit K 0 1; bitcount K; bitpos K 1; bitop not D K; bitfield K incrby u8 0 1; bitfield_ro K get u8 0;
        del K; unlink K; exists K; touch K; type K; rename K D; renamenx K D; copy K D; move K 1; object encoding K; memory usage K;
        expire K 1000; pexpire K 1000000; expireat K 99999999999; pexpireat K 99999999999000; expiretime K; pexpiretime K; ttl K; pttl K;
        persist K; watch K; keys K; scan 0 match K; randomkey; dbsize; flushdb; flushall; info keyspace;
        eval "return redis.call('append', KEYS[1], 'x')" 1 K; eval_ro "return redis.call('strlen', KEYS[1])" 1 K""",
    "hset K large L f 1": """hset K f 2; hmset K f 2; hsetnx K g 1; hget K large; hmget K large; hexists K f; hdel K f; hstrlen K f; hgetall K;
        hkeys K; hvals K; hlen K; hincrby K f 1; hincrbyfloat K f 1; hrandfield K; hscan K 0""",
    "rpush K x L x": """lpush K x; rpush K x; lpushx K x; rpushx K x; lpop K; rpop K; lrange K 0 -1; ltrim K 1 -1; lindex K 0; llen K; lset K 0 y;
        linsert K before x y; lrem K 1 x; lpos K x; rpoplpush K K; lmove K K left right; lmpop 1 K left; blpop K 1; brpop K 1;
        brpoplpush K K 1; blmove K K left right 1; blmpop 1 1 K left""",
    "sadd K x L": """sadd K y; srem K x; sismember K x; smismember K x; smembers K; scard K; smove K D x; spop K; srandmember K; sscan K 0;
        sinter K; sunion K; sdiff K; sintercard 1 K; sinterstore D K; sunionstore D K; sdiffstore D K""",
    "zadd K 1 a 2 L 3 z": """zadd K 4 y; zincrby K 1 z; zrem K a; zscore K z; zmscore K z; zcard K; zcount K 0 9; zlexcount K - +; zrank K z;
        zrevrank K z; zrange K 0 -1; zrevrange K 0 -1; zrangebyscore K 0 9; zrevrangebyscore K 9 0; zrangebylex K - +; zrevrangebylex K + -;
        zrangestore D K 0 -1; zremrangebyscore K 0 1; zremrangebyrank K 0 0; zremrangebylex K [a [a; zpopmin K; zpopmax K; zmpop 1 K min;
        bzpopmin K 1; bzpopmax K 1; bzmpop 1 1 K min; zrandmember K; zscan K 0; zunion 1 K; zinter 1 K; zdiff 1 K; zintercard 1 K;
        zunionstore D 1 K; zinterstore D 1 K; zdiffstore D 1 K""",
    "xadd K 1 large L": """xadd K * f 1; xlen K; xrange K - +; xrevrange K + -; xread streams K 0; xdel K 1; xtrim K maxlen 0; xsetid K 9;
        xinfo stream K""",
    "eval redis.call('xadd',KEYS[1],1,'large',ARGV[1])redis.call('xgroup','create',KEYS[1],'g',0) 1 K L": """xgroup createconsumer K g c;
        xack K g 1; xpending K g; xreadgroup group g c streams K >; xclaim K g c 0 1 force; xautoclaim K g c 0 0""",
}

# These touch no stored value, or run the commands above. kvsim-bounds has the calls of procedures.
WITHOUT_CASE = """multi exec discard unwatch evalsha evalsha_ro script function publish subscribe psubscribe unsubscribe punsubscribe pubsub
    hello auth ping echo reset quit select client time command config kv.call kv.call_ro spublish ssubscribe sunsubscribe
    role lastsave module cluster readonly readwrite asking sentinel""".split()

CASES = [(fill.split(), shlex.split(form)) for fill, forms in FORMS.items() for form in forms.split(";")]


def chosen_cases():
    if only := os.environ.get("KV_ONLY"):
        return [case for case in CASES if case[1][0] == only]
    share, shares = map(int, os.environ.get("KV_SHARE", "0/1").split("/"))
    return sorted(random.Random(1).sample(CASES, len(CASES))[share::shares])


class Bounds(Case):
    listeners = ("redis",)

    @classmethod
    def setUpClass(cls):
        kvd = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-bounds-")) + "/kvd"
        with open(kvd, "w") as file:
            file.write(f'#!/bin/sh\nKV_MEMORY_MIB={LIMIT_MIB} exec {shlex.quote(program("kvd"))} "$@" --write-buffer-mib {BUFFER_MIB}\n')
        os.chmod(kvd, 0o700)
        cls.cluster = ("--nodes", 1, "--partitions", 1, "--kvd", kvd)
        super().setUpClass()

    def node_mib(self, name="RssAnon"):
        with open(self.work + "/cluster/node-1/pid") as pid, open(f"/proc/{int(pid.read())}/status") as file:
            return int(file.read().split(name + ":")[1].split()[0]) // 1024

    def send_for_all_keys(self, words):
        """Returns the errors by which the gateway says that it has no answer."""
        def call(first):
            wire, numbers = Wire(self.gate.redis), range(first, KEYS, CALLERS)
            named = ({"K": f"key:{i}", "D": f"other:{i}", "L": LARGE} for i in numbers)
            wire.send(b"".join(pack(*(names.get(word, word) for word in words)) for names in named))
            return {bytes(reply[:60]) for reply in (wire.read() for _ in numbers) if reply[:1] == b"-"}

        with ThreadPoolExecutor(CALLERS) as pool:
            return set().union(*pool.map(call, range(CALLERS)))

    def peak_mib_during(self, words):
        def watch():
            while not done.wait(0.005):
                samples.append(self.node_mib())

        samples, done, watcher = [self.node_mib()], threading.Event(), threading.Thread(target=watch)
        watcher.start()
        try:
            return self.send_for_all_keys(words), max(samples)
        finally:
            done.set()
            watcher.join()

    def test_every_command_has_a_case(self):
        names = {name[1:].decode() for name in Wire(self.gate.redis)("command", "list")[1:]}
        self.assertEqual(names, {words[0] for _, words in CASES} | set(WITHOUT_CASE))

    def test_every_case_stays_within_the_memory_of_a_node(self):
        if self.node_mib("VmSize") > MIB * 16:
            self.skipTest("a sanitizer has its own use of memory")
        wire, filled = Wire(self.gate.redis), None
        for fill, words in chosen_cases():
            if filled != (fill, wire("memory", "usage", "key:0"), wire("dbsize"), wire("ttl", "key:0")):
                self.assertEqual(wire("flushall"), b"+OK")
                self.assertEqual(self.send_for_all_keys(fill), set())
                filled = (fill, wire("memory", "usage", "key:0"), wire("dbsize"), b":-1")
            with self.subTest(words[0]):
                errors, peak = self.peak_mib_during(words)
                print(f"{words[0]}: {peak} MiB", flush=True)
                self.assertEqual({error for error in errors if not error.startswith(b"-ERR value is not")}, set())
                if TIMED:
                    self.assertLessEqual(peak, BUDGET_MIB)
