"""The planner of buckets on real processes: what each front end gains, and what stays. Tests PB2 and PB7 of planner.md.

Each class has a cluster of its own. The loads are paced, because the planner needs their time and not their speed.
"""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import random
import subprocess
import threading
import time
import urllib.request

from harness import Driver, Stage, drivers_of_checkout, kvclient
from rig import Case, client, kvctl, ordered_commands, program, served_reads

TENANTS = 100
PAUSE_S = 0.002

# The planner has this long for a load.
PATIENCE_S = 240 * float(os.environ.get("KV_PATIENCE", 1))


def keys_of(tenant):
    return [f"tenant:{tenant}:{name}" for name in ("cart", "orders", "profile")]


ALL_KEYS = [key for tenant in range(TENANTS) for key in keys_of(tenant)]


def homes(keys):
    return {key: int(partition) for key, partition in map(str.split, kvctl("where", *keys).splitlines())}


def mean_partitions():
    home = homes(ALL_KEYS)
    return sum(len({home[key] for key in keys_of(tenant)}) for tenant in range(TENANTS)) / TENANTS


def planner():
    return json.loads(kvctl("rebalance", "status", "-o", "json", "--timeout=60s"))


def cost(counter, call, times=TENANTS):
    before = counter()
    for tenant in range(times):
        call(tenant)
    return (counter() - before) / times


class Planned(Case):
    cluster = ("--nodes", 1, "--partitions", 8)
    listeners = ("http", "redis")

    @contextlib.contextmanager
    def load(self, *calls, tenants=TENANTS, pause_s=PAUSE_S):
        """Each function is called again and again with a random tenant, and must not fail."""
        def run(call, seed):
            draws = random.Random(seed)
            while not has_ended.wait(pause_s):
                call(draws.randrange(tenants))

        has_ended = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(len(calls)) as pool:
            self.runs = [pool.submit(run, call, seed) for seed, call in enumerate(calls)]
            self.began = time.monotonic()
            try:
                yield
            finally:
                has_ended.set()
            for each in self.runs:
                each.result()

    def await_true(self, condition):
        end = time.monotonic() + PATIENCE_S
        while not (result := condition()):
            concurrent.futures.wait(self.runs, timeout=0.5, return_when=concurrent.futures.FIRST_COMPLETED)
            for each in self.runs:
                self.assertFalse(each.done() and each.exception(), "the load has failed")
            self.assertLess(time.monotonic(), end, kvctl("rebalance", "status"))
        return result

    def await_verdict(self, *verdicts):
        return self.await_true(lambda: (told := planner())["verdict"] in verdicts and told)

    def gather(self, *calls, **pace):
        self.assertGreater(mean_partitions(), 2.4)
        with self.load(*calls, **pace):
            self.await_true(lambda: mean_partitions() <= 1.1)
            print(f"{type(self).__name__}: {mean_partitions():.2f} partitions after {time.monotonic() - self.began:.0f} s")

    def check_visits(self, what, call, most, counter=ordered_commands):
        cost(counter, call)  # A lasting client hears of the last moves only when it meets one.
        visits = cost(counter, call)
        print(f"{type(self).__name__}, {what}: {visits:.2f} visits")
        self.assertLessEqual(visits, most, what)

    def libkv(self):
        endpoint = json.loads(kvctl("status", "-o", "json"))["nodes"][0]["endpoint"]
        driver = Driver([program("libkv_driver"), endpoint], {})
        self.addCleanup(driver.process.wait)
        self.addCleanup(driver.process.kill)
        return driver

    def ok(self, result):
        self.assertFalse(isinstance(result, dict) and "error" in result, result)


