"""kvctl import copies a running Redis."""
import json
import socket
import subprocess

import redis

from rig import Case, client, kvctl, program, until

READERS = {b"string": ("get",), b"hash": ("hgetall",), b"set": ("smembers",), b"list": ("lrange", 0, -1), b"stream": ("xrange",),
           b"zset": ("zrange", 0, -1, False, True)}


def contents(server):
    def read(key):
        name, *words = READERS[server.type(key)]
        return getattr(server, name)(key, *words), server.ttl(key) > 0

    return {key: read(key) for key in server.scan_iter()}


class Import(Case):
    doors = ("redis",)

    def start_redis(self):
        """Another process may take the free port first."""
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            self.port = probe.getsockname()[1]
        server = subprocess.Popen(["redis-server", "--bind", "127.0.0.1", "--port", str(self.port), "--save", "", "--dir", self.work,
                                   "--requirepass", "p@ss/word"], stdout=subprocess.PIPE)
        self.addCleanup(server.kill)
        return any(b"Ready to accept" in line for line in server.stdout)

    def setUp(self):
        until(self.start_redis)
        self.url = f"redis://:p%40ss%2Fword@127.0.0.1:{self.port}"
        client(self.gate.redis).flushall()

    def source(self, database):
        return redis.Redis("127.0.0.1", self.port, database, "p@ss/word")

    def fails(self, *words):
        done = subprocess.run([program("kvctl"), "import", *words], capture_output=True, text=True)
        self.assertNotIn("ss%2F", done.stderr)
        return done.returncode, done.stderr

    def test_types_databases_and_expiry_are_copied_and_the_import_can_be_repeated(self):
        zero, five = self.source(0), self.source(5)
        zero.mset({b"\xff \r\n\0%d" % i: i for i in range(700)})
        zero.set("ending", "", ex=3600)
        five.rpush("list", *(b"%999d" % i for i in range(3000)))
        five.hset("hash", mapping={i: -i for i in range(3000)})
        five.zadd("zset", {"low": float("-inf"), "third": 1 / 3})
        five.sadd("set", *range(5))
        five.expire("set", 3600)
        five.eval("for i = 1, 1500 do redis.call('xadd', 'stream', i, 'f', i) end redis.call('xdel', 'stream', 1500)", 0)
        five.execute_command("xadd", "empty", "maxlen", 0, "7-7", "f", 1)
        self.assertEqual(kvctl("import", self.url, "--dry-run"), "would store 707 keys")
        self.assertEqual(client(self.gate.redis).dbsize(), 0)
        for options in ((), ("--gateway", "redis://" + self.started["redis"].replace("127.0.0.1", "[127.0.0.1]") + "/")):
            self.assertEqual(json.loads(kvctl("import", self.url, "-o", "json", *options)), {"op": "import", "status": "ok", "stored": 707, "failed": 0})
            for database in (0, 5):
                self.assertTrue(contents(client(self.gate.redis, db=database)) == contents(self.source(database)))
        copy = client(self.gate.redis, db=5)
        self.assertEqual([copy.xinfo_stream(key)["last-generated-id"] for key in ("stream", "empty")], [b"1500-0", b"7-7"])
        kvctl("import", self.url + "/5", "--gateway", "redis://" + self.started["redis"] + "/9")
        self.assertEqual(client(self.gate.redis, db=9).dbsize(), 6)

    def test_a_key_that_cannot_be_copied_is_named_and_left_out(self):
        source = self.source(0)
        source.rpush("huge", *range(130000), bytes(2**20 + 1))
        source.xgroup_create("grouped", "group", mkstream=True)
        source.set("fine", 1)
        code, errors = self.fails(self.url)
        self.assertEqual((code, client(self.gate.redis).keys()), (1, [b"fine"]))
        self.assertRegex(errors, "key 'huge'.*1 MiB")
        self.assertRegex(errors, "key 'grouped'.*consumer groups")

    def test_wrong_ends_are_refused(self):
        for words, code, text in [(("redis://" + self.gate.redis,), 2, "it is a kvgate"), ((self.url, "--gateway", self.url), 2, "not a kvgate"),
                                  ((f"redis://127.0.0.1:{self.port}",), 1, "NOAUTH"), (("rediss://127.0.0.1",), 2, "TLS"),
                                  ((self.url, "--gateway", "rediss://127.0.0.1"), 2, "TLS"),
                                  ((self.url + "/x",), 2, "must be"), ((self.url, "--if-absent"), 2, "only to files")]:
            found, errors = self.fails(*words)
            self.assertEqual(found, code, errors)
            self.assertIn(text, errors)
