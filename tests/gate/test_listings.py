"""A short listing is an ordinary request, and kvbench measures the HTTP listener."""
import concurrent.futures
import itertools
import json
import os
import socket
import struct
import subprocess
import sys
import threading

from rig import Wire, client, kvctl, ordered_commands, program, until
from web import WebCase, add_user

MIB = 2**20
PACKED = "application/vnd.kv.rows"


def bytes_of(data):
    return data.encode() if isinstance(data, str) else bytes.fromhex(data["hex"])


def unpack_rows(rest):
    while rest:
        sizes = struct.unpack_from(">III", rest)
        yield struct.unpack_from("12x%ds%ds%ds" % sizes, rest)
        rest = rest[12 + sum(sizes):]


class Listings(WebCase):
    def test_a_listing_of_several_pages_reaches_its_limit(self):
        rows = [[f"large/{i}", f'{i}"€\n' * 70000] for i in range(8)]
        with client(self.gate.redis) as redis:
            for row in rows:
                redis.set(*row)
        for limit in 1, 3, 4, 7, 9:
            for order, wanted in ("", rows), ("&reverse=true", rows[::-1]):
                page = self.expect(200, "GET", f"/v1/keys?prefix=large/&limit={limit}{order}")
                self.assertTrue(page["result"] == wanted[:limit], (limit, order))
                self.assertEqual("cursor" in page, limit < len(rows))

    def listing(self, query, accept):
        response = self.send("GET", "/v1/keys?" + query, Accept=accept).getresponse()
        return response.status, response.getheader("Content-Type"), response.read()

    def test_a_packed_page_has_the_rows_and_bounds_of_the_json(self):
        with client(self.gate.redis) as redis:
            redis.mset({b"\0": "first", "p/empty": "", b"p/\xff\n": bytes(range(256)), "p/text": '"€\n', b"\xff\xff": "last"})
            redis.mset({f"q/{i}": os.urandom(MIB // 2) for i in range(5)})
            redis.rpush("p/list", *range(2000))  # Its pages are reserved keys, which a listing goes around.
        snapshot = self.expect(200, "GET", "/v1/keys?snapshot=new&limit=1")["snapshot"]
        ranges = "prefix=p/", "prefix=none/", "prefix=q/&limit=4", "prefix=p/&limit=2", "to=a&all=true&limit=3", "limit=2&to=a", "from=p/&limit=100"
        for query in map("&".join, itertools.product(ranges, ("reverse=false", "reverse=true", "keys_only=true"), ("versions=true", "snapshot=" + snapshot))):
            with self.subTest(query):
                wanted = self.expect(200, "GET", "/v1/keys?" + query)
                status, kind, body = self.listing(query, PACKED)
                line, rest = body.split(b"\n", 1)
                fields = {name: wanted[name] for name in ("status", "more", "next", "cursor", "snapshot", "digest") if name in wanted}
                self.assertEqual((status, kind, json.loads(line)), (200, PACKED, fields | {"rows_bytes": len(rest)}))
                rows = [(bytes_of(row[0]), b"".join(map(bytes_of, row[1:])), version.encode()) for row, version in zip(wanted["result"], wanted["versions"])]
                self.assertTrue(list(unpack_rows(rest)) == rows)
        for query, accept, wanted in (("prefix=p/&count=true", PACKED, 200), ("delimiter=/&prefix=p", PACKED, 200), ("limit=0", PACKED, 400),
                                      ("prefix=p/", PACKED + ";q=0, */*", 200), ("prefix=p/", "*/*", 200)):
            status, kind, body = self.listing(query, accept)
            self.assertEqual((status, kind), (wanted, "application/json"), query)
            self.assertIn("status", json.loads(body))

    def test_listings_that_wait_share_a_client_and_leave_room_for_others(self):
        gate = self.another_gate("--timeout=60s", listeners=("http",))
        with client(self.gate.redis) as redis:
            redis.mset({"held/k": "1", "large": "x" * MIB})
        self.expect(200, "GET", "/v1/keys/held/k", gate=gate)
        opened = self.metric("kvgate_clients_opened_total", gate)
        kvctl("cluster", "pause", 1)
        try:
            waiting = [self.send("GET", f"/v1/keys?prefix=held/{more}", gate=gate) for more in 20 * ("", "&limit=100", "&limit=5000", "&versions=true")]
            until(lambda: self.metric("kvgate_http_requests_in_flight", gate) >= len(waiting))
            until(lambda: self.metric("kvgate_reserved_bytes", gate) > 100 * MIB)
            large = self.send("GET", "/v1/keys?prefix=large&limit=1", gate=gate)  # It is larger than what it reserves at first.
            until(lambda: self.metric("kvgate_http_requests_in_flight", gate) > len(waiting))
            self.assertLess(self.metric("kvgate_reserved_bytes", gate), 110 * MIB)
        finally:
            kvctl("cluster", "resume", 1)
        for connection in waiting:
            self.assertEqual(json.load(connection.getresponse())["result"], [["held/k", "1"]])
        self.assertTrue(json.load(large.getresponse())["result"] == [["large", "x" * MIB]])
        self.assertEqual(self.metric("kvgate_clients_opened_total", gate), opened + 1, "pages must not delay the client of the GET")


class Busy(WebCase):
    def keep_writing(self, line_of, depth):
        pipe = subprocess.Popen([program("kvctl"), "pipe", "--timeout=30s"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        stop = threading.Event()

        def write():
            for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
                print(json.dumps(line_of(number)), file=pipe.stdin, flush=True)
                if number >= depth - 1:
                    pipe.stdout.readline()
            pipe.communicate()

        writer = threading.Thread(target=write)
        writer.start()
        self.addCleanup(lambda: (stop.set(), writer.join(), self.assertEqual(pipe.returncode, 0)))


class OneMoment(Busy):
    cluster = ("--nodes", 3, "--partitions", 3, "--secure")  # One node would read all partitions in one step.
    listeners = ("http",)
    ACCOUNTS = [f"{prefix}/{i}" for prefix in "ac" for i in range(5)]

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        add_user("ann", "writer", "--prefix=a/", "--prefix=c/x", "--prefix=c/")
        add_user("bob", "writer")
        for name in "ann", "bob":
            kvctl("keygen", "user", name)
        kvctl("mput", *(word for key in [*cls.ACCOUNTS, "b/hidden", "d/hidden"] for word in (key, 0)))

    def kvctl_as(self, user, *words, **options):
        return kvctl(*words, "--timeout=30s", "--identity", f"{os.environ['KV_CLUSTER']}/keys/user-{user}.pem", **options)

    def listing(self, query, user="bob"):
        return self.expect(200, "GET", "/v1/keys?" + query, user=user)

    def test_accounts_beside_transfers_have_their_sum(self):
        self.keep_writing(lambda n: {"op": "txn", "ops": [["incr", self.ACCOUNTS[n % 10], n], ["incr", self.ACCOUNTS[(3 * n + 5) % 10], -n]]}, 4)
        for user, keys in ("ann", self.ACCOUNTS), ("bob", sorted([*self.ACCOUNTS, "b/hidden", "d/hidden"])):
            lines = self.kvctl_as(user, "pipe", input='{"op": "scan", "from": "a", "to": "e"}\n' * 20).splitlines()
            pages = [json.loads(line)["result"] for line in lines]
            for _ in range(8):
                pages.append([line.split() for line in self.kvctl_as(user, "scan", "a", "e").splitlines()])
                pages += [self.listing("from=a&to=e&" + more, user)["result"] for more in ("", "limit=20", "versions=true")]
                pages.append(self.listing("from=a&to=e&reverse=true", user)["result"][::-1])
            for rows in pages:
                self.assertEqual(([key for key, _ in rows], sum(int(value) for _, value in rows)), (keys, 0))

    def test_many_scans_of_a_busy_range_spare_a_named_snapshot(self):
        self.keep_writing(lambda n: {"op": "txn", "ops": [["incr", self.ACCOUNTS[n % 10], n], ["incr", self.ACCOUNTS[(3 * n + 5) % 10], -n]]}, 2)
        at = kvctl("snapshot", "open", "--prefix=b/").strip()
        lines = kvctl("pipe", "--timeout=60s", input='{"op": "scan", "from": "a", "to": "e"}\n' * 300).splitlines()
        self.assertEqual([sum(int(value) for _, value in json.loads(line)["result"]) for line in lines], [0] * 300)
        self.assertEqual(kvctl("scan", "--keys-only", "--prefix=b/", "--at", at).split(), ["b/hidden"])

    def test_a_long_listing_of_a_user_with_prefixes_has_all_rows_of_one_moment(self):
        """The table of promises has the listings of other users."""
        keys = [f"a/long/{i:04}" for i in range(3500)]
        for first in range(0, len(keys), 500):
            kvctl("mput", *(word for key in keys[first:first + 500] for word in (key, 0)))
        self.addCleanup(kvctl, "delete", "--prefix=a/long/")
        self.keep_writing(lambda n: {"op": "txn", "ops": [["incr", keys[0], 1], ["incr", keys[-1], -1]]}, 2)
        printed = [line.split() for line in self.kvctl_as("ann", "scan", "-q", "a/l", "b").splitlines()]
        for rows in printed, self.listing("from=a/l&to=b&limit=4000", "ann")["result"]:
            self.assertEqual(([key for key, _ in rows], sum(int(value) for _, value in rows)), (keys, 0))
        self.assertEqual(kvctl("scan", "--no-snapshot", "--keys-only", "--prefix=a/long/").split(), keys)
        short, long = (json.loads(kvctl("scan", "--prefix=a/long/", "-o", "json", "--limit", limit)) for limit in (5, 1500))
        self.assertEqual((set(long), len(long["result"]), long["more"]), (set(short), 1500, True))

    def test_a_snapshot_shows_a_user_only_its_keys(self):
        at = self.kvctl_as("ann", "snapshot", "open")
        self.assertEqual(self.kvctl_as("ann", "scan", "--keys-only", "--at", at).split(), self.ACCOUNTS)
        self.assertEqual(self.kvctl_as("ann", "scan", "--keys-only", "--reverse", "--at", at).split(), self.ACCOUNTS[::-1])
        self.assertEqual([self.kvctl_as("ann", "scan", "--count-only", *bounds) for bounds in ((), ("b", "c"))], ["10", "0"])
        self.assertEqual(self.kvctl_as("ann", "get", "b/hidden", "--at", at, check=False), "")
        self.assertEqual(self.kvctl_as("ann", "export", check=False), "", "it would lack the user's other databases")

    def test_a_page_costs_one_read_of_each_partition(self):
        sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../../client/python"))
        import kvclient

        def served_reads():
            groups = json.loads(kvctl("status", "-o", "json", "--timeout=30s", check=False))["groups"]
            return sum(member["reads"] for group in groups[1:] for member in group["members"])

        def cost(read):
            read()
            before = served_reads(), ordered_commands()
            for _ in range(40):
                read()
            return (served_reads() - before[0]) / 40 / 3, ordered_commands() - before[1]

        with kvclient.Client(self.gate.http, user="bob", password="secret") as kv:
            reads, commands = cost(lambda: self.assertEqual(len(list(kv.items("a/"))), 5))
        self.assertLessEqual(reads, 1.3)
        self.assertLess(commands, 40)
        self.keep_writing(lambda n: {"op": "txn", "ops": [["put", f"z/{n}", "1"], ["delete", f"z/{n - 1}"]]}, 1)
        self.assertLessEqual(cost(lambda: self.listing("prefix=a/&limit=20"))[0], 1.3)


class Distant(Busy):
    cluster = ("--nodes", 3, "--partitions", 3, "--zones", "eu,us,asia", "--delay", "120ms")
    listeners = ("http",)

    def test_a_busy_range_is_listed_with_the_default_timeout(self):
        """Each listing but the first meets the rest that leaders take after a pause."""
        keys = [f"a/{i}" for i in range(10)]
        kvctl("mput", *(word for key in keys for word in (key, 0)), "--timeout=60s")
        self.keep_writing(lambda n: {"op": "put", "key": keys[n % 10], "value": "0"}, 6)
        gate = self.another_gate(listeners=("http",))
        for _ in range(4):
            self.assertEqual([key for key, _ in self.expect(200, "GET", "/v1/keys?prefix=a/&limit=20", gate=gate)["result"]], keys)
        self.assertEqual(kvctl("scan", "--keys-only").split(), keys)


class Crowd(Busy):
    cluster = ("--nodes", 3, "--partitions", 2, "--zones", "a,b,c", "--delay", "20ms")
    listeners = ("http", "redis")

    def test_many_listings_of_a_busy_range_succeed_and_show_earlier_writes(self):
        keys = [f"w/{i}" for i in range(20)]
        kvctl("mput", *(word for key in keys for word in (key, 0)), "--timeout=60s")
        self.keep_writing(lambda n: {"op": "put", "key": keys[n % 20], "value": "0"}, 3)
        gate = self.another_gate(listeners=self.listeners)

        def over_redis(number):
            wire = Wire(gate.redis)
            with wire.socket, wire.file:
                wire("set", f"w/own{number}", "0")
                self.assertIn(b"$w/own%d" % number, wire("keys", "w/*"))

        def with_own_pattern(number):
            wire = Wire(gate.redis)
            with wire.socket, wire.file:
                wire("set", f"w/mine:{number}", "0")
                self.assertEqual(wire("keys", f"w/*:{number}"), [b"*", b"$w/mine:%d" % number])

        def over_http(_):
            self.assertGreaterEqual(len(self.expect(200, "GET", "/v1/keys?prefix=w/&limit=1000&versions=true", gate=gate)["result"]), 20)

        for listing in over_redis, with_own_pattern, over_http:
            with concurrent.futures.ThreadPoolExecutor(150) as threads:
                list(threads.map(listing, range(300)))


class ManyPartitions(WebCase):
    cluster = ("--nodes", 1, "--partitions", 12)

    def test_a_page_of_each_partition_stays_counted_after_the_caller_has_left(self):
        gate = self.another_gate("--timeout=10m", listeners=("http",), environment={"KV_MEMORY_MIB": "128"})
        self.expect(200, "GET", "/v1/keys?limit=100", gate=gate)
        until(lambda: self.metric("kvgate_reserved_bytes", gate) < MIB)
        kvctl("cluster", "pause", 1)
        try:
            connection = self.send("GET", "/v1/keys?limit=100", gate=gate)
            until(lambda: self.metric("kvgate_reserved_bytes", gate) > MIB)
            connection.sock.shutdown(socket.SHUT_WR)
            # This request ends by its own timeout, when the gateway has long seen that caller leave.
            late = self.send("POST", "/v1/txn", {"ops": [["put", "k", "1"]], "timeout_ms": 1000}, gate=gate)
            self.assertIn(late.getresponse().status, (503, 504))
            self.assertGreaterEqual(self.metric("kvgate_reserved_bytes", gate), 12 * MIB)
        finally:
            kvctl("cluster", "resume", 1)
        self.assertEqual(connection.getresponse().status, 200)
        until(lambda: self.metric("kvgate_reserved_bytes", gate) < MIB)


class Bench(WebCase):
    def bench(self, prefix, options, code=0, address=None):
        words = ["run", "--driver=http", "--endpoints", address or self.gate.http, "-p", "keyprefix=" + prefix, "--timeout=30s", "-o", "json"]
        run = subprocess.run([program("kvbench"), *words, *options.split()], capture_output=True, text=True)
        self.assertEqual(run.returncode, code, run.stderr)
        return run.stdout if code < 2 else run.stderr

    def test_every_workload_reads_what_was_written(self):
        for number, sizes in enumerate(("-n 50", "-n 50 --value-bytes 1 --connections 2", "-n 3 --value-bytes 300000")):
            prefix = f'{number}"é&%\\/'
            self.bench(prefix, f"{sizes} -c 4 --load-only")
            for workload in "adef":
                run = json.loads(self.bench(prefix, f"{sizes} -c 4 -w {workload} --operations 30"))["run"]
                self.assertEqual((run["operations"], run["failed"]), (30, 0))

    def test_a_wrong_value_is_found(self):
        self.bench("wrong", "-n 5 --load-only")
        with client(self.gate.redis) as redis:
            redis.mset(dict.fromkeys(redis.keys("wrong*"), "x"))
        for workload in "ce":
            self.assertGreater(json.loads(self.bench("wrong", f"-n 5 -w {workload} --operations 20", code=1))["run"]["failed"], 0)

    def test_what_it_cannot_measure_is_refused(self):
        self.bench("no", "-w transfer --operations 1", code=2)
        self.bench("no", "-n 5 --load-only", code=5, address=self.gate.redis)

    def test_a_wrong_form_of_the_address_is_a_usage_error(self):
        good = self.gate.http
        for address in good.replace("http:", "https:"), "http://127.0.0.1", "http://127.0.0.1:", "http://[::1]", f"{good},{good}":
            self.assertIn("http://HOST:PORT", self.bench("no", "-n 5 --load-only", code=2, address=address))
        self.bench("slash", "-n 5 --load-only", address=good + "/")

    def test_another_server_is_named(self):
        monitor = json.loads(kvctl("status", "-o", "json", "--timeout=30s", check=False))["nodes"][0]["monitor"]
        self.assertIn("not the HTTP listener of a kvgate", self.bench("no", "-n 5 --load-only", code=5, address=monitor))


class BenchWithLogin(WebCase):
    cluster = ("--nodes", 1, "--partitions", 1, "--secure")
    bench = Bench.bench

    def test_the_login_is_named(self):
        self.assertIn("login", self.bench("no", "-n 5 --load-only", code=5))