class Libkv(Planned):
    def test_tenants_gather_and_no_other_command_pays(self):
        driver = self.libkv()

        def write(tenant):
            self.ok(driver.mput(keys=keys_of(tenant), value="1"))

        def visits_once(counter, *words):
            """Gateways and expiry add to the counters now and then, while a retry would add each time."""
            return any(cost(counter, lambda _: kvctl(*words), 1) == 1 for _ in range(30))

        print(f"hashed: {cost(ordered_commands, write):.2f} visits")
        hashed = homes(ALL_KEYS)
        self.gather(write)
        self.check_visits("three keys", write, 1.1)
        for key in [key for key, home in homes(ALL_KEYS).items() if home != hashed[key]][:10]:
            self.assertTrue(visits_once(ordered_commands, "put", key, "2"), f"a new client's put of {key}")
            self.assertTrue(visits_once(served_reads, "get", key), f"a new client's get of {key}")


class Reads(Planned):
    def test_mgets_gather_their_keys_without_a_log_entry(self):
        driver = self.libkv()
        before = ordered_commands()
        with self.load(lambda tenant: self.ok(driver.mget(keys=keys_of(tenant)))):
            self.await_true(lambda: planner()["planned"] > 0)
            self.assertLess(ordered_commands() - before, 20, "only the map's own commands")
            self.await_true(lambda: mean_partitions() <= 1.1)


class Redis(Planned):
    def test_pipelined_commands_of_many_tenants_share_batches_and_still_gather(self):
        def pipelined(first):
            pipeline = connection.pipeline(transaction=False)
            for tenant in (first * 7 + i * 13 for i in range(8)):
                keys = keys_of(tenant % TENANTS)
                pipeline.mget(keys) if first % 2 else pipeline.mset(dict.fromkeys(keys, "1"))
            pipeline.execute()

        connection = client(self.gate.redis)
        self.gather(pipelined, pipelined, pause_s=0.01)
        self.check_visits("three keys", lambda tenant: connection.mset(dict.fromkeys(keys_of(tenant), "1")), 1.1)
        self.check_visits("a put", lambda tenant: connection.set(keys_of(tenant)[1], "1"), 1.05)


class Advice(Planned):
    """Buckets cannot separate so many tenants, whose names a terminal would obey."""
    cluster, has_passwords = (*Planned.cluster, "--secure"), True

    def writing(self, *forms):
        def write(first):
            pipeline = connection.pipeline(transaction=False)
            for number in range(first, first + 4):
                pipeline.mset({form.format(number, number % 3): "1" for form in forms})
            pipeline.execute()

        connection = client(self.gate.redis)
        return self.load(write, tenants=10 ** 6, pause_s=0.01)

    def plan(self, *options):
        return kvctl("rebalance", "plan", "--timeout=5m", *options)

    def await_advice(self, has):
        return self.await_true(lambda: (tags := json.loads(self.plan("-o", "json"))["tags"]) and has(tags) and tags)

    def test_an_admin_is_told_which_keys_need_a_tag_and_then_they_span_nothing(self):
        kvctl("user", "add", "ann", "--role", "reader", "--prefix", "ann/")
        as_ann = "--identity", kvctl("keygen", "user", "ann")
        self.assertIn("do not suffice for a plan yet", kvctl("rebalance", "plan", "--timeout=2s", check=False, stderr=subprocess.STDOUT))
        with self.writing(*("shop\x1b[m:{0}:" + name for name in ("cart", "orders", "profile"))):
            tags = self.await_advice(lambda tags: tags["patterns"])
            print(text := self.plan())
            refused = kvctl("rebalance", "plan", *as_ann, check=False, stderr=subprocess.STDOUT)
        self.assertIn("requires the admin role", refused)
        self.assertNotIn("shop", refused)
        [pattern] = tags["patterns"]
        self.assertEqual(pattern["pattern"], r"shop\x1b[m:*:...")
        self.assertEqual(pattern["tagged"], pattern["example"].replace(pattern["stem"], "{" + pattern["stem"] + "}"))
        self.assertAlmostEqual(tags["visits"], 2.64, delta=0.15)
        self.assertAlmostEqual(tags["visits_after"], 1, delta=0.05)
        self.assertRegex(text, r"give the keys shop\\x1b\[m:\*:\.\.\. a hash tag, as in \{shop\\x1b\[m:\d+\}:\w+ for")
        self.assertNotIn("\x1b", text)

        with self.writing("queue:{1}:job{0}", "queue:{1}:state{0}"):
            # For five seconds, the samples still have tenants too, and the stem 'queue' joins the keys of both loads.
            tags = self.await_advice(lambda tags: tags["too_heavy"] and tags["too_heavy"]["stem"] != "queue" and tags["visits"] < 2)
        self.assertRegex(tags["too_heavy"]["stem"], "^queue:[012]$")
        self.assertEqual(tags["patterns"], [])

        connection = client(self.gate.redis)
        self.check_visits("tagged", lambda id: connection.mset({f"{{shop:{id}}}:{name}": "1" for name in ("cart", "orders", "profile")}), 1.05)


