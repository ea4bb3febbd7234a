"""Finding data and removing it needs no free space, through any command or route. The node's disk is a small tmpfs."""
import json
import os
import select
import subprocess
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from rig import Gate, Wire, kvctl, pack, until
from web import WebCase, events

MIB = 1 << 20
RESERVE_MIB = 48
# Free MiB: with room; below the reserve; between half and a quarter of it, where only deletes pass.
ROOM, FULL, FULLER = 70, 38, 18

# Each word in capitals is a key of its own: a string, a number, a list, a hash, a set, a sorted set, a stream, or a new key.
FINDS = """get V; mget V N; strlen V; getrange V 0 1; substr V 0 1; lcs V N; exists V L; touch V; type L; memory usage L; object encoding L; getbit V 0;
    bitcount V; bitpos V 1; bitfield_ro V get u8 0; ttl V; pttl V; expiretime V; pexpiretime V; xinfo stream X; xlen X; xrange X - +; xrevrange X + -;
    xread streams X 0; xpending X g; smembers S; srandmember S; sismember S 1; smismember S 1; scard S; sscan S 0; sunion S NEW; sinter S S; sdiff S NEW;
    sintercard 1 S; zscore Z 1; zmscore Z 1; zrank Z 1; zrevrank Z 1; zcard Z; zscan Z 0; zrandmember Z; zrange Z 0 1; zrevrange Z 0 1;
    zrangebyscore Z 0 1; zrevrangebyscore Z 1 0; zrangebylex Z - +; zrevrangebylex Z + -; zcount Z 0 1; zlexcount Z - +; zunion 2 Z S; zinter 2 Z S;
    zdiff 2 Z S; zintercard 2 Z S; hget H 1; hmget H 1; hstrlen H 1; hgetall H; hkeys H; hvals H; hexists H 1; hlen H; hscan H 0; hrandfield H;
    lrange L 0 1; lindex L 0; lpos L 1; llen L; keys *; scan 0; randomkey; dbsize; info keyspace; watch V; pubsub channels; eval_ro return(1) 1 V"""
REMOVES = """del L V; unlink H; getdel V; getex V ex 1000; expire L 1000; pexpire V 1000000; expireat H 1; pexpireat Z 9999999999999; persist V; lpop L;
    rpop L 3; blpop NEW L 0; brpop L 0; lmpop 1 L left; blmpop 0 1 L right; lrem L 0 2; ltrim L 2 -3; lmove L NEW left right; blmove L NEW left left 0;
    rpoplpush L NEW; brpoplpush L NEW 0; hdel H 1 2; srem S 1 2; spop S 1000; smove S NEW 1; zrem Z 1; zpopmin Z; zpopmax Z 2; bzpopmin Z 0;
    bzpopmax Z 0; zmpop 1 Z min; bzmpop 0 1 Z max; zremrangebyrank Z 0 2; zremrangebyscore Z 1 3; zremrangebylex Z - +; xtrim X maxlen 3; xdel X 2-1;
    delifeq N 5; xack X g 1-1; xreadgroup group g ann streams X >; xclaim X g bob 0 1-1; xautoclaim X g bob 0 0; xgroup destroy X g;
    eval return(redis.call('lpop',KEYS[1])) 1 L"""
ADDS = """set NEW 1; setex NEW 9 1; psetex NEW 9 1; mset NEW 1; msetnx NEW 1; setnx NEW 1; getset V 1; incr N; decr N; incrby N 1; decrby N 1; incrbyfloat N 1;
    append V 1; setrange V 9 1; setbit V 99 1; bitop not NEW V; bitfield V set u8 99 1; rename V NEW; renamenx V NEW; copy V NEW; move V 1; publish c 1;
    xadd X * a 1; xsetid X 999-1; xgroup create X h 0;
    sadd S a; zadd Z 1 a; zincrby Z 1 a; hset H a 1; hmset H a 1; hsetnx H a 1; hincrby H a 1; hincrbyfloat H a 1;
    zrangestore NEW Z 0 1; sunionstore NEW S; sinterstore NEW S; sdiffstore NEW S; zunionstore NEW 1 Z; zinterstore NEW 1 Z; zdiffstore NEW 1 Z;
    lpush L a; rpush L a; lpushx L a; rpushx L a; lset L 0 a; linsert L before 1 a; eval return(redis.call('rpush',KEYS[1],1)) 1 L; spublish c 1"""
