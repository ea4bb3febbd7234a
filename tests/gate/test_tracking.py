"""CLIENT TRACKING keeps a client's cache correct, and looks as it does in Redis."""
import itertools
import json
import os
import pathlib
import random
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

from rig import Case, Wire, client, kvctl, pack, until

ON = ("client", "tracking", "on", "bcast")
ALL = [b">", b"$invalidate", b"_"]


def invalidation(key):
    return [b">", b"$invalidate", [b"*", b"$" + key.encode()]]


def add_user(*prefixes):
    kvctl("user", "add", "ann", "--role=reader", *(f"--prefix={each}" for each in prefixes), "--password", "--yes", input="a long secret\n")


class Tracked(Case):
    """Each test has its own tracking gateway, so that it hears nothing of earlier tests. Writers use another one."""
    listeners = ("redis",)

    def setUp(self):
        self.tracking = self.another_gate("--timeout=30s", listeners=self.listeners)
        self.address = self.tracking.redis
        self.redis = client(self.gate.redis)

    def track(self, *options, login=()):
        wire = Wire(self.address)
        wire("hello", 3, *login)
        self.assertEqual(wire(*ON, *options), b"+OK")
        return wire


class Tracking(Tracked):
    has_passwords = True

    def test_commands_get_the_answers_of_redis(self):
        ours, original = Wire(self.address), Wire(self.original_redis())
        for version in (2, 3):
            for wire in (ours, original):
                wire("hello", version)
            for words in ("off; maybe; on bcast odd; on bcast prefix; on bcast redirect x; on bcast redirect 999; on bcast prefix a prefix ab;"
                          "on bcast prefix a prefix b; on bcast prefix ax; ON BCAST PREFIX c; off; on bcast; on bcast; on bcast prefix a").split(";"):
                for command in (["tracking", *words.split()], ["trackinginfo"], ["getredir"]):
                    self.assertEqual(ours("client", *command), original("client", *command), words)
            self.assertEqual((ours("reset"), ours("client", "getredir")), (original("reset"), original("client", "getredir")))

    def test_writes_and_expiry_give_the_messages_of_redis(self):
        def heard(address, written_at):
            direct, subscriber, redirecting, writer = Wire(address), Wire(address), Wire(address), Wire(written_at)
            direct("hello", 3)
            direct(*ON, "prefix", "a:", "prefix", "b:")
            redirecting(*ON, "prefix", "a:", "prefix", "b:", "redirect", subscriber("client", "id")[1:])
            subscriber("subscribe", "__redis__:invalidate")
            for database in (0, 5):
                writer("select", database)
                for command in ("set a:1 1; incr a:1; expire a:1 99; persist a:1; del a:1; hset b:h f 1; rename b:h gone; sadd a:s 1; spop a:s;"
                                "eval redis.call('set','a:e',1) 0; rpush a:l" + " item" * 9000 + "; lset a:l 4000 meti; set b:t 1 px 300; ping").split(";"):
                    writer("set", "a", command[:9])
                    writer(*command.split())
                    for wire in (direct, subscriber):
                        *head, keys = wire.unread.pop() if getattr(wire, "unread", None) else wire.read()
                        wire.unread = [[*head, [b"*", key]] for key in keys[2:]]  # An expiry may share the message of its SET.
                        yield command[:20], head, keys[:2]

        original = self.original_redis()
        self.assertEqual(list(heard(self.address, self.gate.redis)), list(heard(original, original)))

    def test_noloop_and_too_many_prefixes_are_refused(self):
        wire = Wire(self.address)
        for words in ("noloop", "bcast noloop"):
            self.assertRegex(wire(*ON[:3], *words.split()), b"^-ERR .* omit NOLOOP")
        many = [word for i in range(257) for word in ("prefix", f"{i}:")]
        self.assertEqual(wire(*ON, *many[2:]), b"+OK")
        for words in (many, many[:2], ["prefix", "x" * 481]):
            self.assertRegex(wire(*ON, *words), b"^-ERR .* at most 256 prefixes")

    def test_a_cache_like_that_of_juicefs_hears_of_native_writes_and_transactions(self):
        wire = self.track("prefix", "i", "prefix", "d")
        wire("subscribe", "__redis__:invalidate")
        kvctl("put", "i7", "attributes")
        self.assertEqual(wire.read(), invalidation("i7"))
        client(self.gate.redis, db=1).pipeline().incr("usedSpace").hset("d1", "file", 7).execute()
        self.assertEqual(wire.read(), invalidation("d1"))

    def test_the_gateways_own_keys_are_not_named(self):
        wire = self.track()
        self.redis.publish("channel", 1)
        for key in ("paged", "more"):
            self.redis.rpush(key, *[bytes(100)] * 1000)
            self.assertEqual(wire.read(), invalidation(key))

    def test_a_user_hears_only_of_its_keys_and_loses_its_cache_with_its_rights(self):
        add_user("own:")
        wire = self.track(login=("auth", "ann", "a long secret"))
        self.assertEqual(wire("subscribe", "__redis__:invalidate")[-1], b":1")
        self.assertRegex(wire(*ON, "redirect", self.track()("client", "id")[1:]), b"^-ERR .* does not exist")
        for database in (0, 3):
            client(self.gate.redis, db=database).mset({f"secret{i}": 1 for i in range(20)})
            client(self.gate.redis, db=database).set("own:1", 1)
            self.assertEqual(wire.read(), invalidation("own:1"))
        add_user("new:")
        self.assertEqual(wire.read(), ALL)
        kvctl("user", "remove", "ann")
        until(lambda: wire.read() == b"")

    def test_a_receiver_that_closes_or_changes_its_user_is_reported(self):
        add_user("own:")
        for key, leave in (("closed", ["quit"]), ("changed", ["auth", "ann", "a long secret"])):
            receiver = Wire(self.address)
            receiver("hello", 3)
            number = receiver("client", "id")
            wire = self.track("prefix", key, "redirect", number[1:])
            receiver(*leave)
            until(lambda: b"$broken_redirect" in wire("client", "trackinginfo")[2])
            self.redis.set(key, 1)
            self.assertEqual(wire.read(), [b">", b"$tracking-redir-broken", number])

    def test_an_invalidation_follows_earlier_replies_but_passes_a_blocked_command(self):
        wire, witness, release = self.track("prefix", "k"), self.track("prefix", "k"), self.hold("held")
        wire.send(pack("ping") + pack("set", "held", 1) + pack("blpop", "empty", 0))
        wire.read()
        self.redis.set("k", 1)
        witness.read()
        release()
        self.assertEqual([wire.read(), wire.read()], [b"+OK", invalidation("k")])

    def test_prefixes_may_come_in_any_order(self):
        wire = self.track("prefix", "pm", "prefix", "px", "prefix", "pc")
        for other, key in (("p", "pc"), ("pd", "pm1"), ("py", "px1")):
            self.redis.mset({other: 1, key: 1})
            self.assertEqual(wire.read(), invalidation(key))
        wire(*ON)
        self.redis.set("py", 2)
        self.assertEqual(wire.read(), invalidation("py"))

    def test_a_change_is_not_compared_with_every_prefix(self):
        def ticks():
            with open(f"/proc/{self.tracking.process.pid}/stat") as file:
                return sum(map(int, file.read().split()[13:15]))

        def cost(numbers):
            for wire in wires:
                self.assertEqual(wire(*ON, *(word for i in numbers for word in ("prefix", f"n{i:03}"))), b"+OK")
            before = ticks()
            for _ in range(4):
                self.redis.mset({f"other{i}": 1 for i in range(500)})
                count = 0
                while count < 500:
                    count += len(witness.read()[2]) - 1
            return ticks() - before

        wires, witness = [self.track("prefix", "n000") for _ in range(200)], self.track("prefix", "other")
        few = cost(range(1, 4))
        self.assertLess(cost(range(4, 256)), 10 * max(few, 3))

    def test_a_gap_invalidates_everything(self):
        wire = self.track("prefix", "gap")
        self.redis.mset({f"gap{i}": 1 for i in range(6000)})
        self.assertEqual(wire.read(), ALL)


