"""kvctl import copies a running Redis, and the output of a real etcd."""
import json
import os
import pathlib
import shlex
import socket
import subprocess
import tempfile

import redis

from rig import PATIENCE_S, Case, client, kvctl, program, until

READERS = {b"string": ("get",), b"hash": ("hgetall",), b"set": ("smembers",), b"list": ("lrange", 0, -1), b"stream": ("xrange",),
           b"zset": ("zrange", 0, -1, False, True)}


def contents(server):
    def read(key):
        name, *words = READERS[server.type(key)]
        return getattr(server, name)(key, *words), server.ttl(key) > 0

    return {key: read(key) for key in server.scan_iter()}


class Import(Case):
    listeners = ("redis",)

    def start_redis(self, *tls):
        """Another process may take the free port first."""
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            self.port = probe.getsockname()[1]
        ports = ("--port", "0", "--tls-port", str(self.port), *tls) if tls else ("--port", str(self.port))
        server = subprocess.Popen(["redis-server", "--bind", "127.0.0.1", *ports, "--save", "", "--dir", self.work,
                                   "--requirepass", "p@ss/word"], stdout=subprocess.PIPE)
        self.addCleanup(server.kill)
        return any(b"Ready to accept" in line for line in server.stdout)

    def setUp(self):
        until(self.start_redis)
        self.url = f"redis://:p%40ss%2Fword@127.0.0.1:{self.port}"
        client(self.gate.redis).flushall()

    def source(self, database):
        return redis.Redis("127.0.0.1", self.port, database, "p@ss/word")

    def fails(self, *words, **options):
        done = subprocess.run([program("kvctl"), "import", *words], capture_output=True, text=True, **options)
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

    def test_consumer_groups_are_copied_with_their_pending_entries(self):
        def groups(server):
            pending = server.xpending_range("s", "busy", "-", "+", 9999)
            return ([(each["name"], each["last-delivered-id"], each["consumers"]) for each in server.xinfo_groups("s")],
                    [(each["message_id"], each["consumer"], each["times_delivered"], each["time_since_delivered"] // 10**6) for each in pending])

        source = self.source(0)
        source.eval("for i = 1, 2500 do redis.call('xadd', 's', i, 'f', i) end", 0)
        source.xgroup_create("s", "idle", "$")
        source.xgroup_create("s", "busy", 0)
        source.xgroup_createconsumer("s", "idle", "nobody")
        source.xreadgroup("busy", "ann", {"s": ">"}, count=2200)
        source.xclaim("s", "busy", "b ob", 0, [7, 1000], idle=5 * 10**6)
        for _ in range(2):
            self.assertEqual(kvctl("import", self.url), "stored 1 key")
            self.assertTrue(groups(client(self.gate.redis)) == groups(source))

    def test_a_key_that_cannot_be_copied_is_named_and_left_out(self):
        source = self.source(0)
        source.rpush("huge", *range(130000), bytes(2**20 + 1))
        source.xgroup_create("grouped", "g" * 513, mkstream=True)
        source.set("fine", 1)
        code, errors = self.fails(self.url)
        self.assertEqual((code, client(self.gate.redis).keys()), (1, [b"fine"]))
        self.assertRegex(errors, "key 'huge'.*1 MiB")
        self.assertRegex(errors, "key 'grouped'.*at most 512 bytes")

    def test_a_key_that_is_left_out_keeps_what_the_gateway_has(self):
        source, gateway = self.source(0), client(self.gate.redis)
        source.rpush("huge", "first", bytes(2**20 + 1))
        source.xadd("grouped", {"f": 1})
        source.xgroup_create("grouped", "g" * 513)
        source.set("long", bytes(2**20 + 1), ex=3600)
        source.rpush("fine", 1, 2)
        source.expire("fine", 3600)
        gateway.mset({key: "old" for key in source.keys()})
        self.assertEqual(self.fails(self.url)[0], 1)
        self.assertEqual(contents(gateway), {b"fine": ([b"1", b"2"], True), **{key: (b"old", False) for key in (b"huge", b"grouped", b"long")}})

    def test_a_read_only_user_imports_with_a_password_from_a_file_or_the_environment(self):
        source = self.source(0)
        source.execute_command("acl", "setuser", "reader", "on", ">s3 cret", "~*", "+@read", "+@connection")
        source.hset("hash", "f", 1)
        self.source(2).xadd("stream", {"f": 1})
        file = pathlib.Path(self.work, "password")
        file.write_bytes(b"s3 cret\r\n")
        url = f"redis://reader@127.0.0.1:{self.port}"
        self.assertEqual(kvctl("import", url, "--source-password-file", file), "stored 2 keys")
        self.assertEqual(kvctl("import", url, env={**os.environ, "KV_SOURCE_PASSWORD": "s3 cret"}), "stored 2 keys")
        # This gateway has no users, so its refusal shows that the password arrived.
        self.assertRegex(self.fails(self.url, "--gateway-password-file", file)[1], "the gateway at .*(AUTH|WRONGPASS)")

    def test_both_ends_may_have_tls_and_are_verified(self) -> None:
        key, certificate = self.work + "/tls.key", self.work + "/tls.crt"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=test", "-addext", "subjectAltName=DNS:localhost",
                        "-keyout", key, "-out", certificate], check=True, capture_output=True)
        until(lambda: self.start_redis("--tls-cert-file", certificate, "--tls-key-file", key, "--tls-auth-clients", "no"))
        source = redis.Redis("localhost", self.port, 0, "p@ss/word", ssl=True, ssl_ca_certs=certificate)
        source.mset({"large": os.urandom(900000), **{f"k{i}": i for i in range(1500)}})
        gate = self.another_gate("--tls-cert", certificate, "--tls-key", key, listeners=self.listeners)
        url = f"rediss://:p%40ss%2Fword@localhost:{self.port}"
        for words, text in [((url,), "not from a trusted CA"), ((url, "--ca-file", key), "no certificate"),
                            ((url.replace("rediss", "redis"),), "write rediss://"),
                            ((url.replace("localhost", "127.0.0.1"), "--ca-file", certificate), "for another host"),
                            ((url, "--ca-file", certificate, "--gateway", "rediss://" + gate.redis), "the gateway at .* for another host")]:
            code, errors = self.fails(*words)
            self.assertRegex(errors, text)
            self.assertEqual((code, client(self.gate.redis).keys()), (1, []))
        plain = url.replace("rediss", "redis")
        self.assertIn("write rediss://", self.fails(plain, "-ojson")[1])
        for words in (), ("--gateway", "redis://" + self.gate.redis):
            self.assertEqual(self.fails(plain, "--ca-file", certificate, "--dry-run", *words)[0], 2)
        gateway = "rediss://" + gate.redis.replace("127.0.0.1", "localhost")
        self.assertEqual(kvctl("import", url, "--ca-file", certificate, "--gateway", gateway), "stored 1501 keys")
        self.assertTrue(contents(client(self.gate.redis)) == contents(source))

    def test_a_mistyped_address_does_not_show_its_password(self):
        for words in [(self.url.replace("redis", "valkey"),), (self.url.replace("//", "/"),), (self.url, "--gatway=" + self.url)]:
            self.assertEqual(self.fails(*words)[0], 2)

    def import_with_script(self, words_for, replies):
        """Run an import with one end that gives these replies. Returns its errors, its exit code and the arguments that ps shows."""
        self.requests = []
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(PATIENCE_S)
            importer = subprocess.Popen([program("kvctl"), "import", *words_for(f"127.0.0.1:{listener.getsockname()[1]}")],
                                        stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
            with listener.accept()[0] as connection, connection.makefile("rb") as requests:
                shown = pathlib.Path(f"/proc/{importer.pid}/cmdline").read_bytes()
                for line in requests:
                    words = [requests.read(int(requests.readline()[1:]) + 2)[:-2].decode() for _ in range(int(line[1:]))]
                    self.requests.append(" ".join(words))
                    reply = replies.get(" ".join(words[:2])) or replies[words[0]]
                    connection.sendall(reply.replace("|", "\r\n").encode())
        return importer.communicate()[1], importer.returncode, shown

    def import_from_script(self, replies):
        """The source answers as Valkey 9 does, which Debian does not have."""
        return self.import_with_script(lambda address: [f"redis://:secret@{address}/0"], replies)

    def test_a_collection_that_is_too_large_for_rename_is_copied_again_in_place(self):
        """A real gateway refuses only a collection of more than 256 MiB."""
        self.source(0).rpush("list", "a", "b")
        replies = {"INFO": "$16|kvgate_version:1|", "SELECT": "+OK|", "EXISTS": ":1|", "DEL": ":1|", "RPUSH": ":2|", "RENAME": "-ERR too large|"}
        errors, code, _ = self.import_with_script(lambda address: [self.url, f"--gateway=redis://{address}"], replies)
        self.assertEqual((errors, code), ("", 0))
        self.assertEqual(self.requests[-4:], ["RENAME list.kvctl-import list", "DEL list.kvctl-import", "DEL list", "RPUSH list a b"])

    def test_expiring_hash_fields_and_a_node_of_a_cluster_are_named(self):
        replies = {"AUTH": "+OK|", "INFO": "$19|server_mode:cluster|", "SCAN": "*2|$1|0|*1|$1|h|", "TYPE": "+hash|", "PTTL": ":-1|",
                   "HSCAN": "*2|$1|0|*4|$1|a|$1|1|$1|b|$1|2|", "HPTTL": "*2|:-1|:5000|", "HELLO": "*2|$4|mode|$7|cluster|"}
        errors, code, shown = self.import_from_script(replies)
        self.assertRegex(errors, "(?s)one node of a Redis Cluster.*key 'h': fields of the hash expire")
        self.assertEqual((code, client(self.gate.redis).keys(), b"secret" in shown), (1, [], False))
        errors, code, _ = self.import_from_script({**replies, "INFO": "-NOPERM info|", "HPTTL": "*2|:-1|:-1|"})
        self.assertIn("one node of a Redis Cluster", errors)
        self.assertEqual((code, client(self.gate.redis).hlen("h")), (0, 2))
        errors, code, _ = self.import_from_script({**replies, "HPTTL": "-ERR the proxy does not support this command|"})
        self.assertEqual((code, "refuses HPTTL" in errors), (1, True))

    def test_a_released_entry_can_be_claimed_at_once_and_an_unknown_type_is_named(self):
        """The replies are those of Redis 8.8, after XNACK and for an array."""
        replies = {"AUTH": "+OK|", "INFO": "$1|x|", "SCAN": "*2|$1|0|*1|$1|s|", "TYPE": "+stream|", "PTTL": ":-1|",
                   "XRANGE": "*1|*2|$3|1-0|*2|$1|a|$1|b|", "XINFO STREAM": "*2|$17|last-generated-id|$3|1-0|",
                   "XINFO GROUPS": "*1|*4|$4|name|$1|g|$17|last-delivered-id|$3|1-0|", "XINFO CONSUMERS": "*0|",
                   "XPENDING": "*1|*4|$3|1-0|$0||:-1|:9223372036854775807|"}
        self.assertEqual(self.import_from_script(replies)[:2], ("", 0))
        [entry] = client(self.gate.redis).xpending_range("s", "g", "-", "+", 9, idle=10**12)
        self.assertEqual((entry["consumer"], entry["times_delivered"]), (b"kvctl-released", 2**63 - 1))
        self.assertIn("does not have its type, 'array'", self.import_from_script({**replies, "TYPE": "+array|"})[0])

    def start_etcd(self):
        """etcd names a Unix socket like a host and port, and makes it in its working directory."""
        directory = self.enterContext(tempfile.TemporaryDirectory(prefix="kv-etcd-"))
        clients, peers = "unix://localhost:1", "unix://localhost:2"
        server = subprocess.Popen(["etcd", "--data-dir=data", f"--listen-client-urls={clients}", f"--advertise-client-urls={clients}",
                                   f"--listen-peer-urls={peers}", f"--initial-advertise-peer-urls={peers}", f"--initial-cluster=default={peers}"],
                                  cwd=directory, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)
        environment = {**os.environ, "ETCDCTL_ENDPOINTS": clients, "ETCDCTL_DIAL_TIMEOUT": "60s", "ETCDCTL_COMMAND_TIMEOUT": "60s",
                       "PATH": os.environ["KV_BIN"] + ":" + os.environ["PATH"]}
        until(lambda: os.path.exists(directory + "/localhost:1"))
        return lambda line: subprocess.run(["bash", "-o", "pipefail", "-c", line], cwd=directory, env=environment, capture_output=True, text=True)

    def test_the_output_of_a_real_etcd_is_stored_or_refused_with_its_cause(self):
        shell, gateway = self.start_etcd(), client(self.gate.redis)
        lease = shell("etcdctl lease grant 3600").stdout.split()[1]
        shell(f"printf '\\377\\0' | etcdctl put /binary && etcdctl put /empty '' && etcdctl put /leased up --lease {lease}").check_returncode()
        expected = {b"/binary": (b"\xff\0", False), b"/empty": (b"", False), b"/leased": (b"up", True)}
        get = "etcdctl get --prefix '' -w json"
        pages = [kvctl("help", "import"), (pathlib.Path(__file__).parents[2] / "docs/use/import.md").read_text()]
        documented = [line for page in pages for line in page.splitlines() if line.strip().startswith("etcdctl ")]
        self.assertEqual(len(documented), 2)
        filtered = [f"{get} | jq {shlex.quote(path)} | kvctl import - --lease-ttl 1h {option}" for path, option in
                    [(".", ""), (".kvs", ""), (".kvs[]", "--format etcd")]]
        for line in documented + filtered:
            gateway.flushall()
            self.assertEqual((shell(line).stdout, contents(gateway)), ("stored 3 rows, 0 failed\n", expected), line)
            self.assertRegex(kvctl("ttl", "/leased"), r"^\d")
        for line, code, cause in [(get, 1, "--lease-ttl"), (get + " --keys-only", 1, "would empty"), (get + " --keys-only | jq .kvs", 1, "would empty"),
                                  (get + " --limit 1", 1, "--limit"), ("etcdctl member list -w json", 2, "does not list keys")]:
            done = shell(line + " | kvctl import -")
            self.assertEqual((done.returncode, cause in done.stderr, contents(gateway)), (code, True, expected), done.stderr)
        gateway.delete("/empty")
        for _ in ("absent", "empty"):  # Empty values look like the output of --keys-only.
            done = shell("etcdctl get /empty -w json | kvctl import -")
            self.assertEqual((done.returncode, "--keys-only" in done.stderr, contents(gateway)), (0, True, expected), done.stderr)

    def test_wrong_ends_are_refused(self):
        for words, code, text in [(("redis://" + self.gate.redis,), 2, "it is a kvgate"), ((self.url, "--gateway", self.url), 2, "not a kvgate"),
                                  ((f"redis://127.0.0.1:{self.port}",), 1, "NOAUTH"), ((self.url, "--ca-file", "ca.pem"), 2, "rediss://"),
                                  ((self.url.replace("redis", "rediss"), "--timeout=1s"), 1, "check that this port has TLS"),
                                  ((self.url + "/x",), 2, "must be"), ((self.url, "--if-absent"), 2, "only to files")]:
            found, errors = self.fails(*words)
            self.assertEqual(found, code, errors)
            self.assertIn(text, errors)