TESTED_APART = "multi exec script evalsha evalsha_ro flushdb flushall"
WITHOUT_DATA = """discard unwatch select reset quit subscribe psubscribe unsubscribe punsubscribe ping echo auth hello client time config command function
    kv.call kv.call_ro ssubscribe sunsubscribe role lastsave module cluster readonly readwrite asking sentinel"""
ROUTES = """GET /; GET /v1/openapi.json; GET /livez; GET /readyz; GET /metrics; GET /v1/keys; DELETE /v1/keys; GET /v1/keys/{key}; PUT /v1/keys/{key};
    DELETE /v1/keys/{key}; GET /v1/key; PUT /v1/key; DELETE /v1/key; DELETE /v1/snapshots/{name}; GET /v1/watch; GET /v1/history; POST /v1/txn;
    POST /v1/pipe; GET /v1/locks; POST /v1/locks; PUT /v1/locks/{token}; DELETE /v1/locks/{token}; PUT /v1/leases/{id}; DELETE /v1/leases/{id};
    POST /v1/turns; DELETE /v1/turns/{name}; GET /v1/tags; POST /v1/where; GET /v1/programs; GET /v1/programs/{name}; DELETE /v1/programs/{name};
    GET /v1/user"""
ROUTES_THAT_ADD_OR_PLACE = """POST /v1/call; POST /v1/leases; POST /v1/create; POST /v1/move; PUT /v1/tags/{tag}; DELETE /v1/tags/{tag};
    PUT /v1/programs/{name}"""

DUMPS = {b"+string": ("get",), b"+none": ("get",), b"+list": ("lrange", 0, -1), b"+hash": ("hlen",), b"+set": ("scard",), b"+zset": ("zrange", 0, -1),
         b"+stream": ("xrange", "-", "+")}


def rows(table):
    return [row.split() for row in table.split(";")]


def is_error(reply):
    return reply[:1] == b"-"


class Tables(WebCase):
    def test_the_tables_have_every_command(self):
        names = {row[0] for table in (FINDS, REMOVES, ADDS) for row in rows(table)} | set(TESTED_APART.split() + WITHOUT_DATA.split())
        self.assertEqual({name[1:].decode() for name in Wire(self.gate.redis)("command", "list")[1:]}, names)

    def test_the_tables_have_every_route(self):
        routes = [[route["method"], route["path"]] for route in self.expect(200, "GET", "/")["routes"]]
        self.assertCountEqual(routes, rows(ROUTES) + rows(ROUTES_THAT_ADD_OR_PLACE))


