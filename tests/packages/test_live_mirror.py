"""A standby of the live application always balances, although nodes and mirrors are killed, and takes the application over."""
import contextlib
import json
import os
import subprocess
import time
import unittest.mock

from harness import drivers_of_checkout
from live import faults
from live.application import Application
from live.counters import Counters
from rig import PATIENCE_S, Case, kvctl, program, until

ROUNDS = 3


class TwoSites(Case):
    cluster, listeners, maxDiff = (), ("http",), None

    def setUp(self) -> None:
        self.standby, self.snapshots = self.work + "/standby", 0
        self.addCleanup(kvctl, "cluster", "destroy", "--dir", self.standby)
        kvctl("cluster", "start", "--dir", self.standby, "--partitions", 3, "--timeout", f"{PATIENCE_S}s")

    def there(self, *words: object, check: bool = True) -> str:
        return str(kvctl("--cluster", self.standby, *words, check=check))


class Standby(TwoSites):
    def start_mirror(self) -> None:
        self.mirror = subprocess.Popen([program("kvctl"), "--cluster", self.standby, "mirror", self.work + "/cluster"], stdin=subprocess.DEVNULL)
        self.addCleanup(self.mirror.wait)
        self.addCleanup(self.mirror.kill)

    def complete_us(self) -> int:
        rows = json.loads(self.there("mirror", "-o", "json", "-q", check=False) or '{"result": []}')["result"]
        return int(rows[0]["time_us"] or 0) if rows else 0

    def check_until_current(self, app: Application) -> None:
        """Add up snapshots of the standby until it has all earlier writes."""
        def is_current() -> bool:
            self.assertIsNone(self.mirror.poll())
            rows = self.there("scan", "--snapshot", "--prefix", app.bank, "--timeout", f"{PATIENCE_S}s")
            self.assertTrue(app.has_all_money(dict(line.split("\t") for line in rows.splitlines())), rows)
            self.snapshots += 1
            return self.complete_us() > now_us

        now_us = time.time() * 1e6
        until(is_current)

    def disturb(self, app: Application) -> None:
        random = app.random("mirror")
        for number in range(ROUNDS):
            for cluster in self.work + "/cluster", self.standby:
                node = random.randint(1, 3)
                kvctl("--dir", cluster, "cluster", "kill", node)
                self.check_until_current(app)
                kvctl("--dir", cluster, "cluster", "restart", node, "--timeout", f"{PATIENCE_S}s")
            self.mirror.kill()
            if number == 0:
                kvctl("partition", "add", "--yes", "--timeout", f"{PATIENCE_S}s")
            kvctl("move", "--prefix", app.bank, "--to", random.randint(1, 3), "--timeout", f"{PATIENCE_S}s")
            app.await_progress()
            self.start_mirror()
            self.check_until_current(app)

    def test_it_balances_and_takes_the_application_over(self) -> None:
        drivers = drivers_of_checkout(self.work)
        with Application(drivers, self.gate, workers=2, rest_s=0.2, kept="") as app:
            app.await_progress()
            self.start_mirror()
            until(self.complete_us)
            self.disturb(app)
        self.assertEqual(dict(app.violations), {})

        self.mirror.kill()
        kvctl("freeze", "", "--yes", "--timeout", f"{PATIENCE_S}s")
        self.there("mirror", self.work + "/cluster", "--once")
        self.there("promote")
        self.assertEqual(self.there("scan", "--prefix", app.bank), kvctl("scan", "--prefix", app.bank))

        # Every acknowledged write arrives once more, now at the standby.
        self.there("keep-history", "", "--for", "1d")
        gate = self.another_gate("--cluster", self.standby, listeners=("http",))
        for proxy in app.proxies:
            proxy.gate = gate
        repeats = sum(b"once=" in request for proxy in app.proxies for request in proxy.acknowledged)
        self.assertGreater(repeats, 20)
        faults.replay(app)
        self.assertEqual([line for line in self.there("history", "--prefix", app.prefix).splitlines() if "\texpired\t" not in line], [])
        print("snapshots:", self.snapshots, "repeated writes:", repeats)

        self.enterContext(unittest.mock.patch.dict(os.environ, KV_CLUSTER=self.standby))
        with Application(drivers, gate, prefix="later/", workers=2, rest_s=0.2, kept="") as later:
            for _ in range(5):
                later.await_progress()
        self.assertEqual(dict(later.violations), {})


class Switch(TwoSites):
    def test_a_planned_switch_beside_both_sites_applications_breaks_no_rule(self) -> None:
        """Locks and leases stay behind, so each site has its own application. The counters move with their open requests."""
        drivers, patience = drivers_of_checkout(self.work), f"--timeout={PATIENCE_S}s"
        gate = self.another_gate("--cluster", self.standby, "--timeout", "30s", listeners=("http",))
        old = Application(drivers, self.gate, workers=2, rest_s=0.2, kept="")
        new = Application(drivers, gate, prefix="later/", workers=2, rest_s=0.2, kept="", gateway_options=("--cluster", self.standby))
        self.there("keep-history", "", "--for", "1d", patience)
        with old, Counters(old, self.gate, count=24) as counters, contextlib.ExitStack() as stack:
            new.open_accounts(old.store)
            self.there("mirror", self.work + "/cluster", "--once")
            with new.restricted():
                stack.enter_context(new)
                for _ in range(old.random("switch").randint(2, 8)):
                    old.await_progress()
                with old.restricted():
                    kvctl("freeze", "", "--yes", patience)
                    counters.await_refusals()
                    counters.gate = gate
                    self.there("mirror", self.work + "/cluster", "--once")
                    self.assertEqual(self.there("scan", "--prefix", old.bank, patience), kvctl("scan", "--prefix", old.bank, patience))
                    counters.await_refusals()
                    until(lambda: old.refusals and new.refusals)
                    self.there("promote", patience)
                    kvctl("freeze", "", "--off", patience)  # The old application's last checks write.
            for _ in range(5):
                counters.await_progress()
                new.await_progress()
        self.assertEqual((dict(old.violations), dict(new.violations)), ({}, {}))
