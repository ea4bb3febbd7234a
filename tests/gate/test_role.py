"""The gateway role: its identity alone gives nothing, and kvgate serves all that it does with an admin's."""
import json
import os
import pathlib
import subprocess

from rig import PATIENCE_S, Case, Wire, kvctl, pack, place, program, until

RESERVED = b"\0kvgate\0"


def add_user(name, *rights):
    kvctl("user", "add", name, "--role=writer", "--password", "--timeout=60s", *rights, input="secret\n")


def reserved_keys(letter):
    return kvctl("scan", "--keys-only", "--encoding=hex", "--prefix", (RESERVED + letter).hex(), "--timeout=60s", check=False).split()


class Role(Case):
    cluster = ("--nodes", 1, "--partitions", 2, "--secure")
    listeners = ("redis",)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.identity = os.environ["KV_CLUSTER"] + "/keys/user-gateway.pem"
        add_user("ann", "--prefix=own/")
        add_user("bob", "--prefix=bob/")

    def log_in(self, name, address=None):
        wire = Wire(address or self.started["redis"])
        self.enterContext(wire.socket)
        self.enterContext(wire.file)
        self.assertEqual(wire("hello", 3, "auth", name, "secret")[0], b"%")
        return wire

    def as_gateway(self, *words, **options):
        return subprocess.run([program("kvctl"), *words, "--identity", self.identity, "--timeout=30s"], capture_output=True, text=True,
                              timeout=PATIENCE_S, **options)

    def test_the_file_alone_changes_nothing_and_shows_no_value(self):
        ann = self.log_in("ann")
        self.assertEqual([ann("rpush", "own/list", *["hidden"] * 9000), ann("set", "own/k", "hidden"), ann("select", 2), ann("set", "own/k", "hidden")],
                         [b":9000", b"+OK", b"+OK", b"+OK"])
        pathlib.Path(self.work, "p.lua").write_text("function f() return 1 end")
        page, record, other = reserved_keys(b"P")[0], reserved_keys(b"G")[0], reserved_keys(b"D")[0]
        mirror = (RESERVED + b"cursor\0mirror").hex()
        for command in ("get own/k", "put own/k 1", "delete own/k", "lock own/k --ttl=1s", "delete --prefix own/ --atomic", "call {a} p.f",
                        f"get {page} --encoding=hex", f"get {other} --encoding=hex", f"delete {record} --encoding=hex",
                        f"put {mirror} 00 --encoding=hex", "user add eve --role admin", "user add gateway --role gateway --anonymous admin",
                        "user remove ann", "user rotate ann", "audit", f"backup {self.work}/b.kvb", "checkpoint", "compact", "workers 2",
                        "partition add", "freeze own/", "keep-history own/ --for 1h", f"procedures load {self.work}/p.lua", "upgrade", "log debug"):
            with self.subTest(command):
                done = self.as_gateway(*command.split())
                self.assertEqual(done.returncode, 7, done.stderr)
        self.assertEqual(self.as_gateway("user", "password", "ann", input="other\n").returncode, 7)
        for prefix in b"own/", RESERVED, RESERVED + b"P", RESERVED + b"D", RESERVED + b"I":
            self.assertNotIn(b"hidden".hex(), self.as_gateway("scan", "--encoding=hex", "--prefix", prefix.hex()).stdout)
        self.assertEqual(kvctl("get", "own/k"), "hidden")

    def test_the_nodes_check_what_a_gateway_claims(self):
        node = json.loads(kvctl("status", "-o", "json", check=False))["nodes"][0]["endpoint"]
        done = subprocess.run([program("gateway_role"), node, "ann", "secret"], env={**os.environ, "KV_IDENTITY": self.identity},
                              stdout=subprocess.PIPE, text=True)
        self.assertEqual((done.returncode, kvctl("get", "own/k")), (0, "proven"), done.stdout)

    def test_the_local_gateway_has_the_role_and_announces_itself(self):
        pid = int(pathlib.Path(os.environ["KV_CLUSTER"], "gate/pid").read_text())
        self.assertIn(self.identity, pathlib.Path(f"/proc/{pid}/cmdline").read_text())
        until(lambda: self.started["redis"] in kvctl("top", "--count=1", "--interval=1ms", "-o", "json", "--timeout=30s"))

    def test_users_get_the_changes_of_their_keys_in_every_database(self):
        for database in 0, 3:
            wires = {name: [self.log_in(name), self.log_in(name), self.log_in(name, self.gate.redis)] for name in ("ann", "bob")}
            for name, prefix in ("ann", "own/"), ("bob", "bob/"):
                cache, worker, writer = wires[name]
                self.assertEqual([wire("select", database) for wire in wires[name]] + [cache("client", "tracking", "on", "bcast")], [b"+OK"] * 4)
                worker.send(pack("blpop", prefix + "jobs", 0))
            for name, prefix in ("ann", "own/"), ("bob", "bob/"):
                cache, worker, writer = wires[name]
                writer("rpush", prefix + "jobs", "job")
                self.assertEqual(worker.read()[2], b"$job")
                self.assertEqual(cache.read()[2][1], f"${prefix}jobs".encode())
                cache.socket.shutdown(2)

    def test_pages_are_swept_with_the_rights_of_their_writer(self):
        bob = self.log_in("bob")
        self.assertEqual([bob("select", 4), bob("sadd", "bob/set", *range(9000))], [b"+OK", b":9000"])

        def left():
            return [key for letter in (b"G", b"P") for key in reserved_keys(letter) if key.endswith(b"bob/set".hex())]

        self.assertGreater(len(left()), 2)
        kvctl("delete", "--encoding=hex", (RESERVED + b"D\4bob/set").hex())
        until(lambda: not left(), pause_s=0.2)

    def test_cursors_scripts_and_channels_go_through_its_own_keys(self):
        ann, listener = self.log_in("ann"), self.log_in("ann")
        ann("mset", *(word for n in range(300) for word in (f"own/many{n}", 1)))
        cursor = ann("scan", 0, "match", "own/many*", "count", 10)[1][1:]
        self.assertNotEqual(cursor, b"0")
        sha = ann("script", "load", "return 5")[1:]
        second = self.log_in("ann", self.gate.redis)
        self.assertEqual([second("scan", cursor)[0], second("evalsha", sha, 0)], [b"*", b":5"])
        listener("subscribe", "own/news")
        until(lambda: b"$own/news" in second("pubsub", "channels"))
        second("publish", "own/news", "hello")
        self.assertEqual(listener.read()[-1], b"$hello")

    def test_an_admin_decides_whom_it_serves_without_a_login(self):
        kvctl("user", "add", "door", "--role=gateway")
        options = ("--identity", kvctl("keygen", "user", "door"), "--anonymous=ann")
        refused = subprocess.run([program("kvgate"), *options, "--redis=127.0.0.1:0"], capture_output=True, text=True, timeout=PATIENCE_S)
        self.assertEqual((refused.returncode, "kvctl user add door --role gateway --anonymous ann" in refused.stderr), (1, True))
        for words in "--role=gateway --anonymous=an", "--role=writer --anonymous=ann", "--role=gateway --prefix=a", "--role=gateway --all-keys":
            self.assertRaises(subprocess.CalledProcessError, kvctl, "user", "add", "door", *words.split(), stderr=subprocess.DEVNULL)
        kvctl("user", "add", "door", "--role=gateway", "--anonymous=ann")
        self.assertIn("door may serve ann without a login", kvctl("user", "list"))
        address = self.another_gate(*options, listeners=self.listeners).redis
        self.assertEqual([Wire(address)("set", "own/a", 1), Wire(address)("get", "bob/a")[:7]], [b"+OK", b"-NOPERM"])
        kvctl("user", "add", "door", "--role=gateway")
        self.assertNotEqual(Wire(address)("set", "own/a", 2), b"+OK")
        self.assertEqual((kvctl("get", "own/a"), self.log_in("ann", address)("get", "own/a")), ("1", b"$1"))

    def test_that_permission_ends_with_its_user_and_with_the_local_option(self):
        kvctl("user", "add", "guest", "--role=reader")

        def serves_guest_with(options):
            kvctl("cluster", "restart", "gate", "--timeout=60s", env={**os.environ, "KVGATE_OPTIONS": options})
            return "gateway may serve guest" in kvctl("user", "list")

        self.assertEqual([serves_guest_with(options) for options in ("--anonymous guest", "", "--anonymous ann")], [True, False, False])
        kvctl("user", "add", "gateway", "--role=gateway", "--anonymous=guest")  # No restart ends an admin's own permission.
        self.assertEqual([serves_guest_with(options) for options in ("", "--anonymous guest", "")], [True, True, True])
        kvctl("user", "add", "porter", "--role=gateway", "--anonymous=guest")
        kvctl("user", "remove", "guest")
        kvctl("user", "add", "guest", "--role=admin")
        self.assertNotIn("may serve guest", kvctl("user", "list"))

    def test_securing_again_brings_a_removed_gateway_user_back(self):
        kvctl("user", "remove", "gateway", "--timeout=60s")
        kvctl("cluster", "secure", "--timeout=60s")
        self.assertEqual(self.log_in("ann")("set", "own/back", 1), b"+OK")

    def test_gateways_of_different_users_send_no_sentinel_client_to_each_other(self):
        def start(user):
            return self.another_gate("--identity", identities[user], listeners=self.listeners)

        def master_at(gate):
            return int(self.log_in("ann", gate.redis)("sentinel", "get-master-addr-by-name", "kv")[2][1:])

        identities = {}
        for user in "east", "west":
            kvctl("user", "add", user, "--role=gateway")
            identities[user] = kvctl("keygen", "user", user)
        stranger = start("west")
        until(lambda: stranger.redis in kvctl("top", "--count=1", "--interval=1ms", "-o", "json", "--timeout=30s"))
        first, second = start("east"), start("east")
        until(lambda: master_at(second) == place(first.redis)[1], pause_s=0.2)

    def test_a_login_outlasts_a_restart_of_the_nodes_but_not_its_password(self):
        add_user("carl", "--prefix=carl/")
        carl = self.log_in("carl")
        self.assertEqual(carl("incr", "carl/n"), b":1")
        kvctl("cluster", "restart", 1, "--timeout=60s")
        until(lambda: carl("get", "carl/n") == b"$1")
        kvctl("user", "password", "carl", "--timeout=60s", input="another\n")
        self.assertNotEqual(carl("incr", "carl/n"), b":2")
        self.assertRegex(Wire(self.started["redis"])("auth", "carl", "secret"), b"^-WRONGPASS")
        self.assertEqual(Wire(self.started["redis"])("auth", "carl", "another"), b"+OK")