def exchange(wire, *commands):
    """Send commands as a pipeline. Return their replies, and the keys that were invalidated meanwhile, with None for all."""
    wire.send(b"".join(pack(*words) for words in commands))
    replies, keys = [], []
    while len(replies) < len(commands):
        message = wire.read()
        if message[:2] == ALL[:2]:
            keys += [None] if message == ALL else [key[1:].decode() for key in message[2][1:]]
        else:
            replies.append(message)
    return replies, keys


def split(commands):
    return [words.split() for words in commands.split(";")]


class ReadKeys(Tracked):
    """Without BCAST, a connection tracks the keys that it has read."""
    has_passwords = True
    cluster = ("--nodes", 1, "--partitions", 1)

    def original(self):
        return self.original_redis()

    def connect(self, address, *mode, login=()):
        wire = Wire(address)
        wire("hello", 3, *login)
        self.assertEqual(wire(*ON[:3], *mode), b"+OK")
        return wire

    def test_modes_get_the_answers_of_redis(self):
        ours, original = Wire(self.address), Wire(self.original())
        for words in split("caching yes; tracking on prefix a; tracking on; caching yes; caching no; tracking on bcast; tracking on optin optout;"
                           "tracking on optin; caching no; caching maybe; caching YES; tracking on optout; tracking off; tracking on bcast optin;"
                           "tracking on optout; caching yes; caching no; tracking on optin; tracking off; tracking on bcast; tracking on"):
            for command in (["client", *words], ["client", "trackinginfo"], ["ping"], ["client", "trackinginfo"]):
                self.assertEqual(ours(*command), original(*command), words)

    def test_the_same_reads_count_as_in_redis(self):
        """The writer changes `end` last. There is one partition, so the changes come in order."""
        def heard(address, written_at, tag, mode, commands):
            wire, writer, keys = self.connect(address, *mode.split()), Wire(written_at), []
            exchange(wire, *split(commands.replace("@", tag)), *([["client", "caching", "yes"]] if mode == "optin" else []), ["get", tag + "end"])
            for name in ("a", "b", "c", "a", "end"):
                writer("set", tag + name, 1)
            while tag + "end" not in keys:
                keys += exchange(wire, ["ping"])[1]
            return sorted(key[len(tag):] for key in keys)

        original = self.original()
        for number, (mode, commands) in enumerate([
                ("", "get @a; exists @b"), ("", "mget @a @c; get @a"), ("", "hgetall @a; pttl @b; watch @c"), ("", "multi; get @a; zcard @b; exec"),
                ("", "multi; get @a; discard; getex @b"), ("", "select 3; get @a"), ("", "eval return(redis.call('get','@b')) 1 @b"),
                ("", "mget @a" + " @b" * 1100),
                ("optin", "get @a; client caching yes; get @b; get @c"), ("optin", "client caching yes; multi; pttl @a; get @b; exec; get @c"),
                ("optin", "multi; client caching yes; get @a; exec; get @b"), ("optin", "client caching yes; ping; get @a"),
                ("optin", "client caching yes; eval return(redis.call('get','@b')) 1 @b; eval return(redis.call('get','@c')) 1 @c"),
                ("optout", "get @a; client caching no; get @b; get @c"), ("optout", "client caching no; multi; get @a; exec; get @b")]):
            with self.subTest(mode=mode, commands=commands[:80]):
                tag = f"t{number}:"
                self.assertEqual(heard(self.address, self.gate.redis, tag, mode, commands), heard(original, original, tag, mode, commands))

    def test_an_own_write_is_invalidated_directly_after_its_reply(self):
        """The PING in the same pipeline is answered before the feed can bring the write."""
        def follows_reply(mode, write, key):
            """Return false if the feed has been quicker, with this write or with an earlier FLUSHDB."""
            wire = self.connect(self.address, *mode)
            _, early = exchange(wire, ["get", key])
            wire.send(b"".join(pack(*words) for words in [*split(write.replace("@", key)), ["ping"]]))
            messages = list(iter(wire.read, b"+PONG"))
            last = max(i for i, message in enumerate(messages) if message[:2] != ALL[:2])
            if {None, key} & {*early} or any(message in (ALL, invalidation(key)) for message in messages[:last]):
                return False
            self.assertEqual(messages[last + 1:last + 2], [ALL if write == "flushdb" else invalidation(key)], (mode, write))
            return True

        numbers = itertools.count()
        writes = ("set @ 1", "del @", "hset @ f 1", "mset other 1 @ 1", "multi; incr @; exec", "eval redis.call('set','@',1) 0", "flushdb")
        for mode in ((), ("bcast", "prefix", "own")):
            for write in writes * 5:
                until(lambda: follows_reply(mode, write, f"own:{next(numbers)}"))

    def test_each_message_names_one_key(self):
        wire, keys = self.connect(self.address), ["one", "t\r\n$3\r\nwo", "three" * 20]
        wire("mget", *keys)
        self.redis.mset(dict.fromkeys(keys, 1))
        self.assertCountEqual([wire.read() for _ in keys], map(invalidation, keys))

    def test_an_own_wide_del_counts_as_a_write(self):
        """The key is absent, so the feed brings no change of it."""
        replies = exchange(self.connect(self.address), ["get", "wide"], ["del", "wide", *range(16384)], ["ping"])
        self.assertEqual(replies, ([b"_", b":0", b"+PONG"], ["wide"]))

    def test_a_script_with_more_keys_than_are_noted_invalidates_everything(self):
        wire = self.connect(self.address)
        self.assertEqual(exchange(wire, ["eval", "for i = 1, 200 do redis.call('get', string.rep('k', 400) .. i) end", 0], ["ping"])[1], [None])

    def test_a_script_that_repeats_its_keys_invalidates_nothing(self):
        script = "for i = 1, 3000 do redis.call('get', 'stats:page:views') redis.call('incr', 'stats:page:' .. i % 3) end"
        for mode in ((), ("bcast", "prefix", "zz")):
            self.assertEqual(exchange(self.connect(self.address, *mode), ["eval", script, 0], ["ping"])[1], [], mode)

    def test_a_script_that_writes_many_keys_outside_the_prefixes_invalidates_nothing(self):
        wire = self.connect(self.address, "bcast", "prefix", "zz")
        self.assertEqual(exchange(wire, ["eval", "for i = 1, 200 do redis.call('set', string.rep('w', 400) .. i, 1) end", 0], ["ping"])[1], [])

    def test_a_refused_read_reveals_no_change(self):
        add_user("own:")
        wire = self.connect(self.address, login=("auth", "ann", "a long secret"))
        witness = self.connect(self.address)
        self.assertRegex(wire("get", "secret"), b"^-NOPERM")
        wire("get", "own:1")
        witness("get", "secret")
        self.redis.set("secret", 1)
        witness.read()
        self.redis.set("own:1", 1)
        self.assertEqual(wire.read(), invalidation("own:1"))


