"""Scripts are atomic over any keys, confined, and known at every gateway."""
import hashlib
import os
from concurrent.futures import ThreadPoolExecutor


from rig import Case, Wire, client, kvctl, pack, until

# The second account is named only in a key that the script reads.
TRANSFER = """local other = redis.call('get', KEYS[1])
redis.call('decrby', 'account:0', 1)
redis.call('incrby', 'account:' .. other, 1)
return redis.call('set', KEYS[1], other % 5 + 1)"""
TOTAL = "local sum = 0 for i = 0, 5 do sum = sum + (redis.call('get', 'account:' .. i) or 0) end return sum"


class Scripts(Case):
    has_passwords = True
    listeners = ("redis",)

    def setUp(self):
        self.redis, self.wire = client(self.gate.redis), Wire(self.gate.redis)
        self.redis.flushall()

    def test_scripts_are_atomic_over_keys_that_they_do_not_declare(self):
        def transfer(address):
            own = client(address)
            for _ in range(40):
                own.eval(TRANSFER, 1, "next")

        self.redis.set("next", 1)
        with ThreadPoolExecutor(4) as pool:
            writers = [pool.submit(transfer, address) for address in [self.gate.redis, self.another_gate("--timeout=30s").redis] * 2]
            reader = client(self.another_gate("--timeout=30s").redis)
            while not all(each.done() for each in writers):
                self.assertEqual(reader.eval(TOTAL, 0), 0)
            for each in writers:
                each.result()
        self.assertEqual(self.redis.mget(f"account:{i}" for i in range(6)), [b"-160"] + [b"32"] * 5)

    def test_keys_and_scan_show_the_scripts_own_writes_and_nothing_of_other_databases(self):
        self.redis.mset({"a:1": 1, "a:2": 1, "b": 1, b"\0": 1})
        self.redis.rpush("paged", *[bytes(100)] * 1000)
        client(self.gate.redis, db=1).set("a:4", 1)
        script = "redis.call('del', 'a:1') redis.call('set', 'a:3', 1) return {redis.call('keys', 'a:?'), redis.call('scan', 0)[2]}"
        self.assertEqual(list(map(sorted, self.redis.eval(script, 0))), [[b"a:2", b"a:3"], [b"\0", b"a:2", b"a:3", b"b", b"paged"]])
        self.assertEqual(self.redis.eval_ro("redis.call('select', 1) return redis.call('keys', '*')", 0), [b"a:4"])

    def test_scan_in_a_script_gives_every_key_while_they_are_deleted(self):
        self.redis.mset({f"job:{i}": 1 for i in range(2500)})
        script = """local page = redis.call('scan', ARGV[1], 'match', 'job:*')
                    for _, key in ipairs(page[2]) do redis.call('del', key) end return {page[1], #page[2]}"""
        pages = [self.redis.eval(script, 0, 0)]
        while pages[-1][0] != b"0":
            pages.append(self.redis.eval(script, 0, pages[-1][0]))
        self.assertEqual(([count for _, count in pages], self.redis.dbsize()), ([1000, 1000, 500], 0))

    def test_a_script_lists_many_prefixes_but_not_too_many_keys(self):
        self.redis.mset({f"w:{i}:q": 1 for i in range(100)})
        self.assertEqual(self.redis.eval("local n = 0 for i = 0, 199 do n = n + #redis.call('keys', 'w:' .. i .. ':*') end return n", 0), 100)
        self.redis.mset({f"w:x{i}": 1 for i in range(9900)})
        script = "redis.call('incr', 'runs') return #redis.call('keys', 'w:*')"
        self.assertEqual(self.wire("eval", script, 0), b":10000")
        self.redis.set("w:last", 1)
        self.assertRegex(self.wire("eval", script, 0), b"^-ERR .* at most 10000 keys")
        self.assertEqual(self.redis.get("runs"), b"1")

    def test_a_listing_is_atomic_with_its_script(self):
        """Each script adds a key that is named by the number of keys that it has found, so a stale listing loses one."""
        def add(address):
            own = client(address)
            for _ in range(30):
                own.eval("redis.call('set', 'n:' .. #redis.call('keys', 'n:*') .. ':' .. ARGV[1], 1)", 0, os.urandom(8).hex())

        list(ThreadPoolExecutor(4).map(add, [self.gate.redis, self.started["redis"]] * 2))
        self.assertEqual(sorted(int(key.split(b":")[1]) for key in self.redis.keys("n:*")), list(range(120)))

    def test_a_script_that_lists_keys_is_not_starved_by_busy_gateways(self):
        def write(address):
            own = client(address)
            while not ended:
                own.eval("redis.call('incr', 'beat') redis.call('incr', 'busy:1')", 0)

        ended = []
        self.redis.mset({f"busy:other{i}": 1 for i in range(3000)})
        writers = ThreadPoolExecutor(2).map(write, [self.started["redis"]] * 2)
        self.addCleanup(ended.append, True)
        until(lambda: self.redis.exists("beat"))
        for _ in range(10):
            for script in ("return redis.call('keys', 'busy:?')", "redis.call('incr', 'beat') return redis.call('keys', 'busy:?')"):
                self.assertEqual(self.redis.eval(script, 0), [b"busy:1"])
        ended.append(True)
        list(writers)

    def test_a_script_lists_only_what_its_user_may_read(self):
        kvctl("user", "add", "bea", "--role=reader", "--prefix=b:", "--password", "--yes", input="a long secret\n")
        self.addCleanup(kvctl, "user", "remove", "bea")
        self.redis.mset({"a:1": 1, "b:1": 1})
        self.wire("auth", "bea", "a long secret")
        client(self.gate.redis, db=1).mset({"a:1": 1, "b:2": 1, "c": 1})
        for database, key in enumerate([b"$b:1", b"$b:2"]):
            self.wire("select", database)
            self.assertEqual(self.wire("eval", "return redis.call('keys', 'b:*')", 0), [b"*", key])
            for pattern in ("*", "b*", "a:*"):
                self.assertRegex(self.wire("eval", "return redis.call('keys', ARGV[1])", 0, pattern), b"^-NOPERM")

    def test_a_lock_on_a_listed_key_is_named_and_fails_only_that_script(self):
        self.redis.set("p:held", 1)
        release = self.hold("p:held")
        self.addCleanup(release)
        self.wire.send(pack("eval", "return redis.call('keys', 'p:*')", 1, "hash") + pack("hincrby", "hash", "n", 1))
        self.assertRegex(self.wire.read(), b"^-TRYAGAIN.* is locked")
        self.assertEqual(self.wire.read(), b":1")

    def test_struct_packs_and_unpacks_binary_records(self):
        for form, values, packed in [(">BI8", "2, 2^40 + 1", "020000010000000001"), ("<h i3 >l", "-2, -3, -4", "fefffdfffffffffffffffffffc"),
                                     ("<!4 b d x H", "-1, 1.5, 7", "ff000000000000000000f83f00000700"), (">f s c2", "0.5, 'a', 'bc'", "3f00000061006263")]:
            self.assertEqual(self.redis.eval(f"return struct.pack('{form}', {values})", 0).hex(), packed)
            self.assertEqual(self.redis.eval(f"return table.concat({{struct.unpack('{form}', ARGV[1])}}, ' ')", 0, bytes.fromhex(packed)),
                             self.redis.eval(f"return table.concat({{{values}, {len(packed) // 2 + 1}}}, ' ')", 0))
        self.assertEqual(self.redis.eval("return {struct.size('!bd'), struct.unpack('Bc0', ARGV[1], 2)}", 0, b"-\x02abc"), [16, b"ab", 5])
        for call in ("unpack('I', 'abc')", "unpack('s', 'abc')", "unpack('bc0', '\\255a')", "unpack('b', 'a', 0)", "unpack('b', 'a', 9)",
                     "unpack('c0', 'a')", "pack('i99', 1)", "pack('c99999999999', '')", "pack('bb', 1)", "pack('?')", "size('s')"):
            self.assertIn(b"bad argument", self.wire("eval", "local x = struct." + call, 0))

    def test_writes_before_an_error_stay_and_a_read_only_script_makes_none(self):
        self.assertRegex(self.wire("eval", "redis.call('set', 'a', 'x') redis.call('incr', 'a')", 0), b"^-ERR value is not an integer.*user_script:1")
        self.assertIn(b"read-only", self.wire("eval_ro", "redis.call('del', 'a')", 0))
        self.assertIn(b"read-only", self.wire("eval", "#!lua flags=no-writes\nredis.call('del', 'a')", 0))
        self.assertEqual(self.wire("eval", "return redis.call('get', KEYS[2])", 2, "", "a"), b"$x")

    def test_a_script_whose_reply_is_too_large_writes_nothing(self):
        self.redis.rpush("jobs", "job")
        pop = "redis.call('lpop', 'jobs') local s, t = ('x'):rep(2^20), {} "
        for rest in ["for i = 1, 33 do t[i] = s end return t",
                     "for i = 1, 33 do redis.call('rpush', 'l', s) end redis.call('lpop', 'l', 33)"]:
            self.assertRegex(self.wire("eval", pop + rest, 0), b"^-ERR.*32 MiB")
            self.assertEqual(self.redis.lrange("jobs", 0, -1), [b"job"])

    def test_a_loaded_script_runs_at_every_gateway(self):
        other = Wire(self.another_gate("--timeout=30s").redis)
        sha = self.redis.script_load("return {KEYS[1], cjson.decode(ARGV[1]).a, cmsgpack.unpack(cmsgpack.pack({bit.bor(1, 2)}))}")
        self.assertEqual(other("evalsha", sha.upper(), 1, "k", '{"a":7}'), [b"*", b"$k", b":7", [b"*", b":3"]])
        self.assertRegex(other("script", "load", "return ("), b"^-ERR Error compiling")
        self.assertEqual(other("script", "exists", sha, hashlib.sha1(b"return (").hexdigest()), [b"*", b":1", b":0"])
        self.assertEqual(self.redis.dbsize(), 0)
        other("script", "flush")
        self.assertRegex(Wire(self.started["redis"])("evalsha", sha, 0), b"^-NOSCRIPT")

    def test_a_script_over_a_limit_writes_nothing_and_delays_no_other_user(self):
        kvctl("user", "add", "ann", "--role=writer", "--password", "--yes", input="a long secret\n")
        self.addCleanup(kvctl, "user", "remove", "ann")
        ann = client(self.gate.redis, username="ann", password="a long secret")
        self.wire("eval", "return", 0)
        idle = set(self.processes())
        self.assertEqual(ann.eval("return redis.call('incr', 'n')", 0), 1)
        self.assertEqual(len(set(self.processes()) - idle), 1)  # so she never waits for another user's process
        self.wire.send(pack("eval", "redis.call('set', 'k', 1) while true do pcall(string.find, ('a'):rep(999), ('.-'):rep(9) .. 'b') end", 0))
        self.assertEqual(ann.eval("return redis.call('incr', 'n')", 0), 2)
        self.assertRegex(self.wire.read(), b"^-ERR.*5 s; nothing was changed")
        greedy = "redis.call('set', 'm', 1) local s, t = ('x'):rep(2^20), {} pcall(function() for i = 1, 80 do t[i] = s .. i end end) return 1"
        self.assertRegex(self.wire("eval", greedy, 0), b"^-ERR.*64 MiB; nothing was changed")
        self.assertEqual(self.redis.eval("return redis.call('exists', 'k', 'm')", 0), 0)

    def test_a_script_leaves_nothing_for_the_next_one(self):
        for table in ("string", "_G", "redis", "cjson"):
            self.assertIn(b"readonly table", self.wire("eval", f"table.insert({table}, 'x')", 0))
        self.assertEqual(self.wire("eval", "local t = {1} table.insert(t, 1, 2) return t", 0), [b"*", b":2", b":1"])
        self.assertRegex(self.wire("eval", "table.insert(nil, 1)", 0), b"^-ERR user_script:1: bad argument #1 to 'insert'")
        encode = "return cjson.encode({0.123456, {{}}})"
        self.assertEqual(self.wire("eval", "cjson.encode_number_precision(2)" + encode, 0), b"$[0.12,[{}]]")
        self.wire("eval", "cjson.encode_max_depth(1) collectgarbage('setpause', 9) error('failed')", 0)
        self.assertEqual(self.wire("eval", encode, 0), b"$[0.123456,[{}]]")
        self.assertEqual(self.wire("eval", "return collectgarbage('setpause', 200)", 0), b":200")
        draws = set()
        for _ in range(3):
            self.wire("eval", "math.randomseed(1)", 0)
            draws.add(self.wire("eval", "return math.random(2 ^ 30)", 0))
        self.assertEqual(len(draws), 3)

    def processes(self):
        pid = self.gate.process.pid
        with open(f"/proc/{pid}/task/{pid}/children") as file:
            return file.read().split()

    def test_a_script_has_no_files_no_bytecode_and_nothing_of_the_gateway(self):
        for name in ("os", "io", "debug", "require", "loadfile", "dofile", "load", "setfenv", "newproxy"):
            self.assertIn(b"nonexistent global", self.wire("eval", f"return {name}", 0))
        self.assertIn(b"bytecode", self.wire("eval", "return select(2, loadstring(string.dump(function() end)))", 0))
        self.assertIn(b"bytecode", self.wire("eval", "\x1bLuaQ", 0))
        self.assertIn(b"readonly table", self.wire("eval", "redis.call = nil", 0))
        self.assertIn(b"not allowed", self.wire("eval", "return redis.call('flushall')", 0))
        self.assertIn(b"reserved", self.wire("eval", "return redis.call('get', ARGV[1])", 0, "\0kvgate\0messages"))
        self.assertIn(b"8192", self.wire("eval", "for i = 1, 8193 do redis.call('get', i) end", 0))
        with open(f"/proc/{self.processes()[0]}/status") as status, open(f"/proc/{self.processes()[0]}/environ") as environment:
            self.assertIn("Seccomp:\t2", status.read())
            self.assertEqual((os.listdir(f"/proc/{self.processes()[0]}/fd"), environment.read()), (["0"], ""))
