"""The example docs/examples/orders.py."""
import os
import subprocess
import sys

from harness import ROOT, Stage, kill
from rig import Case, kvctl, until


class Orders(Case):
    listeners = ("http",)

    def test_each_order_is_paid_shipped_and_reported_once_while_a_gateway_and_the_leader_die(self):
        stage = self.enterContext(Stage(None, self.gate, "shop/"))
        first = stage.gateway()

        def start(*words):
            process = subprocess.Popen([sys.executable, "-B", ROOT / "docs/examples/orders.py", f"{first.http},{self.gate.http}", *words],
                                       stdout=subprocess.PIPE, text=True, env={**os.environ, "PYTHONPATH": ROOT / "client/python"})
            stage.own(process)
            return process

        def place(order):
            return start("place", order, "eve", "30").communicate()[0].strip()

        kvctl("mput", "shop/balance/eve", 100, "shop/order/0", "old")
        feed, workers = start("feed"), {name: start("work", name) for name in ("ann", "bob")}
        self.assertEqual(feed.stdout.readline().split("\t")[:2], ["shop/order/0", "old"])
        self.assertEqual([place("1"), place("1")], ["accepted", "declined"])
        until(lambda: stage.rows()["order/1"] != "paid")
        self.assertEqual([feed.stdout.readline().split("\t")[1][:4] for _ in range(2)], ["paid", "ship"])

        kill(first)
        workers.pop(stage.rows()["leader"]).kill()
        self.assertEqual([place(order) for order in "234"], ["accepted", "accepted", "declined"])
        shipped = "shipped by " + workers.popitem()[0]
        self.assertCountEqual([feed.stdout.readline().split("\t")[:2] for _ in range(4)],
                              [[f"shop/order/{order}", state] for order in "23" for state in ("paid", shipped)])
        rows = stage.rows()
        self.assertEqual([rows["balance/eve"], rows["revenue"], [key for key in rows if key.startswith("queue/")]], ["10", "90", []])