class Cache:
    """A client's cache, which handles messages in the order in which they arrive."""

    def __init__(self, address, mode):
        self.wire, self.mode, self.values = Wire(address), mode, {}
        self.wire("hello", 3)
        assert self.wire(*ON[:3], *mode) == b"+OK"

    def reply(self):
        while (message := self.wire.read())[:2] == ALL[:2]:
            named = message[2] if self.mode == ("bcast",) else message[2][:2]  # Redisson reads only the first key.
            self.values = {} if message == ALL else {key: value for key, value in self.values.items() if b"$" + key not in named}
        return message

    def run(self, steps):
        """A step is a list of commands, and the key whose value the last one returns, or None."""
        self.wire.send(b"".join(pack(*words) for commands, _ in steps for words in commands))
        for commands, key in steps:
            value = [self.reply() for _ in commands][-1]
            if key and value[:1] != b"-":
                self.values[key] = value[-1] if isinstance(value, list) else value

    def read(self, draw, key):
        commands = draw.choice([[["get", key]], [["mget", "other", key]], [["multi"], ["pttl", key], ["get", key], ["exec"]],
                                [["eval", "return redis.call('get', ARGV[1])", 0, key]]])
        return [["client", "caching", "yes"]] * (self.mode == ("optin",)) + commands, key


