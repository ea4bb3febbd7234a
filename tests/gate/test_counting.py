"""The nodes count each operation of a client once, and as spanning if it asks several partitions. Tests OC1 to OC5 of counting.md."""
import collections
import contextlib
import json
import re
import subprocess
import time
import urllib.request

from rig import TIMED, Wire, kvctl, pack, partition_count, program, until
from test_calls import CallCase

A, B = "{a}key", "{b}key"
LISTED = 2500  # A listing of so many keys has several pages.


def fetch(url):
    with urllib.request.urlopen(url) as answer:
        return answer.read().decode()


def lines(*operations):
    return "".join(json.dumps(operation) + "\n" for operation in operations)


class Counting(CallCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.monitors = [node["monitor"] for node in json.loads(kvctl("status", "-o", "json", "--timeout=60s"))["nodes"]]
        kvctl("mput", A, 1, B, 1, "{a}other", 1, *(word for i in range(LISTED) for word in (f"listed{i}", 1)), "--timeout=60s")

    def counts(self):
        counts = collections.Counter()
        for url in self.monitors:
            for spanning, kind, count in re.findall(r'^kv_operations_(spanning_)?total{command="(\w+)"} (\d+)', fetch(url + "/metrics"), re.M):
                counts[kind, bool(spanning)] += int(count)
        return counts

    def gain(self, before):
        """Return each kind's operations, and those that span. The status page and `top` ask for locks themselves."""
        gain = self.counts() - before
        return {kind: (gain[kind, False], gain[kind, True]) for kind, _ in gain if kind != "locks"}

    @contextlib.contextmanager
    def counted(self, **expected):
        before = self.counts()
        yield
        self.assertEqual(self.gain(before), expected)

    def pipe(self, text):
        """Only a client that has the cluster's map makes bundles, so the lines wait for a first answer."""
        words = [program("kvctl"), "pipe", "--timeout=60s"]
        with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as pipe:
            print(lines({"op": "get", "key": A}), end="", file=pipe.stdin, flush=True)
            pipe.stdout.readline()
            pipe.communicate(text)
        self.assertEqual(pipe.returncode, 0)

    def bench(self, *options):
        words = [program("kvbench"), "run", "--records=500", "--value-bytes=10", "--no-load", "--timeout=60s", "-o", "json", *map(str, options)]
        process = self.enterContext(subprocess.Popen(words, stdout=subprocess.PIPE))
        self.addCleanup(process.kill)
        return process

    def load_records(self):
        subprocess.run([program("kvbench"), "load", "--records=500", "--value-bytes=10", "--timeout=60s"], stdout=subprocess.DEVNULL, check=True)


class Fronts(Counting):
    def test_the_counts_are_those_of_kvbench(self):
        self.load_records()
        for workload, options, kinds in (("a", ["--multi=30"], {"READ": "mget", "UPDATE": "mput"}),
                                         ("a", [], {"READ": "get", "UPDATE": "put"}),
                                         ("c", ["--multi=100"], {"READ": "mget"})):
            with self.subTest(workload=workload, options=options):
                before = self.counts()
                run = json.load(self.bench("-w", workload, "--closed", "--clients=32", "--operations=1500", *options).stdout)["run"]
                gain = self.gain(before)
                self.assertEqual({name: gain[kind][0] for name, kind in kinds.items()},
                                 {name: series["ok"]["count"] for name, series in run["by_operation"].items()})
                self.assertEqual(sum(gain[kind][1] for kind in kinds.values()), run["multi_partition"]["ok"]["count"])

    def test_libkv_counts_each_call_once(self):
        for words, expected in ((["get", A], {"get": (1, 0)}),
                                (["mget", A, B], {"mget": (1, 1)}),
                                (["mget", A, B, "--stale"], {"mget": (1, 1)}),
                                (["mget", A, "{a}other"], {"mget": (1, 0)}),
                                (["mput", A, 1, B, 1], {"mput": (1, 1)}),
                                (["scan", "--prefix", "listed", "--limit", 10], {"scan": (1, 1)}),
                                (["scan", "--prefix", "{a}", "--limit", 10], {"scan": (1, 0)}),
                                (["ls", "listed"], {"scan": (1, 1)}),
                                (["call", "{a}", "p.add", '"n"'], {"call": (1, 0)}),
                                (["call", "{a}", "p.add", '"{b}n"', "--borrow", "{b}n"], {"call": (1, 1)})):
            with self.subTest(words), self.counted(**expected):
                kvctl(*words, "--timeout=60s", stderr=subprocess.DEVNULL)
        with self.subTest("every partition answers a failure"), self.counted(txn=(1, 1)):
            kvctl("txn", "--timeout=60s", input=f"put {A} 1\nput-if-absent {B} 1\n", check=False, stderr=subprocess.DEVNULL)
        with self.subTest("interactive"), self.counted(mget=(2, 1), scan=(1, 0), txn=(1, 1)):
            kvctl("begin", "--timeout=60s", input=f"get {A}\nget {B}\nscan {{a}}k {{a}}l\nput {A} 1\ncommit\n")
        with self.subTest("snapshot"), self.counted(mget=(2, 1), scan=(1, 1)):
            snapshot = kvctl("snapshot", "open", "--timeout=60s")
            for words in ["get", A], ["mget", A, B], ["scan", "--prefix", "listed", "--limit", 10]:
                kvctl(*words, "--at", snapshot, "--timeout=60s", stderr=subprocess.DEVNULL)
            kvctl("snapshot", "close", snapshot, "--timeout=60s")

    def test_an_operation_on_a_moved_key_counts_once(self):
        """A new client first asks the home, where both keys seem to be."""
        homes = collections.defaultdict(list)
        for key, partition, *_ in map(str.split, kvctl("where", *(f"listed{i}" for i in range(30))).splitlines()):
            homes[partition].append(key)
        stays, moved = homes["1"][:2]
        kvctl("move", moved, "--to", 2, "--timeout=60s")
        with self.counted(get=(1, 0), put=(1, 0), mget=(1, 1), mput=(1, 1)):
            for words in ["get", moved], ["put", moved, 1], ["mget", stays, moved], ["mput", stays, 1, moved, 1]:
                kvctl(*words, "--timeout=60s")
        with self.subTest("the members of a refused bundle"), self.counted(get=(1, 0), put=(len(homes["1"]), 0)):
            self.pipe(lines(*({"op": "put", "key": key, "value": "1"} for key in homes["1"][::-1])))

    def test_a_pipe_counts_each_line_once(self):
        operations = [operation for i in range(200) for operation in (
            {"op": "mput", "pairs": {f"{{a}}m{i}": "1", f"{{{'ab'[i % 2]}}}n{i}": "1"}},
            {"op": "txn", "ops": [["incr", f"{{a}}t{i}", 1], ["incr", f"{{b}}t{i}", 1]]},
            {"op": "put", "key": f"piped{i}", "value": "1"})]
        delivered = partition_count("delivered")
        with self.counted(get=(1, 0), mput=(200, 100), txn=(200, 200), put=(200, 0), scan=(1, 1)):
            self.pipe(lines(*operations, {"op": "scan", "from": "listed", "to": "listee", "limit": LISTED}))
        self.assertLess(partition_count("delivered") - delivered, len(operations), "some have shared a bundle")
        before = self.counts()
        kvctl("pipe", "--timeout=60s", input=lines({"op": "incr", "key": "busy"}, {"op": "get", "key": "busy"}) * 100)
        self.assertEqual([sum(column) for column in zip(*self.gain(before).values())], [200, 0], "coalesced operations")

    def test_http_counts_each_request_once(self):
        steps = {"ops": [["incr", A, 1], ["incr", B, 1]]}
        for expected, method, path, body, headers in (
                ({"get": (1, 0)}, "GET", "/v1/keys/listed1", None, {}),
                ({"txn": (1, 0)}, "PUT", "/v1/keys/http", 1, {}),
                ({"txn": (1, 1)}, "POST", "/v1/txn", steps, {}),
                ({"txn": (1, 1)}, "POST", "/v1/txn", steps, {"Idempotency_Key": self.slot}),
                ({"txn": (1, 1)}, "POST", f"/v1/txn?once={self.slot}.1", steps, {}),
                ({"mget": (1, 1)}, "POST", "/v1/txn", {"ops": [["get", A], ["get", B]]}, {}),
                ({"call": (1, 1)}, "POST", "/v1/call", {"tag": "{a}", "procedure": "p.add", "argument": '"{b}n"', "borrow": ["{b}n"]}, {}),
                ({"scan": (1, 1)}, "GET", "/v1/keys?prefix=listed&limit=10", None, {}),
                ({"scan": (1, 1)}, "GET", f"/v1/keys?prefix=listed&limit={LISTED}", None, {}),
                ({"scan": (1, 1)}, "GET", f"/v1/keys?prefix=listed&limit={LISTED}&snapshot=none", None, {}),
                ({"scan": (1, 1)}, "GET", "/v1/keys?prefix=listed&count=true", None, {}),
                ({"scan": (1, 0)}, "GET", "/v1/keys?prefix=%7Ba%7D&limit=10", None, {})):
            with self.subTest(path, headers=headers), self.counted(**expected):
                response = self.send(method, path, body, **headers).getresponse()
                self.assertLess(response.status, 300, response.read()[:300])

    def test_redis_counts_each_command_once(self):
        wire = Wire(self.gate.redis)
        wire("GET", A)
        for expected, commands in (({"mget": (100, 0)}, [("GET", f"listed{i}") for i in range(100)]),
                                   ({"txn": (100, 0)}, [("SET", f"set{i}", 1) for i in range(100)]),
                                   ({"mget": (100, 50)}, [("MGET", A, B), ("MGET", A, A + "2")] * 50),
                                   ({"txn": (100, 50)}, [("MSET", A, 1, B, 1), ("INCR", A)] * 50),
                                   ({"txn": (100, 0)}, [("LPUSH", f"list{i % 10}", i) for i in range(100)]),
                                   ({"txn": (1, 1)}, [("LMOVE", "{a}list", "{b}list", "LEFT", "LEFT")]),
                                   ({"txn": (1, 1)}, [("MULTI",), ("INCR", A), ("LPUSH", "{b}list", 1), ("EXEC",)]),
                                   ({"txn": (1, 1)}, [("EVAL", f"return redis.call('get', KEYS[1]) .. redis.call('get', '{B}')", 1, A)]),
                                   ({"scan": (1, 1)}, [("KEYS", "listed*")]),
                                   ({"scan": (1, 1)}, [("SCAN", 0)])):
            with self.subTest(commands[0]), self.counted(**expected):
                wire.send(b"".join(pack(*words) for words in commands))
                for _ in commands:
                    self.assertNotEqual(wire.read()[:1], b"-")


class Shown(Counting):
    """Each group has its leader on another node, so the figures are sums."""
    cluster = ("--nodes", 3, "--partitions", 2)
    RATE = 500

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for group in 1, 2:
            kvctl("leader", "transfer", group, "--to", group + 1, "--timeout=60s")

    def top(self, *options):
        return kvctl("top", "--timeout=60s", *options)

    def start_load(self, *options):
        self.load_records()
        before = self.counts()
        bench = self.bench(f"--rate={self.RATE}", "--arrivals=constant", "--clients=16", *options)
        until(lambda: sum(count for count, _ in self.gain(before).values()) > self.RATE / 2, pause_s=0.1)
        return bench

    def test_the_status_page_has_the_rate_and_the_share_of_kvbench(self):
        for options, share in (["-w", "c", "--multi=100"], 1), (["-w", "a", "--multi=30"], 0.3), (["-w", "e", "-p", "maxscanlength=10"], 0.95):
            with self.subTest(options):
                bench = self.start_load(*options, "--seconds=4")
                fetch(self.monitors[0] + "/status.json")
                time.sleep(2)  # The page measures between two requests.
                view = json.loads(fetch(self.monitors[0] + "/status.json"))
                run = json.load(bench.stdout)["run"]
                spanning = run["by_operation"].get("SCAN", run["multi_partition"])["ok"]["count"]
                self.assertAlmostEqual(spanning / run["operations"], share, delta=0.05)
                self.assertNotIn("heavy_spanning", view["tables"])
                if TIMED:
                    self.assertAlmostEqual(view["spanning_share"], spanning / run["operations"], delta=0.06)
                    self.assertAlmostEqual(view["rate"], run["throughput"], delta=0.05 * self.RATE)

    def test_top_and_rebalance_status_say_what_spans(self):
        def says(pattern, read):
            until(lambda: re.search(pattern, read(), re.M))

        def status():
            return kvctl("rebalance", "status", "--timeout=60s")

        says(r"^on: no commands ran in the last second; ", status)
        kvctl("rebalance", "off", "--timeout=60s")
        says(r"^off: no commands ran in the last second; the planner takes no samples while it is off$", status)
        bench = self.start_load("-w", "c", "--multi=100", "--seconds=600")
        says(r"^cluster .*, 100.0 % span partitions$(?s:.*)^mget +\d+ .* 100 +\d+$(?s:.*)^heavy_spanning\n.*\nmget +prefix +user +\d+ +100$", self.top)
        says(r"^off: 100.0 % of all \d+ commands/s span partitions; the planner takes no samples while it is off$", status)
        until(lambda: json.loads(kvctl("rebalance", "status", "-o", "json", "--timeout=60s"))["spanning_share"] == 1)
        bench.kill()

        def names():
            for _ in range(10):
                kvctl("call", "{a}", "p.add", '"{b}n"', "--borrow", "{b}n", "--timeout=60s")
                kvctl("mput", A, 1, B, 1, "--timeout=60s")
            return {(row["command"], row["by"], row["name"]) for row in json.loads(top.stdout.readline())["tables"]["heavy_spanning"]}

        top = self.enterContext(subprocess.Popen([program("kvctl"), "top", "-o", "json", "--count=9999", "--timeout=60s"], stdout=subprocess.PIPE))
        self.addCleanup(top.kill)
        until(lambda: names() >= {("call", "procedure", "p.add"), ("mput", "tag", "{a}"), ("mput", "tag", "{b}")})
