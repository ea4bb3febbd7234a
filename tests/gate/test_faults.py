"""Whatever dies or moves, a command is executed once or not at all, and its reply tells no lie."""
import http.client
import json
import threading
from concurrent.futures import ThreadPoolExecutor

import redis

from rig import Case, Wire, client, kvctl, place, until


class Faults(Case):
    cluster = ("--nodes", 3, "--partitions", 2)

    def test_counters_are_exact_while_gate_and_nodes_die_and_keys_move(self):
        done, doubted, ended = [], [], threading.Event()

        def count(worker):
            own, number = client(self.started["redis"]), 0
            while not ended.is_set():
                number += 1
                mark = f"mark:{worker}:{number}".encode()
                pipe = own.pipeline().incr(mark)
                try:
                    (pipe.incr("n") if worker % 2 else pipe.incrbyfloat("n")).execute()
                    done.append(mark)
                except redis.RedisError as error:
                    if not str(error).startswith("TRYAGAIN"):
                        doubted.append(mark)

        def goes_on():
            before = len(done)
            until(lambda: len(done) > before + 20)

        workers = ThreadPoolExecutor(4).map(count, range(4))
        self.addCleanup(ended.set)
        for node in (1, 2, 3):
            for fault in (("cluster", "restart", "gate"), ("move", "n", "--to", 1 + node % 2, "--timeout=30s"),
                          ("cluster", "kill", node), ("cluster", "restart", node)):
                goes_on()
                kvctl(*fault)
        ended.set()
        list(workers)
        rows = dict(line.encode().split() for line in kvctl("scan", "--prefix=mark:", "--limit=1000000").splitlines())
        self.assertEqual(set(rows.values()), {b"1"})
        self.assertEqual(set(rows) - set(doubted), set(done))
        self.assertEqual(int(kvctl("get", "n")), len(rows))

    def test_without_an_answer_a_write_is_in_doubt_and_a_read_not_executed(self):
        gate = self.another_gate("--timeout=700ms")
        wire, web = Wire(gate.redis), http.client.HTTPConnection(*place(gate.http))

        def ask(method):
            web.request(method, "/v1/keys/k")
            response = web.getresponse()
            return response.status, json.load(response).get("in_doubt")

        until(lambda: wire("set", "k", 1) == b"+OK" and ask("PUT")[0] == 200)
        kvctl("cluster", "pause", 1, 2, 3)
        self.addCleanup(kvctl, "cluster", "resume", 1, 2, 3)
        self.assertRegex(wire("set", "k", 2), b"^-INDOUBT")
        self.assertEqual((ask("PUT"), ask("GET")), ((504, True), (503, None)))
        self.assertRegex(wire("get", "k"), b"^-TRYAGAIN")
        self.assertRegex(wire("append", "k", 2), b"^-TRYAGAIN")