class Seeded(Tracked):
    def test_no_cache_keeps_an_old_value_once_writes_stop(self):
        """Each round ends with all keys checked, because a later write would mend a lost invalidation."""
        seed = int(os.environ.get("KV_SEED", 1))
        keys, addresses = [b"seeded%d" % i for i in range(12)], (self.address, self.gate.redis)
        caches = [Cache(address, mode) for address in addresses for mode in ((), ("optin",), ("optout",), ("bcast",))]
        start, checked = threading.Barrier(len(caches)), 0

        def write(draw, key):
            value = draw.randrange(10**9)
            return draw.choice([[["set", key, value]], [["del", key]], [["mset", key, value, draw.choice(keys), value]],
                                [["multi"], ["get", key], ["append", key, 1], ["exec"]],
                                [["eval", "redis.call('set', ARGV[1], ARGV[2])", 0, key, value]]]), None

        def work(cache, draw):
            start.wait()
            cache.run([(write if draw.random() < 0.25 else cache.read)(draw, draw.choice(keys)) for _ in range(draw.randint(1, 8))])

        def is_current(cache, truth):
            cache.run([([["ping"]], None)])
            return cache.values.items() <= truth.items()

        with ThreadPoolExecutor(len(caches)) as pool:
            for round in range(int(os.environ.get("KV_ROUNDS", 150))):
                list(pool.map(work, caches, [random.Random(f"{seed} {round} {i}") for i in range(len(caches))]))
                truth = dict(zip(keys, (b"_" if value is None else b"$" + value for value in self.redis.mget(keys))))
                for cache in caches:
                    try:
                        until(lambda: is_current(cache, truth), pause_s=0.001)
                    except TimeoutError:
                        self.fail(f"seed {seed}, round {round}, mode {cache.mode}: {dict(cache.values.items() - truth.items())} stayed cached")
                    checked += len(cache.values) * (cache.mode != ("bcast",))
        self.assertGreater(checked, 100, "the caches kept nothing")