class FullCase(WebCase):
    @classmethod
    def setUpClass(cls):
        cls.disk = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-disk-"))
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=160m", "kv-test", cls.disk]).returncode != 0:
            raise unittest.SkipTest("cannot mount a small file system")
        cls.addClassCleanup(subprocess.run, ["umount", "-l", cls.disk])
        os.environ["KVD_OPTIONS"] = f"--segment-mib 1 --checkpoint-mib 2 --reserve-mib {RESERVE_MIB}"
        with mock.patch("tempfile.tempdir", cls.disk):
            super().setUpClass()
        cls.hasty = Gate("--timeout=500ms", listeners=cls.listeners)
        cls.addClassCleanup(cls.hasty.close)

    def setUp(self):
        self.wire = self.connect()
        self.leave(ROOM)

    def connect(self, gate=None):
        wire = Wire((gate or self.gate).redis)
        self.addCleanup(wire.socket.close)
        self.addCleanup(wire.file.close)
        return wire

    def node(self):
        return json.loads(kvctl("status", "-o", "json", check=False))["nodes"][0]

    def leave(self, mib):
        """Another program takes all but so much of the disk. The node may give space back meanwhile."""
        def is_seen():
            with open(self.disk + "/filler", "ab") as filler:
                disk = os.statvfs(self.disk)
                size = max(1, filler.tell() + disk.f_bavail * disk.f_frsize - mib * MIB)
                filler.truncate(size)
                os.posix_fallocate(filler.fileno(), 0, size)
            node = self.node()
            return abs(node.get("disk_free", 0) - mib * MIB) < MIB and node["no_space"] == (mib < RESERVE_MIB)

        until(is_seen)

    def pipeline(self, commands):
        self.wire.send(b"".join(pack(*command) for command in commands))
        return [self.wire.read() for _ in commands]

    def refuses(self, *command):
        """A process may stall beyond the short timeout, which gives another error, or the empty reply of a blocking pop."""
        def names_the_disk():
            reply = wire(*command)
            self.assertTrue(is_error(reply) or reply == b"*-1", (command, reply))
            return reply.startswith(b"-TRYAGAIN") and b"disk" in reply

        wire = self.connect(self.hasty)
        until(names_the_disk)

    def prepare(self, table, prefix, large):
        """Create the keys of each command, and return the commands with them. A large collection has pages."""
        items = [1, 2, 3, 4, 5] + [f"{i:0200}" for i in range(100 if large else 0)]
        pairs = [word for pair in enumerate(items, 1) for word in pair]
        makers = {"V": [("set", "text", "ex", 5000)], "N": [("set", 1)], "L": [("rpush", *items)], "H": [("hset", *pairs)], "S": [("sadd", *items)],
                  "Z": [("zadd", *pairs)], "X": [("xadd", f"{i}-1", "f", item) for i, item in enumerate(items, 1)], "NEW": []}
        commands, setup = [], []
        for number, row in enumerate(rows(table)):
            keys = {word: f"{prefix}{number}{word}" for word in row if word in makers}
            setup += [(name, key, *rest) for word, key in keys.items() for name, *rest in makers[word]]
            if "X" in keys:
                setup += [("xgroup", "create", keys["X"], "g", 0), ("xreadgroup", "group", "g", "ann", "count", 4, "streams", keys["X"], ">")]
            commands.append(([keys.get(word, word) for word in row], list(keys.values())))
        self.assertEqual(list(filter(is_error, self.pipeline(setup))), [])
        return commands


