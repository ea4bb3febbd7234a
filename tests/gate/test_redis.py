"""The Redis listener with real clients, and with bad ones."""
# Tests GT4, GT7, GT17 and GT18 of gate.md.
import os
import pathlib
import random
import re
import resource
import socket
import subprocess
import textwrap
import time
from concurrent.futures import ThreadPoolExecutor

from rig import TIMED, Case, Gate, Wire, client, kvctl, pack, place, program, until

MIB = 1024 * 1024


class Redis(Case):
    def setUp(self):
        self.redis, self.wire = client(self.gate.redis), Wire(self.gate.redis)
        self.redis.flushall()

    def test_redis_tools_and_hiredis_see_the_keys_of_kvctl(self):
        self.assertIn(f"\nredis {self.started['redis']}\nhttp http://127.0.0.1:", kvctl("cluster", "status"))
        port = str(place(self.started["redis"])[1])
        kvctl("put", "n", 41)
        self.assertEqual(subprocess.check_output(["redis-cli", "-3", "-p", port, "incr", "n"]), b"42\n")
        subprocess.check_output(["redis-cli", "-p", port, "--pipe"], input=pack("incr", "n") * 5000)
        self.assertEqual(kvctl("get", "n"), "5042")
        subprocess.check_output(["redis-benchmark", "-p", port, "-n", "500", "-t", "ping,set,get,incr,mset,lpush,lpop,sadd,hset,spop,zadd"])
        bench = subprocess.run([program("kvbench"), "run", "--driver=redis", "--endpoints", self.gate.redis, "-n300", "-k3", "--closed",
                                "--operations=1000"], capture_output=True)
        self.assertTrue(bench.returncode == 0 or b"has no driver" in bench.stderr, bench)

    def test_a_key_is_gone_at_its_end_and_not_before(self):
        for command, gone in [("get", b"$-1"), ("ttl", b":-2"), ("incr", b":1"), ("del", b":0"), ("exists", b":0")]:
            end = time.time() + 0.13
            self.redis.set("k", 5, pxat=int(end * 1000))
            self.assertTrue(self.redis.get("k") == b"5" or time.time() > end - 0.01)
            until(lambda: time.time() > end)
            self.assertEqual(self.wire(command, "k"), gone)
        until(lambda: self.redis.dbsize() == 0)

    def test_a_key_may_last_for_centuries_and_across_a_restart(self):
        self.redis.set("k", 1, ex=10**10)
        kvctl("checkpoint")
        kvctl("cluster", "restart", 1)
        self.assertAlmostEqual(self.redis.ttl("k"), 10**10, delta=100)

    def test_changes_through_several_gates_are_atomic(self):
        def work(address):
            own = client(address)
            for _ in range(25):
                own.hincrby("h", "n")
                own.pipeline().append("a", "x").lpush("l", 1).execute()
            for _ in range(5):
                own.transaction(lambda pipe: (n := int(pipe.get("w") or 0), pipe.multi(), pipe.set("w", n + 1)), "w")

        list(ThreadPoolExecutor(6).map(work, [self.gate.redis, self.another_gate("--timeout=30s").redis] * 3))
        self.assertEqual(self.redis.pipeline().hget("h", "n").strlen("a").llen("l").get("w").execute(), [b"150", 150, 150, b"30"])

    def test_a_computed_write_sees_what_others_did_since_the_last_one(self):
        other = Wire(self.started["redis"])
        for change, command, reply in [("del l", "lpushx l x", b":0"), ("lset l 0 y", "lrem l 0 y", b":1"), ("set l 1", "incrbyfloat l 1", b"$2"),
                                       ("pexpireat l 1", "rpop l", b"$-1"), ("expire l 999", "persist l", b":1")]:
            self.wire("del", "l")
            self.wire("rpush", "l", "x")
            other(*change.split())
            self.assertEqual(self.wire(*command.split()), reply, command)

    def test_a_computed_write_ends_though_the_key_never_rests(self):
        rival = subprocess.Popen(["redis-benchmark", "-p", str(place(self.started["redis"])[1]), "-n", "1000000000", "-c", "4", "incr", "hot"],
                                 stdout=subprocess.DEVNULL)
        self.addCleanup(kvctl, "cluster", "restart", "gate")
        self.addCleanup(rival.kill)
        until(lambda: self.redis.get("hot"))
        for _ in range(10):
            self.assertGreater(self.redis.incrbyfloat("hot", 1), 1)

    def test_exec_fails_when_a_watched_key_was_written_even_with_its_value(self):
        self.redis.set("k", 1)
        self.wire("watch", "k")
        kvctl("put", "k", 1)
        self.assertEqual([self.wire("multi"), self.wire("set", "other", 1), self.wire("exec")], [b"+OK", b"+QUEUED", b"*-1"])
        self.assertIsNone(self.redis.get("other"))

    def exec_runs(self):
        return [self.wire("multi"), self.wire("set", "other", 1), self.wire("exec")][2] != b"*-1"

    def test_exec_fails_when_an_absent_watched_key_has_existed_in_between(self):
        other = Wire(self.gate.redis)
        for commands in (["set k 1", "del k"], ["mset j 1 k 1", "flushall"], ["incr k", "rename k j"], ["rpush k 1", "lpop k"],
                         ["set k 1 px 1"], ["multi", "set k 1", "del k", "exec"], ["multi", "sadd k 1", "srem k 1", "exec"],
                         ["eval redis.call('set','k',1);redis.call('del','k') 0"], ["watch k", "set k 1", "unwatch", "del k"]):
            self.wire("watch", "k")
            for command in commands:
                other(*command.split())
            until(lambda: not self.redis.exists("k"))
            self.assertFalse(self.exec_runs(), commands)
        self.wire("watch", "k")
        kvctl("put", "k", 1)
        other("del", "j", "k")
        self.assertFalse(self.exec_runs())

    def test_exec_runs_when_an_absent_watched_key_has_stayed_absent(self):
        other = Wire(self.gate.redis)
        for command in "watch k", "set k 1", "del k":
            other(*command.split())
        self.wire("watch", "k")
        for command in "set j 1", "del j k", "get k", "lpop k", "set k 1 xx", "expire k 9", "select 1", "set k 1":
            other(*command.split())
        self.assertTrue(self.exec_runs())

    def test_a_stream_read_that_names_no_key_gets_an_error(self):
        for command in "xread count 1 s", "xread streams s t 0", "xreadgroup group g a count 1 s >", "xreadgroup grop g a streams s >":
            self.assertRegex(self.wire(*command.split()), b"^-ERR ", command)

    def test_no_command_with_senseless_arguments_ends_the_gateway(self):
        gate = self.another_gate()
        for name in self.wire("command", "list")[1:]:
            wire = Wire(gate.redis)
            wire.send(b"".join(pack(name[1:], *[word] * count) for word in "x0" for count in range(8)))
            wire.socket.shutdown(socket.SHUT_WR)
            while wire.socket.recv(MIB):
                pass
            self.assertEqual(Wire(gate.redis)("ping"), b"+PONG", name)

    def test_a_refusal_for_too_many_keys_is_logged(self):
        for command in ("mset", *range(2 * 16385)), ("eval", "for i = 1, 5500 do redis.call('setex', i, 9, 1) end", 0):
            gate = Gate("--timeout=30s", stderr=subprocess.PIPE)
            reply = Wire(gate.redis)(*command)
            gate.close()
            self.assertRegex(reply, b"^-ERR .*16384")
            self.assertIn("too many keys", gate.process.stderr.read())

    def test_a_wide_del_works_in_steps_and_admits_a_partial_failure(self):
        keys = ["first", *range(16383), "last"]
        self.redis.mset({"first": 1, 1022: 1, 1023: 1, "last": 1, "other": 1})
        self.assertRegex([self.wire(*words) for words in (["multi"], ["del", *keys], ["exec"])][-1], b"^-.*16384")
        self.assertEqual(self.wire("unlink", *keys, "first"), b":4")
        self.redis.mset({"first": 1, "last": 1})
        kvctl("freeze", "last")
        self.addCleanup(kvctl, "freeze", "last", "--off")
        self.assertRegex(self.wire("del", *reversed(keys)), b"^-NOPERM .*frozen")
        self.assertRegex(self.wire("del", *keys), b"^-INDOUBT only some .*frozen")
        self.assertEqual(self.redis.keys(), [b"last", b"other"])

    def test_client_reply_mutes_what_it_mutes_in_redis(self):
        def heard(address, steps):
            wire = Wire(address)
            wire.send(b"".join(pack(*words.split()) for words in ";".join([*steps, "ping; client reply on; get n; echo end"]).split(";")))
            return list(iter(wire.read, b"$end"))

        steps = random.Random(int(os.environ.get("KV_SEED", 1))).choices(
            ["client reply on", "client reply OFF", "client reply skip", "client reply odd", "incr n", "get n", "get", "dbsize", "reset",
             "multi; incr n; ping; exec", "subscribe c; unsubscribe c"], k=200)
        self.assertEqual(heard(self.gate.redis, steps), heard(self.original_redis(), steps))
        for refused in "client reply off", "CLIENT TRACKING ON":
            replies = heard(self.gate.redis, [f"del n; multi; incr n; {refused}; exec"])
            self.assertRegex(replies[3] + replies[4], b"^-ERR .* inside a transaction-EXECABORT")
            self.assertIsNone(client(self.gate.redis).get("n"))

    def test_a_locked_key_holds_up_only_those_who_want_it(self):
        release = self.hold("held")
        others = [f"k{i}" for i in range(20)]
        self.wire = Wire(self.another_gate("--timeout=30s", "--pipeline-order=key").redis)
        self.wire.send(b"".join(pack("incr", key) for key in ["held", *others]))
        until(lambda: self.redis.exists(*others) == 20)
        release()
        self.assertEqual(self.wire.read(), b":1")

    def test_a_scan_goes_on_at_another_gate_and_its_cursors_are_no_keys(self):
        keys = {b"s:%d" % i for i in range(1000)}
        self.redis.mset(dict.fromkeys(keys, 1))
        self.redis.hset("s:hash", 1, 2)
        cursor, found = self.redis.scan(0, "s:[0-9]*")
        while cursor != 0:
            cursor, more = client(self.started["redis"]).scan(cursor, "s:[0-9]*")
            found += more
        self.assertCountEqual(found, keys)
        self.assertEqual(list(self.redis.scan_iter(_type="hash")), [b"s:hash"])
        self.assertEqual((self.redis.dbsize(), len(self.redis.keys())), (1001, 1001))

    def test_messages_reach_subscribers_at_other_gates_in_order(self):
        self.assertEqual(self.wire("psubscribe", "n*"), [b"*", b"$psubscribe", b"$n*", b":1"])
        Wire(self.started["redis"]).send(b"".join(pack("publish", "news", i) for i in range(50)))
        self.assertEqual([self.wire.read()[-1] for _ in range(50)], [b"$%d" % i for i in range(50)])
        self.assertIn(b"Can't execute", self.wire("get", "k"))
        self.assertEqual([self.redis.publish(channel, "x") for channel in ("other", "news")], [0, 1])

    def test_sharded_and_plain_channels_are_apart_at_every_gateway(self):
        other, plain = Wire(self.started["redis"]), Wire(self.gate.redis)
        self.wire("ssubscribe", "shard")
        plain("psubscribe", "sh*")
        until(lambda: other("pubsub", "shardnumsub", "shard")[2] == b":1")
        self.assertEqual([other("pubsub", "shardchannels", "sh*"), other("pubsub", "channels", "sh*")], [[b"*", b"$shard"], [b"*"]])
        other("eval", "for i = 1, 6 do redis.call(i % 2 == 0 and 'publish' or 'spublish', 'shard', ('x'):rep(i)) end", 0)
        self.assertEqual([self.wire.read() for _ in range(3)], [[b"*", b"$smessage", b"$shard", b"$" + b"x" * i] for i in (1, 3, 5)])
        self.assertEqual([plain.read()[-1] for _ in range(3)], [b"$" + b"x" * i for i in (2, 4, 6)])
        self.wire("sunsubscribe")
        until(lambda: other("pubsub", "shardchannels") == [b"*"])

    def test_changes_by_any_client_are_notified(self):
        self.redis.config_set("notify-keyspace-events", "KA")
        self.wire("hello", 3)
        self.wire("subscribe", "__keyspace@0__:told")
        kvctl("put", "told", 1, "--ttl", "1ms")
        for event in (b"$set", b"$expired"):
            self.assertEqual(self.wire.read(), [b">", b"$message", b"$__keyspace@0__:told", event])

    def test_what_is_beyond_a_limit_is_refused_and_the_connection_goes_on(self):
        self.wire = Wire(self.another_gate("--timeout=30s", "--paging=off").redis)
        self.wire("hset", "h", "a", bytes(MIB // 2))
        for command, error in [(("set", "k", bytes(MIB + 1)), b"1 MiB"), (("hset", "h", "b", bytes(MIB // 2)), b"1 MiB"),
                               (("get", "k" * 481), b"480"), (("exists", *range(16385)), b"16384"), (("hmget", "h", *"a" * 9999), b"32 MiB"),
                               (("set", "k", b"\xff\xff\xffkv\x01h"), b"cannot begin"), (("get", "\0kvgate\0x"), b"reserved")]:
            self.assertRegex(self.wire(*command), b"^-ERR.*" + error)
        self.assertEqual((self.wire("hlen", "h"), self.wire("dbsize")), (b":1", b":1"))
        kvctl("append", "h", "x")
        self.assertIn(b"corrupt", self.wire("hlen", "h"))

    def test_broken_framing_and_http_end_the_connection_before_what_follows(self):
        for junk, error in [(b"*1\r\n$-5\r\n", b"-ERR Protocol error: invalid bulk length\r\n"), (b"POST / HTTP/1.1\r\n", b"")]:
            wire = Wire(self.gate.redis)
            wire.send(b"get k\r\n" + junk + b"set k 1\r\n")
            self.assertEqual(wire.file.read(), b"$-1\r\n" + error)
        self.assertIsNone(self.redis.get("k"))

    def test_who_has_stopped_sending_still_gets_his_replies(self):
        self.wire.send(b"incr n\r\n" * 3000)
        self.wire.socket.shutdown(socket.SHUT_WR)
        self.assertEqual(self.wire.file.read().split()[-1], b":3000")

    def test_who_does_not_read_costs_bounded_memory_and_holds_nobody_up(self):
        gate = self.another_gate()
        other, lazy, slow = client(gate.redis), Wire(gate.redis), Wire(gate.redis)
        other.set("large", bytes(MIB))
        slow.send(b"*2000000000\r\n$500000000\r\nx")
        lazy.send(pack("get", "large") * 5000)
        lazy.read()
        for _ in range(100):
            other.incr("n")
        self.assertLess(other.info()["total_commands_processed"], 400)

    def test_ten_thousand_idle_connections_are_held_and_small(self):
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        gate, count = self.another_gate(), min(10000, most // 2)
        before = gate.resident_bytes()
        wires = [Wire(gate.redis) for _ in range(count)]
        for wire in wires:
            wire.send(b"ping\r\n")
        self.assertEqual({wire.read() for wire in wires}, {b"+PONG"})
        each = (gate.resident_bytes() - before) // count
        print(f"{count} idle connections of {each} bytes")
        if TIMED:
            self.assertLess(each, 20000)


class BesideRedis(Case):
    listeners = ("redis",)

    def setUp(self):
        self.original, self.wire = Wire(self.original_redis()), Wire(self.gate.redis)

    def compare(self, commands):
        for command in commands.split(";"):
            self.assertEqual(self.wire(*command.split()), self.original(*command.split()), command)

    def test_questions_about_the_server_get_the_answers_of_redis(self):
        self.compare("readonly; readwrite; asking; cluster info; cluster slots; role; client getredir; client list type master")
        self.assertEqual(self.wire("module", "list"), [b"*"])  # Redis 8 has a module built in.
        self.assertAlmostEqual(int(self.wire("lastsave")[1:]), time.time(), delta=60)

    def test_sharded_subscriptions_are_counted_as_in_redis(self):
        self.compare("""sunsubscribe; subscribe a; ssubscribe a; ssubscribe b; ssubscribe b; psubscribe a; get k; sunsubscribe a; unsubscribe;
            punsubscribe; ping; sunsubscribe; ping; spublish a 1; pubsub shardnumsub a; pubsub shardchannels""")

    def test_client_info_has_the_fields_of_redis(self):
        def fields(wire):
            return dict(field.split(b"=") for field in wire("client", "info")[1:].split())

        self.compare("client setname ann; select 3")
        ours, theirs = fields(self.wire), fields(self.original)
        self.assertLessEqual(set(theirs) - {b"watch", b"io-thread", b"tot-net-in", b"tot-net-out", b"tot-cmds"}, set(ours))  # those of Redis 7.4 on
        for name in b"name db sub psub ssub multi user redir resp".split():
            self.assertEqual(ours[name], theirs[name], name)
        self.wire("client", "setinfo", "lib-name", "mine")
        self.assertEqual(fields(self.wire)[b"lib-name"], b"mine")
        self.assertEqual(client(self.gate.redis).client_list(client_id=[ours[b"id"].decode()])[0]["name"], "ann")
        self.assertEqual(client(self.gate.redis).client_info()["multi"], -1)

    def test_the_manual_lists_the_commands_of_redis_7_0_that_the_gateway_lacks(self):
        """With KV_REWRITE=1 this test writes the list into the manual."""
        def names_of(row, documents):
            facts = dict(zip(documents[1::2], documents[2::2]))
            name = row[1][1:].decode().split("|")
            if facts.get(b"$since", b"$8") > b"$7.1" or name[-1] == "help":
                return []
            if name[0] not in known:
                return [name[0]]
            if len(row[10]) > 1:
                parts = facts[b"$subcommands"]
                return [each for part in row[10][1:] for each in names_of(part, parts[parts.index(part[1]) + 1])]
            reply = self.wire(*name, *["0"] * (abs(int(row[2][1:])) - 2)) if len(name) == 2 else b""
            return [" ".join(name)] if re.search("unknown subcommand|wrong number|support functions", str(reply)) else []

        known = {name[1:].decode() for name in self.wire("command", "list")[1:]}
        groups = {}
        for row in self.original("command")[1:]:
            for name, *rest in map(str.split, names_of(row, self.original("command", "docs", row[1][1:])[2])):
                groups.setdefault(name, []).extend(rest)
        names = [f"`{name} {'/'.join(sorted(rest))}`".replace(" `", "`").replace(" ", "~") for name, rest in sorted(groups.items())]
        wanted = textwrap.fill(", ".join(names) + ".", 100, break_long_words=False, break_on_hyphens=False).replace("~", " ")
        page = pathlib.Path(__file__).parents[2] / "docs/clients/redis.md"
        before, listed, after = re.match(r"(.*<!-- unsupported -->\n\n)(.*?)(\n\n.*)", page.read_text(), re.S).groups()
        if "KV_REWRITE" in os.environ:
            page.write_text(before + wanted + after)
        else:
            self.assertEqual(listed, wanted, "run 'make reference'")

    def test_a_script_survives_what_redis_has_fixed_in_its_lua(self):
        names = ", ".join(f"a{i}" for i in range(150))
        for script, reply in [
                ("return bit.tohex(65535, -2147483648)", b"^.0000FFFF$"), ("return bit.tohex(65535, '2147483648')", b"^.0000FFFF$"),
                ("return bit.tohex(255) .. bit.tohex(255, -3)", b"^.000000ff0FF$"),
                ("return {unpack({1, 2, 3}, 0, 2147483647)}", b"too many results"), ("return {unpack({1}, -2, 2147483647)}", b"too many results"),
                ("return {unpack({1, 2, 3}, -2147483648, 2147483647)}", b"too many results"),
                ("return select('#', unpack({}, 2147483647, 2147483647)) + select('#', unpack({}, -2147483648, -2147483648))", b"^:2$"),
                ("return table.concat({unpack({1, 2, 3}, 2)}) .. select('#', unpack({1}, 1, -1))", b"^.230$"),
                (f"local function f({names}, ...) return 1 end for i = 1, 99 do coroutine.wrap(function() f() end)() end return 1", b"^:1$"),
                ("collectgarbage('setpause', 0) collectgarbage('setstepmul', 0) for i = 1, 300 do "
                 "local _, e = pcall(loadstring('error(1)', '=' .. i .. '\\0x')) assert(e == i .. ':1: 1') end return 1", b"^:1$"),
                ("local s = ('='):rep(2^20) return loadstring('return [' .. s .. '[x]' .. s .. ']')()", b"^.x$"),
                ("cjson.decode_max_depth(2^30) return cjson.decode(('['):rep(2^20))", b"too many nested"),
                ("cjson.encode_max_depth(2^30) local t = {} t[1] = t return cjson.encode(t)", b"excessive nesting"),
                ("return cmsgpack.unpack(('\\145'):rep(2^20))", b"Bad data"), ("return cmsgpack.unpack('\\219\\255\\255\\255\\255')", b"Missing bytes"),
                ("return cmsgpack.unpack(('\\1'):rep(2^20))", b"too many return values"),
                ("return #cmsgpack.pack(unpack({('x'):rep(7000):byte(1, -1)}))", b"^:7000$"),
                ("return struct.pack('>I2147483648', 1)", b"overflow"), ("return struct.unpack('bc0', '\\255', 2^63)", b"bad argument"),
                ("getmetatable('').__index = {}", b"readonly"), ("error({})", b"^-ERR"), ("error()", b"^-ERR"),
                ("return redis.error_reply('ERR a\\r\\n+b')", b"^-ERR a  .b$"), ("error('a\\r\\n+b')", b"a  .b"),
                ("return server.call('echo', server.sha1hex(''))", b"^.da39a3ee")]:
            with self.subTest(script=script[:100]):
                self.assertRegex(self.wire("eval", script, 0), reply)