class Python(Planned):
    language = "python"

    def test_transactions_gather_their_keys_and_a_put_stays_one_visit(self):
        driver = self.enterContext(Stage(drivers_of_checkout(self.work)[self.language], self.gate, "")).client()

        def add(tenant):
            self.ok(driver.add(keys=keys_of(tenant), amounts=[1, 1, 1]))

        self.gather(add)
        self.check_visits("three keys", add, 1.1)
        self.check_visits("a put", lambda tenant: self.ok(driver.put(key=keys_of(tenant)[1], value="1")), 1.05)


class JavaScript(Python):
    language = "javascript"


class Go(Python):
    language = "go"


class Lua(Planned):
    def test_a_tag_and_the_partner_from_which_it_borrows_come_together(self):
        def pay(tenant):
            kv.call_json(f"{{shop{tenant}}}", "pay.pay", f"{{bank{tenant}}}till", borrow=[f"{{bank{tenant}}}till"])

        def spanning():
            home = homes([f"{{{kind}{tenant}}}" for kind in ("shop", "bank") for tenant in range(TENANTS)])
            return sum(home[f"{{shop{tenant}}}"] != home[f"{{bank{tenant}}}"] for tenant in range(TENANTS))

        source = pathlib.Path(self.work, "pay.lua")
        source.write_text('function pay(till) kv.put("paid", (kv.get("paid") or 0) + 1) kv.put(till, (kv.get(till) or 0) + 1) end')
        kvctl("procedures", "load", source)
        kv = self.enterContext(kvclient.Client(self.gate.http))
        self.assertGreater(spanning(), 75)
        with self.load(pay):
            self.await_true(lambda: spanning() <= 15)
            print(f"Lua: {1 + spanning() / TENANTS:.2f} partitions after {time.monotonic() - self.began:.0f} s")
        for tenant in range(TENANTS):
            self.assertEqual(kvctl("get", f"{{shop{tenant}}}paid"), kvctl("get", f"{{bank{tenant}}}till"))


class HotTags(Planned):
    def test_eight_hot_tags_of_one_partition_part(self):
        tags = [tag for tag, home in homes([f"{{hot{i}}}" for i in range(200)]).items() if home == 1][:8]
        connection = client(self.gate.redis)
        with self.load(lambda i: connection.incr(tags[i] + "count"), tenants=8, pause_s=0.001):
            self.await_true(lambda: len(set(homes(tags).values())) == 8)
            print(f"the tags have parted after {time.monotonic() - self.began:.0f} s")
            told = self.await_true(lambda: (told := planner())["peak"] <= 1.2 and told)
        print(kvctl("rebalance", "status"))
        self.assertEqual([told["last_plan"][field] for field in ("reason", "buckets", "keys", "peak")], ["load", 7, 7, 8])


