"""The packages read a listing's rows as plain bytes, and still read the JSON of an older gateway."""
import random

from harness import Stage, drivers_of_checkout, exchange
from rig import Case, client, until

ROWS, VALUE_BYTES = 1200, 200


class Pages(Case):
    listeners = ("redis", "http")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.rows = {f"k/{i:04}": b"\xff" + random.Random(i).randbytes(VALUE_BYTES - 1) for i in range(ROWS)}
        with client(cls.gate.redis) as redis:
            redis.mset(cls.rows)
        cls.stages = {language: cls.enterClassContext(Stage(command, cls.gate, "")) for language, command in drivers_of_checkout(cls.work).items()}

    def check_listing(self, driver):
        entries = driver.items(prefix="k/")
        self.assertTrue([(entry["key"], entry["value"].encode("latin-1")) for entry in entries] == list(self.rows.items()))
        self.assertEqual(entries[-1], driver.get(key=entries[-1]["key"]))

    def test_a_row_costs_its_bytes_and_few_more(self):
        def count(forward):
            answer = forward()
            sizes.append(len(answer[1]))
            return answer

        for language, stage in self.stages.items():
            with self.subTest(language):
                relay, sizes = stage.relay(), []
                relay.on("GET /v1/keys?", count)
                self.check_listing(stage.client(relay))
                self.assertLess(sizes[0] / 1000, VALUE_BYTES + 50, "the first page has 1000 rows")

    def test_a_gateway_that_ignores_accept_gives_the_same_rows(self):
        def without_accept(_):
            return exchange(relay.target, "GET", relay.seen[-1].line.split()[1])

        for language, stage in self.stages.items():
            with self.subTest(language):
                relay = stage.relay()
                relay.on("GET /v1/keys?", *3 * [without_accept])
                self.check_listing(stage.client(relay))
                self.assertEqual(relay.script, [])

    def test_a_page_that_a_proxy_ends_between_two_rows_is_no_listing(self):
        def without_rows(forward):
            status, body, headers = forward()
            return status, body[:body.index(b"\n") + 1], headers

        for language, stage in self.stages.items():
            with self.subTest(language):
                relay = stage.relay()
                relay.on("GET /v1/keys?", without_rows)
                driver = stage.client(relay)
                driver.begin("items", prefix="k/000")
                until(lambda: not driver.said["result"].empty() or driver.process.poll() is not None)
                if driver.process.poll() is None:
                    self.assertIsInstance(driver.next(), dict)
                else:
                    driver.await_log("has not arrived whole")
