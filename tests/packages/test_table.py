"""Runs the table of promises, which promises/__init__.py explains."""
import concurrent.futures
import json
import os
import re
import threading
import unittest

import promises
from harness import ROOT, drivers_of_checkout
from promises.fronts import Stage
from rig import Case, Gate, kvctl, program

MODULES = promises.modules()


def libkv_driver():
    nodes = json.loads(kvctl("status", "-o", "json", check=False))["nodes"]
    return [program("libkv_driver"), ",".join(node["endpoint"] for node in nodes)]


class Complete(unittest.TestCase):
    def test_each_cell_either_runs_or_says_why_not(self):
        self.assertEqual([(promise.text, column) for promise in promises.TABLE for column in promises.COLUMNS
                          if promise.runs(column) == (column in promise.exemptions)], [])

    def test_each_guarantee_of_the_guide_is_a_row(self):
        guarantees = re.findall(r"^\* \*\*(.+?)\*\*", (ROOT / "docs/reference/in-brief.md").read_text(), re.M)
        self.assertGreater(len(guarantees), 5)
        self.assertEqual([each for each in guarantees if not any(promise.text.startswith(each) for promise in promises.TABLE)], [])


class Rows(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.drivers = drivers_of_checkout(cls.work)
        cls.drivers["libkv"] = libkv_driver()
        getattr(cls.module, "set_up", lambda case: None)(cls)

    @classmethod
    def connect(cls):
        """The cluster has been replaced, so new fronts need another gateway and other endpoints."""
        cls.drivers["libkv"], cls.gate = libkv_driver(), Gate("--timeout", "30s", listeners=cls.listeners)
        cls.addClassCleanup(cls.gate.close)

    def play(self, number, scenario, columns):
        def play_in(column):
            try:
                with Stage(self, column, f"{column}/{number}/", barrier) as stage:
                    scenario(stage)
            except BaseException:
                barrier.abort()
                raise

        columns = [column for column in columns if column in os.environ.get("KV_COLUMNS", column).split()]
        barrier = threading.Barrier(len(columns) or 1)
        with concurrent.futures.ThreadPoolExecutor(barrier.parties) as threads:
            outcomes = {column: threads.submit(play_in, column) for column in columns}
        failures = {column: outcome.exception() for column, outcome in outcomes.items() if outcome.exception()}
        causes = {column: error for column, error in failures.items() if not isinstance(error, threading.BrokenBarrierError)}
        for column, error in (causes or failures).items():
            with self.subTest(column):
                raise error


def rows_of(module):
    scenarios = [each for promise in promises.TABLE if promise.module == module.__name__ for each in promise.scenarios.items()]
    tests = {"test_" + scenario.__name__: lambda self, arguments=(number, scenario, columns): self.play(*arguments)
             for number, (scenario, columns) in enumerate(scenarios)}
    return {"module": module, "cluster": getattr(module, "CLUSTER", Case.cluster), "listeners": getattr(module, "LISTENERS", Case.listeners), **tests}


globals().update({name: type(name, (Rows,), rows_of(module)) for name, module in MODULES.items()})