class FullDisk(FullCase):
    def test_every_redis_command_finds_and_removes_as_with_room_and_none_adds(self):
        def outcome(command, keys):
            reply = self.wire(*command)
            kinds = self.pipeline([("type", key) for key in keys])
            dumps = self.pipeline([(DUMPS[kind][0], key, *DUMPS[kind][1:]) for key, kind in zip(keys, kinds)])
            self.assertFalse(is_error(reply), (command, reply))
            return command[0], dumps, [ttl == b":-1" for ttl in self.pipeline([("ttl", key) for key in keys])]

        finds, adds = self.prepare(FINDS, "find", True), self.prepare(ADDS, "add", False)
        before, after = (self.prepare(REMOVES, when + "small", False) + self.prepare(REMOVES, when + "large", True) for when in "ab")
        expected = [outcome(*command) for command in before]
        self.leave(FULL)
        for command, _ in finds:
            self.assertFalse(is_error(self.wire(*command)), command)
        for command, wanted in zip(after, expected):
            self.assertEqual(outcome(*command), wanted)
        with ThreadPoolExecutor(len(adds)) as pool:
            list(pool.map(lambda add: self.refuses(*add[0]), adds))
        found, cursor = set(), None
        while cursor != b"$0":
            _, cursor, page = self.connect()("scan", cursor[1:] if cursor else 0)
            found.update(page[1:])
        self.assertEqual(found, set(self.wire("keys", "*")[1:]))
        self.assertEqual([self.wire("flushdb"), self.wire("flushall"), self.wire("dbsize")], [b"+OK", b"+OK", b":0"])

    def test_transactions_and_scripts_remove_also_under_contention(self):
        self.wire("rpush", "contended", *(f"{i:0100}" for i in range(600)))
        gates = [self.gate] + [self.another_gate("--timeout=30s") for _ in range(3)]
        self.leave(FULL)
        self.assertEqual(self.pipeline([("multi",), ("rpop", "contended"), ("llen", "contended"), ("exec",)])[3][2], b":599")
        sha = self.wire("script", "load", "return #redis.call('lpop', 'contended')")[1:]
        self.assertEqual(self.wire("evalsha_ro", self.wire("script", "load", "return 1")[1:], 0), b":1")
        with ThreadPoolExecutor(len(gates)) as pool:
            replies = pool.map(lambda wire: {wire("evalsha", sha, 0) for _ in range(100)}, map(self.connect, gates))
        self.assertEqual((set().union(*replies), self.wire("llen", "contended")), ({b":100"}, b":199"))

    def test_workers_drain_a_queue_while_its_producers_wait_for_space(self):
        self.wire("rpush", "jobs", *range(40))
        self.leave(FULL)
        # A pop that arrives together with the first refused write may share its wait (disks.md). So that write comes first.
        first = self.connect()
        first.send(pack("set", "{jobs}first", 1))
        self.assertEqual([self.wire("ping"), self.wire("ping"), self.wire("del", "{jobs}none")], [b"+PONG", b"+PONG", b":0"])
        producers = [self.connect() for _ in range(20)]
        for job, producer in enumerate(producers):
            producer.send(pack("rpush", "jobs", "late") if job % 2 else pack("eval", "return redis.call('rpush', KEYS[1], 'late')", 1, "jobs"))
            self.assertEqual(self.pipeline([("blpop", "jobs", 0), ("lpop", "jobs")]), [[b"*", b"$jobs", b"$%d" % (2 * job)], b"$%d" % (2 * job + 1)])
        self.assertEqual(select.select([producer.socket for producer in producers], [], [], 0)[0], [])
        self.leave(ROOM)
        self.assertEqual(first.read(), b"+OK")
        self.assertEqual({producer.read() for producer in producers}, {b":%d" % (i + 1) for i in range(20)})

    def test_a_refused_write_does_not_take_the_removals_of_its_pipeline_along(self):
        def only_the_write_fails():
            """After a stall, any of the three may time out."""
            i = next(tries)
            pushed, *others = self.pipeline([("rpush", f"mixed{i}", 3), ("lpop", f"mixed{i}"), ("del", f"old{i}")])
            return pushed.startswith(b"-TRYAGAIN") and b"disk" in pushed and others == [b"$1", b":1"]

        tries = iter(range(20))
        self.pipeline([command for i in range(20) for command in (("rpush", f"mixed{i}", 1, 2), ("set", f"old{i}", 1))])
        self.leave(FULL)
        self.wire = self.connect(self.another_gate("--timeout=1s"))
        until(only_the_write_fails)

    def test_every_http_route_finds_and_removes(self):
        def ask(route, status, path=None, body=None, **more):
            method, template = route.split()
            routes.discard(route)
            response = self.send(method, path or template, body, **more).getresponse()
            text = response.read()
            self.assertEqual(response.status, status, (route, text))
            return json.loads(text or "null")

        def once(route, status, *request, **more):
            first = ask(route, status, *request, Idempotency_Key=str(request), **more)
            self.assertEqual(ask(route, status, *request, Idempotency_Key=str(request), **more), first)

        routes = {" ".join(row) for row in rows(ROUTES)}
        kvctl("keep-history", "web0", "--for=1h", "-q")
        kvctl("mput", *(word for i in range(10) for word in (f"web{i}", i)))
        lease = self.expect(201, "POST", "/v1/leases", {"ttl": "10m"})["lease"]
        stored = f"/v1/key?key=web6&once={'2' * 32}.1"
        self.expect(200, "PUT", stored, 1)
        self.leave(FULL)
        for path in "/", "/v1/openapi.json", "/v1/user", "/v1/locks", "/v1/tags", "/v1/programs", "/livez", "/readyz", "/metrics":
            routes.remove("GET " + path)
            until(lambda: self.send("GET", path).getresponse().status == 200)
        ask("GET /v1/programs/{name}", 404, "/v1/programs/none")
        ask("DELETE /v1/programs/{name}", 404, "/v1/programs/none")
        ask("GET /v1/keys/{key}", 200, "/v1/keys/web0")
        ask("GET /v1/keys", 200, "/v1/keys?prefix=web&count=true")
        snapshot = ask("GET /v1/keys", 200, "/v1/keys?prefix=web&snapshot=new")["snapshot"]
        ask("DELETE /v1/snapshots/{name}", 204, "/v1/snapshots/" + snapshot)
        turn = ask("POST /v1/turns", 200, None, {"guards": [["exists", "web0"]]})["turn"]
        ask("DELETE /v1/turns/{name}", 200, "/v1/turns/" + turn)
        routes.remove("GET /v1/watch")
        changes = self.watch("prefix=web")
        ask("DELETE /v1/keys/{key}", 200, "/v1/keys/web0")
        self.assertTrue(any(event.get("key") == "web0" for event in events(changes)))
        routes.remove("GET /v1/history")  # A full partition discards its history, and says so.
        until(lambda: b"lacks disk space" in self.send("GET", "/v1/history?key=web0").getresponse().read())
        once("DELETE /v1/keys/{key}", 200, "/v1/keys/web1")
        once("DELETE /v1/keys/{key}", 404, "/v1/keys/missing")
        once("DELETE /v1/keys/{key}", 412, "/v1/keys/web2", If_Match='"00", "11"')
        once("POST /v1/txn", 200, None, {"guards": [["exists", "web2"]], "ops": [["get", "web2"], ["delete", "web2"]]})
        self.assertEqual(ask("POST /v1/pipe", 200, None, {"op": "delete", "key": "web3"})["status"], "ok")
        token = ask("POST /v1/locks", 201, None, {"keys": ["web4"], "ttl": "10m"})["lock_token"]
        once("DELETE /v1/keys/{key}", 200, "/v1/keys/web4?lock_token=" + token)
        for method in "PUT", "DELETE":
            ask(method + " /v1/locks/{token}", 200, "/v1/locks/" + token)
            ask(method + " /v1/leases/{id}", 200, "/v1/leases/" + lease)
        ask("GET /v1/key", 200, "/v1/key?key=web5")
        ask("POST /v1/where", 200, None, {"key": "web5"})
        for _ in range(2):
            ask("DELETE /v1/key", 200, f"/v1/key?key=web5&once={'1' * 32}.1")
        ask("PUT /v1/key", 200, stored, 1, gate=self.hasty)  # This is a repeat, and needs no space.
        once("DELETE /v1/keys", 200, "/v1/keys?prefix=web")
        for route, *request in ("PUT /v1/keys/{key}", "/v1/keys/web0", 1), ("POST /v1/txn", "/v1/txn", {"ops": [["delete", "web0"], ["put", "web1", "1"]]}):
            routes.discard(route)
            until(lambda: json.load(self.send(route.split()[0], *request, gate=self.hasty, Idempotency_Key=route).getresponse()).get("error") == "NO_SPACE")
        self.assertEqual(kvctl("scan", "--prefix=web"), "")
        self.assertEqual(routes, set(), "these routes were not tried")