class Placed(Planned):
    def test_what_a_user_has_placed_stays_and_so_does_what_is_locked(self):
        home = homes(ALL_KEYS)
        kv = self.enterContext(kvclient.Client(self.gate.http))
        driver = self.libkv()
        created, by_http, by_prefix, late, locked, released, beside_lock = (
            [key for tenant in range(first, first + 5) for key in keys_of(tenant)] for first in range(10, 45, 5))
        for key in created + released:
            kvctl("create", key, "1", "--on", home[key])
        for key in by_http:
            kv.create(key, "1", partition=home[key])
        kvctl("mput", *(word for key in by_prefix + late + locked for word in (key, "1")))
        for tenant in range(20, 25):  # One of these keys is at its home, and the others leave theirs.
            kvctl("move", "--prefix", f"tenant:{tenant}:", "--to", home[keys_of(tenant)[0]])
        kvctl("move", "--home", *released[:6])
        kvctl("move", "--home", "--prefix", "tenant:37:")
        kvctl("delete", *released[9:])
        for key in beside_lock:
            kvctl("put", key, "1")
            kvctl("create", key + ":locked", "1", "--on", home[key])
        kvctl("checkpoint")
        kvctl("cluster", "restart", 1)
        placed = homes(ALL_KEYS)
        unlock = self.hold(*locked, *(key + ":locked" for key in beside_lock), "--shared")
        for key in beside_lock:
            self.assertIn("for 1 of the keys", kvctl("move", "--prefix", key, "--to", home[key], stderr=subprocess.STDOUT))
        with self.load(lambda tenant: self.ok(driver.mget(keys=keys_of(tenant)))):
            self.await_true(lambda: planner()["planned"] > 0)
            for key in late:  # The partitions have told their sizes, so only they know of these keys.
                kv.move(key, home[key])
            self.assertIsNone(planner()["last_plan"], "the machine is too slow for this test")
            self.await_true(lambda: (planner()["last_plan"] or {}).get("withdrawn"))
            kvctl("status")
        unlock()
        now = homes(ALL_KEYS)
        self.assertEqual([key for key in created + by_http + by_prefix + late + locked + beside_lock if now[key] != placed[key]], [])
        self.assertLessEqual(sum(len({now[key] for key in keys_of(tenant)}) for tenant in range(35, 40)), 6)
        kvctl("move", "--home", "--prefix", "tenant:2")
        self.assertEqual(homes(by_prefix), {key: home[key] for key in by_prefix}, "the homes of placed keys have stayed too")


class Hindered(Planned):
    cluster = ("--nodes", 3, "--partitions", 4, "--secure")
    has_passwords = True

    def test_nothing_begins_while_a_node_is_down_or_its_disk_is_low_and_then_the_plan_is_told(self):
        connection = client(self.gate.redis)
        hashed = mean_partitions()
        free_mib = os.statvfs(self.work).f_bavail * os.statvfs(self.work).f_frsize >> 20
        kvctl("cluster", "kill", 3)
        with self.load(lambda tenant: connection.mset(dict.fromkeys(keys_of(tenant), "1"))):
            self.await_verdict("unhealthy")
            self.await_true(lambda: time.monotonic() > self.began + 32)
            self.assertEqual([planner()["verdict"], mean_partitions()], ["unhealthy", hashed])
            folder = pathlib.Path(os.environ["KV_CLUSTER"])
            node = subprocess.Popen([program("kvd"), "--config", folder / "cluster.yaml", "--node", "3", "--dir", folder / "node-3/data",
                                     "--monitor", "off", "--reserve-mib", str(free_mib // 2)])
            self.addCleanup(node.kill)
            self.await_verdict("low_space")
            self.assertEqual(mean_partitions(), hashed)
            node.terminate()
            node.wait()
            kvctl("cluster", "restart", 3)
            self.await_true(lambda: mean_partitions() <= 1.1)
            status = self.await_true(lambda: "visits 1.0" in (text := kvctl("rebalance", "status")) and text)
        print(status)
        text = next(row["what"] for row in json.loads(kvctl("audit", "-o", "json"))["audit"] if row["user"] == "(planner)")
        self.assertRegex(text, r"^plan 1 moves \d+ buckets with \d+ keys \(bucket \d+ from partition \d to \d.* used together: .* from 2\.\d\d to 1\.\d\d$")
        last = status.splitlines()[1].split(": ", 1)[1]
        self.assertRegex(last, r"^plan \d moves")
        monitor = json.loads(kvctl("status", "-o", "json"))["nodes"][0]["monitor"]
        with urllib.request.urlopen(monitor + "/status.json") as answer:
            self.assertEqual(json.load(answer)["last_plan"], last)
