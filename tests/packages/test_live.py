"""The live application finds no broken rule under faults."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import subprocess
import tempfile
import unittest.mock

from harness import ROOT, drivers_of_checkout, kvclient
from live import faults, proxy, table
from live.application import Application
from live.calls import Card, Failed
from live.runs import Runs
from rig import Case, kvctl, program


class Table(unittest.TestCase):
    languages = table.names_in_python, table.names_in_go

    def test_every_public_call_and_option_has_a_row_or_an_exemption(self):
        for names in (list(names_in()) for names_in in self.languages):
            self.assertGreater(len(names), 60)
            self.assertEqual([name for name in names if not table.has_row(name)], [])
        self.assertFalse(any(map(table.has_row, ["rename", "put colour", "tx.put lease", "client colour", "hold.extend"])))


class JavaScriptTable(Table):
    """This needs Node.js, which `make test` does not install."""
    languages = (table.names_in_javascript,)


class Live(Case):
    cluster, listeners, maxDiff = (), ("http",), None

    def violations(self, source, beside=contextlib.nullcontext):
        proxy_faults = list(proxy.ODDS)
        with Application(drivers_of_checkout(self.work, source), self.gate, workers=8, rest_s=0.3, decks=int(os.environ.get("KV_DECKS", 1))) as app:
            with beside(app):
                faults.disturb(app, proxy_faults)
            app.stop()
            faults.replay(app)
            faults.desert(app)
            faults.hurry(app)
            faults.stall(app)
        self.assertCountEqual(app.proxies[0].counts + app.proxies[1].counts, proxy_faults)
        self.assertLessEqual(set(table.CALLS), {call for _, call in app.successes})
        return {rule: cases[:10] for rule, cases in app.violations.items()}


class Default(Live):
    def test_no_rule_is_broken(self):
        self.assertEqual(self.violations(os.environ.get("KV_PACKAGES", ROOT), Runs), {})


class Apart(Default):
    cluster = ("--replicas", 1)


class InTag(Live):
    cluster = ("--tags",)

    def test_no_rule_is_broken_if_all_ranges_lie_in_one_tag(self):
        app = Application(drivers_of_checkout(self.work), self.gate, prefix="{live}/", workers=8, rest_s=0.3, decks=1)
        app.has_tags = True
        with app:
            faults.disturb(app, list(proxy.ODDS))
        self.assertEqual(dict(app.violations), {})
        self.assertIn("transact", {call for _, call in app.successes})


class BesideSlowCalls(Live):
    """The calls take 20 ms, and twice as long on node 1 until it is killed."""

    @classmethod
    def setUpClass(cls):
        procedures = pathlib.Path(os.environ["KV_BIN"], "procedures")
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, KVD_PROCEDURES=str(procedures)))
        super().setUpClass()
        kvctl("procedures", "use", "unruly", "--timeout=60s")
        with unittest.mock.patch.dict(os.environ, KV_UNRULY_SLOW=str(procedures)):
            kvctl("cluster", "restart", 1, "--timeout=60s")

    def test_no_rule_is_broken_and_each_call_counts_once(self):
        def keep_calling():
            numbers = []
            while not app.stopping.is_set():
                numbers.append(int(app.store.call("{live}", "idle", "20")))
            return numbers

        app = Application(drivers_of_checkout(self.work), self.gate, prefix="{live}/", workers=8, rest_s=0.3, decks=1)
        app.has_tags = True
        with concurrent.futures.ThreadPoolExecutor() as threads, app:
            callers = [threads.submit(keep_calling) for _ in range(3)]
            faults.disturb(app, list(proxy.ODDS))
        numbers = sorted(number for caller in callers for number in caller.result())
        self.assertEqual(dict(app.violations), {})
        self.assertEqual(numbers, list(range(1, len(numbers) + 1)))


class BesideBorrowingCalls(Live):
    """Each language's calls move the application's money, which they borrow from another partition."""

    @classmethod
    def setUpClass(cls):
        procedures = pathlib.Path(os.environ["KV_BIN"], "procedures")
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, KVD_PROCEDURES=str(procedures)))
        super().setUpClass()
        cls.install()
        for partition, tag in enumerate(["{live}", "{teller}"], 1):
            kvctl("move", "--tag", tag, "--to", partition, "--timeout=60s")

    @staticmethod
    def install():
        kvctl("procedures", "use", "lending", "--timeout=60s")

    def shift(self, card, keys):
        return card.ask("borrow", keys=keys, procedure="shift", value=" ".join(keys[:2]))

    def keep_replacing(self, app):
        """C procedures stay as they are."""

    def test_no_rule_is_broken_and_each_call_counts_once(self):
        def keep_calling(language):
            random, numbers, doubts = app.random("borrow", language), [], 0
            while not app.stopping.wait(app.rest_s):
                card = Card(app, language, random, f"{language}-borrow", set())
                try:
                    numbers.append(int(self.shift(card, random.sample(card.accounts, 3))))
                except Failed as failure:
                    doubts += not failure.args[0]["not_executed"]
            self.assertTrue(numbers, language)
            return numbers, doubts

        app = Application(drivers_of_checkout(self.work), self.gate, prefix="{live}/", workers=8, rest_s=0.3, decks=1)
        app.has_tags = True
        with concurrent.futures.ThreadPoolExecutor() as threads, app:
            callers = [threads.submit(keep_calling, language) for language in app.clients]
            replacer = threads.submit(self.keep_replacing, app)
            faults.disturb(app, list(proxy.ODDS))
            app.stopping.set()
            results = [caller.result() for caller in callers]
            replacer.result()
        numbers, doubts = [number for each, _ in results for number in each], sum(each for _, each in results)
        self.assertEqual(dict(app.violations), {})
        self.assertEqual(len(set(numbers)), len(numbers))
        self.assertIn(int(app.store.get("{teller}shifts").value) - len(numbers), range(doubts + 1))


class BesideLuaCalls(BesideBorrowingCalls):
    """The same with a Lua program, which is replaced all the time. Meanwhile the takers of a queue are killed, which loses no job
    unless their leader fails at that time."""

    @staticmethod
    def install(version=0, **options):
        source = (ROOT / "tests/packages/live/teller.lua").read_text() + f"-- {version}\n"
        with tempfile.NamedTemporaryFile("w", suffix=".lua") as file:
            print(source, file=file, flush=True)
            return kvctl("procedures", "load", file.name, "--name=teller", "--timeout=60s", **options)

    def shift(self, card, keys):
        """Half of the calls list only keys of their own tag, which is to list none. The program then finds the keys."""
        return card.ask("borrow", keys=keys if keys[0] < keys[1] else ["{teller}shifts"] * 3, procedure="teller.shift", value=json.dumps(keys[:2]))

    def keep_replacing(self, app):
        loads, lost, take = 0, 0, ("call", "{teller}", "jobs.take", "--timeout=60s")
        kvctl("procedures", "load", ROOT / "docs/examples/jobs.lua", "--timeout=60s")
        kvctl("user", "add", "giver", "--role=reader", "--prefix={teller}", "--call=jobs.give", "--timeout=60s")
        giver = self.enterContext(kvclient.Client(self.another_gate("--anonymous=giver").http, timeout=60))
        while not app.stopping.is_set():
            with subprocess.Popen([program("kvctl"), *take, "--wait=60s"]) as taker:
                app.stopping.wait(app.rest_s)
                taker.kill()
            giver.call_json("{teller}", "jobs.give", loads)
            self.assertRaises(kvclient.Denied, giver.call, "{teller}", "jobs.take")
            lost += kvctl(*take, check=False) != str(loads)
            shifts = int(kvctl("get", "{teller}shifts", "--timeout=60s", check=False) or 0)
            self.assertGreaterEqual(int(kvctl("call", "{teller}", "teller.shifts", "--read-only", "--timeout=60s")), shifts)
            loads += bool(self.install(loads + 1, check=False))  # A load may meet a fault.
        self.assertGreater(loads, 2 * app.node_faults)
        self.assertLessEqual(lost, app.node_faults)


class OnRelease(Live):
    @classmethod
    def setUpClass(cls):
        if not os.path.exists(os.environ["KV_RELEASED"] + "/built"):
            raise unittest.SkipTest("the release is not built; that needs a clone with history")
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, KV_BIN=os.environ["KV_RELEASED"] + "/bin"))
        super().setUpClass()


class SoundPackages(Live):
    def test_no_rule_is_broken(self):
        self.assertEqual(self.violations(os.environ["KV_RELEASED"] + "/released"), {})


class SoundCluster(OnRelease):
    def test_no_rule_is_broken(self):
        self.assertEqual(self.violations(ROOT), {})