class ScriptCursors(FullCase):
    def test_a_script_that_scans_and_deletes_needs_no_space_for_its_cursor(self):
        script = "local page = redis.call('scan', ARGV[1]) redis.call('del', unpack(page[2])) return page[1]"
        self.wire("mset", *(f"key{i // 2}" for i in range(5000)))
        patient, cursor = self.connect(self.another_gate("--timeout=10m")), b"$0"
        self.leave(FULLER)
        self.refuses("eval", "return redis.call('scan', 0)", 0)
        for _ in range(3):
            cursor = patient("eval", script, 0, cursor[1:])
            self.assertFalse(is_error(cursor), cursor)
        self.assertEqual((cursor, self.wire("dbsize")), (b"$0", b":0"))


# These free many MiB in the background, so each has a disk of its own.
class Calls(FullCase):
    def test_a_read_only_call_needs_no_space_and_one_that_writes_hears_of_the_disk(self):
        with tempfile.NamedTemporaryFile("w", suffix=".lua") as file:
            print("function get(name) return kv.get(name) end function now() return kv.now_ms() > 0 end", file=file)
            print("function slow() for _ = 1, 2e7 do end kv.put('y', 1) end", file=file, flush=True)
            kvctl("procedures", "load", file.name, "--name=p")
        kvctl("put", "{b}x", 7)
        self.leave(FULL)
        for call, result in (("{b}", "p.get", '"x"'), b"$7"), (("{b}", "p.now"), b"$true"), (("{a}", "p.get", '"{b}x"', "borrowread", "{b}x"), b"$7"):
            self.assertEqual(self.wire("kv.call_ro", *call), result)
        with ThreadPoolExecutor(4) as pool:  # If each resend ran again, they would wait for their runs, and end in doubt.
            replies = list(pool.map(lambda _: self.connect()("kv.call", "{b}", "p.slow"), range(4)))
        self.assertEqual([reply for reply in replies if not reply.startswith(b"-TRYAGAIN") or b"disk" not in reply], [])


