"""Each scenario holds in Python, asyncio, JavaScript and Go. The four run at the same time, with keys and gateways of their own."""
import concurrent.futures
import os
import unittest.mock

import increments
import scenarios
import turns
from harness import Stage, drivers_of_checkout
from rig import Case


class Languages(Case):
    listeners = ("http",)
    tag = ""

    def __init_subclass__(cls, table):
        for number, scenario in enumerate(table):
            setattr(cls, "test_" + scenario.__name__, lambda self, number=number, scenario=scenario: self.play(number, scenario))

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.drivers = drivers_of_checkout(cls.work)

    def play(self, number, scenario):
        def play_in(language):
            with Stage(self.drivers[language], self.gate, f"{self.tag}{language}/{number}/") as stage:
                scenario(stage)

        with concurrent.futures.ThreadPoolExecutor(len(self.drivers)) as threads:
            for language, outcome in [(language, threads.submit(play_in, language)) for language in self.drivers]:
                with self.subTest(language):
                    outcome.result()


class Quick(Languages, table=scenarios.QUICK + increments.QUICK + turns.QUICK):
    pass


class Slow(Languages, table=scenarios.SLOW):
    pass


class InTag(Languages, table=[*increments.ALL,
                              scenarios.a_transaction_checks_each_kind_of_read_against_each_kind_before_it,
                              scenarios.a_transaction_guards_its_ranges_and_sets_or_keeps_ttls]):
    cluster, tag = (*Case.cluster, "--tags"), "{tag}"


class Calm(Languages, table=scenarios.CALM):
    pass


class Released(Languages, table=scenarios.RELEASED + increments.QUICK):
    @classmethod
    def setUpClass(cls):
        if not os.path.exists(os.environ["KV_RELEASED"] + "/built"):
            raise unittest.SkipTest("the release is not built; that needs a clone with history")
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, KV_BIN=os.environ["KV_RELEASED"] + "/bin"))
        super().setUpClass()


class Secure(Languages, table=scenarios.SECURE):
    cluster = (*Case.cluster, "--secure")
