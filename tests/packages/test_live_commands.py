"""Each command of kvctl that changes data, placement or settings finishes beside the live application, and breaks none of its rules."""
import contextlib
import os
import signal
import subprocess
import time
import unittest.mock

from harness import drivers_of_checkout
from live import actions, commands, table
from live.application import Application
from live.counters import Counters
from rig import PATIENCE_S, Case, kvctl


def end_group(process):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)


class Beside(Case):
    cluster, listeners, maxDiff = (), ("http",), None

    def run_row(self, row, **variables):
        began = time.monotonic()
        environment = {**os.environ, "PATH": os.environ["KV_BIN"] + ":" + os.environ["PATH"], **variables}
        shell = subprocess.Popen(["bash", "-c", commands.PRELUDE + row], cwd=self.work, env=environment, stdin=subprocess.DEVNULL, process_group=0)
        if "join " in row:
            self.addCleanup(end_group, shell)
        try:
            self.assertEqual(shell.wait(4 * PATIENCE_S), 0, row)
        except subprocess.TimeoutExpired:
            end_group(shell)
            raise
        print(f"{time.monotonic() - began:.1f} s: {row}", flush=True)

    def test_each_row_finishes_and_no_rule_is_broken(self):
        group = type(self).__name__
        with Application(drivers_of_checkout(self.work), self.gate, workers=2, rest_s=0.2) as app:
            for row in commands.GROUPS[group]:
                app.await_progress()
                with self.subTest(row):
                    self.run_row(row, BEGAN=f"@{app.began + 1e-6:.6f}")
            app.await_progress()
        self.assertEqual({rule: cases[:10] for rule, cases in app.violations.items()}, {})


class Table(unittest.TestCase):
    def test_every_command_has_a_row_or_an_exemption(self):
        self.assertGreater(len(commands.names()), 100)
        self.assertEqual([name for name in commands.names() if not commands.has_row(name)], [])
        self.assertFalse(any(map(commands.has_row, ["rename", "node drain", "service grow"])))


class Few(Beside):
    pass


class Data(Beside):
    pass


class Settings(Beside):
    has_passwords = True

    @classmethod
    def setUpClass(cls):
        os.environ["KV_LEVEL_MAX"] = "49"  # A row raises it.
        cls.enterClassContext(unittest.mock.patch.object(table, "HAS_STEP_LIFETIMES", False))
        super().setUpClass()
        del os.environ["KV_LEVEL_MAX"]


class Partitions(Beside):
    begins_without_tags = True  # A row enables them.


class Nodes(Beside):
    pass


class Random(Case):
    cluster, listeners, maxDiff = ("--secure",), ("http",), None
    begins_without_tags = True  # The operator enables them halfway.

    def test_no_rule_is_broken_whatever_the_operator_draws(self):
        kvctl("user", "add", actions.USER, "--role", "writer", f"--timeout={PATIENCE_S}s")
        kvctl("user", "add", "door", "--role", "gateway", "--anonymous", actions.USER, f"--timeout={PATIENCE_S}s")
        gate = self.another_gate("--anonymous", "admin", "--timeout", "30s", listeners=("http",))
        app = Application(drivers_of_checkout(self.work), gate, prefix=actions.TAG + "/", workers=2, rest_s=0.2, kept="",
                          gateway_options=("--anonymous", actions.USER, "--identity", kvctl("keygen", "user", "door")))
        with app, Counters(app, app.proxies[0].gate) as counters:
            actions.Operator(app, self.work).play_deck()
            counters.await_progress()
        self.assertEqual({rule: cases[:10] for rule, cases in app.violations.items()}, {})
        self.assertGreater(app.refusals, 0)