class LargeRemoval(FullCase):
    def test_a_removal_that_rewrites_more_pages_than_one_transaction_holds(self):
        for _ in range(4):
            self.wire("rpush", "sparse", *[bytes(1000), "gone"] * 1000)
        self.leave(FULL)
        self.assertEqual(self.wire("lrem", "sparse", 0, "gone"), b":4000")


class Copies(FullCase):
    cluster = ("--nodes", 1, "--partitions", 1)

    def test_new_expiry_times_of_large_values_leave_room_to_delete_them(self):
        self.leave(RESERVE_MIB + 90)
        for i in range(64):
            self.assertEqual(self.wire("set", i, bytes(1000000)), b"+OK")
        kvctl("checkpoint", "--timeout=60s")
        self.leave(FULL)
        self.assertEqual(self.wire("expire", 0, 5000), b":1")
        self.wire = self.connect(self.hasty)
        self.pipeline([("expire", i, 5000) for i in range(64)])
        kvctl("checkpoint", "--timeout=60s")
        self.assertGreater(self.node()["disk_free"], RESERVE_MIB * MIB / 4)
        self.assertEqual(self.connect()("del", 0), b":1")


class Reserve(FullCase):
    def test_removals_leave_half_of_the_reserve_and_deleting_a_list_then_gives_its_space_back(self):
        self.leave(RESERVE_MIB + 60)
        for _ in range(48):
            self.assertFalse(is_error(self.wire("rpush", "queue", *[bytes(100000)] * 10)))
        self.wire("mset", *(f"filler{i // 2}" for i in range(400)))
        kvctl("checkpoint", "--timeout=60s")
        self.wire("rpush", "awaited", 1, 2)
        self.leave(FULLER)
        worker = self.connect(self.hasty)
        worker.send(pack("blpop", "awaited", 0))
        with ThreadPoolExecutor(3) as pool:
            list(pool.map(lambda command: self.refuses(*command), [("lpop", "queue"), ("blpop", "queue", 0.1), ("scan", 0)]))
        self.assertEqual(self.wire("del", "queue"), b":1")
        until(lambda: not self.node().get("no_space", True))
        self.assertEqual(worker.read(), [b"*", b"$awaited", b"$1"])