class Costs(Tracked):
    def cpu_ticks(self):
        return sum(map(int, pathlib.Path(f"/proc/{self.tracking.process.pid}/stat").read_text().split()[13:15]))

    def test_tracking_does_not_multiply_the_cost_of_a_script_with_many_keys(self):
        # A run on guessed keys is repeated after half a second. The wait makes that happen in both
        # modes, before any work is lost; it takes the time of Lua's process, and not of the gateway.
        script = """local function now() local time = redis.call('time') return time[1] + time[2] / 1e6 end
            redis.call('get', 'k1')
            local ends = now() + 0.6
            repeat for _ = 1, 1e6 do end until now() > ends
            for i = 1, 24000 do redis.call('get', 'k' .. math.min(i, 6000)) end return 1"""
        wire, ticks = Wire(self.address), {}
        wire("hello", 3)
        for mode in ("off", "on"):
            self.assertEqual(wire("client", "tracking", mode), b"+OK")
            before = self.cpu_ticks()
            self.assertEqual(wire("eval", script, 0), b":1")
            ticks[mode] = self.cpu_ticks() - before
        print(ticks)
        self.assertLess(ticks["on"], 2 * ticks["off"] + 5)


class Faults(Tracked):
    cluster = ("--nodes", 3, "--partitions", 2)

    def test_a_slow_reader_gets_one_invalidation_instead_of_its_backlog(self):
        wire, witness = self.track("prefix", "slow"), self.track("prefix", "slow")
        wire.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 18)
        for value in range(60):
            self.redis.mset({f"slow{i:0400}": value for i in range(500)})
            count = 0
            while count < 500:
                count += len(witness.read()[2]) - 1
        until(lambda: wire.read() == ALL, pause_s=0)

    def test_a_silent_cluster_invalidates_everything(self):
        wire = self.track()
        kvctl("cluster", "pause", 1, 2, 3)
        self.addCleanup(kvctl, "cluster", "resume", 1, 2, 3)
        self.assertEqual(wire.read(), ALL)

    def test_tracking_follows_a_key_through_moves_a_new_partition_and_killed_nodes(self):
        self.redis.set("moving", "first")
        wire = self.track("prefix", "moving")
        for step in ("move moving --to 1", "partition add --yes", "move moving --to 3", "cluster kill 1", "cluster restart 1", "cluster kill 2"):
            kvctl(*step.split(), *([] if "kill" in step else ["--timeout=120s"]))
            self.redis.set("moving", step)
            self.assertIn(wire.read(), (invalidation("moving"), ALL))


class Silence(Tracked):
    cluster = ("--nodes", 3, "--partitions", 2, "--replicas", 1)

    def test_each_partition_that_falls_silent_invalidates_everything(self):
        wire = self.track()
        for group in json.loads(kvctl("status", "-o", "json", "--timeout=30s", check=False))["groups"][1:]:
            kvctl("cluster", "pause", group["leader"])
            self.addCleanup(kvctl, "cluster", "resume", group["leader"])
            self.assertEqual(wire.read(), ALL)


class Outage(Tracked):
    cluster = Silence.cluster

    def test_tracking_begins_beside_a_dead_partition_whose_return_invalidates_everything(self):
        for partition, key in enumerate(("alive", "dead"), 1):
            self.redis.set(key, 1)
            kvctl("move", key, "--to", partition, "--timeout=60s")
        node = json.loads(kvctl("status", "-o", "json", "--timeout=30s", check=False))["groups"][2]["leader"]
        self.redis.mset({"alive": 2, "dead": 2})
        kvctl("cluster", "kill", node)
        wires = [self.track(), self.track()]
        self.assertEqual(wires[0].read(), ALL)  # The partition's silence causes this one.
        self.redis.set("alive", 3)
        for wire in wires:
            until(lambda: wire.read() == invalidation("alive"))
        kvctl("cluster", "restart", node, "--timeout=60s")
        self.assertEqual([wire.read() for wire in wires], [ALL] * 2)
        self.redis.set("dead", 3)
        self.assertEqual([wire.read() for wire in wires], [invalidation("dead")] * 2)
