"""What the calls of each package cost the cluster, and that they involve only the partitions of their keys."""
import json

from harness import Stage, drivers_of_checkout
from rig import Case, kvctl, ordered_commands, served_reads

CALLS = 100


def log_entries():
    groups = json.loads(kvctl("status", "-o", "json", "--timeout=30s", check=False))["groups"]
    return sum(group["members"][0]["commit"] for group in groups)


class Packages(Case):
    listeners = ("http",)

    def setUp(self):
        self.stages = {language: self.enterContext(Stage(command, self.gate, "")) for language, command in drivers_of_checkout(self.work).items()}
        self.clients = {language: stage.client() for language, stage in self.stages.items()}


class Costs(Packages):
    cluster = ("--nodes", 1, "--partitions", 4)

    def check(self, what, counter, call, most):
        before = counter()
        for i in range(CALLS):
            self.assertNotIsInstance(call(i), dict)
        cost = (counter() - before) / CALLS
        print(f"{what}: {cost}")
        with self.subTest(what):
            self.assertLessEqual(cost, most)

    def test_a_write_is_one_command_and_a_transfer_four_reads(self):
        for language, client in self.clients.items():
            self.check(f"{language}, commands for a put", ordered_commands, lambda i: client.put(key=f"a{i}", value="10"), 1.1)
            self.check(f"{language}, commands for an incr", ordered_commands, lambda i: client.incr(key=f"b{i}", by="1"), 1.1)
            self.check(f"{language}, reads for a transfer", served_reads, lambda i: client.add(keys=[f"a{i}", f"b{i}"], amounts=[-1, 1]), 4)


class InTag(Packages):
    cluster = ("--nodes", 1, "--partitions", 4, "--tags")
    check = Costs.check

    def test_scans_and_later_reads_take_no_log_entry_and_their_commit_few(self):
        kvctl("mput", "{a}q/1", "1", "{a}last", "2")
        kvctl("put", "{a}q/2", "2", "--ttl=1h")
        scan = {"op": "items", "prefix": "{a}q/", "limit": 1}
        reads = [scan, {"op": "get", "key": "{a}last"}, {**scan, "reverse": True}]
        lines = [*reads, {"op": "incr", "key": "{a}total", "by": "1"}]
        for language, client in self.clients.items():
            self.check(f"{language}, entries for reads", log_entries, lambda _: client.script(lines=reads), 0.5)
            self.check(f"{language}, entries with a commit", log_entries, lambda _: client.script(lines=lines), 2.5)


class Independence(Packages):
    cluster = ("--nodes", 3, "--partitions", 2, "--replicas", 1)

    def test_no_call_waits_for_a_partition_that_it_does_not_name(self):
        oracle, healthy, failed = (group["members"][0]["node"] for group in json.loads(kvctl("status", "-o", "json"))["groups"])
        self.assertNotIn(failed, (oracle, healthy))
        places = map(str.split, kvctl("where", *(f"key{i}" for i in range(CALLS))).splitlines())
        keys = [key for key, partition in places if partition == "1"][:34]
        self.assertEqual(len(keys), 34)
        self.clients["python"].get(key=keys[0])  # The gateway connects while all nodes run.
        hasty = self.another_gate("--timeout", "2s", listeners=self.listeners)  # A gateway names a lock only at its timeout.
        waiters = {language: stage.client(hasty) for language, stage in self.stages.items()}
        waiters["python"].get(key=keys[0])
        kvctl("cluster", "kill", failed)
        for language, client in self.clients.items():
            with self.subTest(language):
                for key in keys:
                    self.assertIsInstance(client.put(key=key, value="1", timeout=20), str)
                self.assertEqual([client.add(keys=keys[:2], amounts=[-1, 1], timeout=20), client.delete(key=keys[1], timeout=20)], [None, True])
                lock = client.lock(keys=keys[:1], ttl=600)
                for _ in range(8):
                    self.assertIsNone(client.add(keys=keys[:1], amounts=[1], lock=lock, timeout=20))
                waiters[language].spawn(lines=[{"op": "add", "keys": keys[:1], "amounts": [1], "timeout": 30}])
                waiters[language].await_log("has been locked for")
                client.release(lock=lock)
                self.assertEqual([waiters[language].next("spawned"), client.get(key=keys[0])["value"]], [None, "9"])
                self.assertEqual(client.add(keys=keys[:1], amounts=[1], lock=lock, timeout=20)["code"], "LOCK_LOST")
