"""Whatever dies or moves, a command is executed once or not at all, and its reply tells no lie."""
# Tests GT7 of gate.md.
import http.client
import json
import pathlib
import select
import signal
import socket
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import redis

from rig import PATIENCE_S, Case, Wire, client, kvctl, pack, place, program, until

# A killed process looks like this for some milliseconds: its main thread has ended, and another still holds its port.
EXITING = """
import ctypes, os, socket, sys, threading
listener = socket.create_server(("127.0.0.1", int(sys.argv[1])))
threading.Thread(target=lambda: (sys.stdin.read(), os._exit(0))).start()
ctypes.CDLL(None).pthread_exit(None)
"""


def local_status():
    return json.loads(kvctl("cluster", "status", "-o", "json", check=False))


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

    def test_kvctl_waits_until_an_exiting_process_has_released_its_port(self):
        node = local_status()["nodes"][0]["endpoint"]
        for name, home, address, command in (("gate", "gate", self.started["redis"], ("restart", "gate")), ("gate", "gate", self.started["redis"], ("start",)),
                                             (1, "node-1", node, ("restart", "1")), (1, "node-1", node, ("start",))):
            kvctl("cluster", "kill", name)
            with subprocess.Popen([sys.executable, "-c", EXITING, str(place(address)[1])], stdin=subprocess.PIPE) as exiting:
                until(lambda: ") Z " in pathlib.Path(f"/proc/{exiting.pid}/stat").read_text())
                pathlib.Path(self.work, "cluster", home, "pid").write_text(f"{exiting.pid}\n")
                starting = subprocess.Popen([program("kvctl"), "cluster", *command, "--timeout=60s"], stdout=subprocess.DEVNULL)
                self.addCleanup(starting.kill)
                with self.assertRaises(subprocess.TimeoutExpired, msg=command):
                    starting.wait(1)
            self.assertEqual(starting.wait(2 * PATIENCE_S), 0, command)
            self.assertEqual(local_status()["gate"]["redis"], self.started["redis"], command)

    def test_the_gateway_changes_its_ports_only_if_they_are_taken(self):
        restart, addresses = [program("kvctl"), "cluster", "restart", "gate"], pathlib.Path(self.work, "cluster/gate/addresses")
        for _ in range(5):
            with subprocess.Popen(restart, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as restarting:
                while addresses.exists() and restarting.poll() is None:  # the file is missing only while the gateway starts
                    pass
                restarting.send_signal(signal.SIGINT)
            until(addresses.exists)
            self.assertEqual(local_status()["gate"]["redis"], self.started["redis"])
        log = addresses.with_name("log")
        log.unlink()
        log.mkdir()
        self.assertEqual(subprocess.run(restart, capture_output=True).returncode, 1)
        self.assertIsNone(local_status()["gate"]["redis"])
        log.rmdir()
        self.assertIn(self.started["redis"], kvctl("cluster", "restart", "gate"))
        kvctl("cluster", "kill", "gate")
        with socket.create_server(place(self.started["redis"])):
            said = subprocess.run(restart, capture_output=True, text=True, check=True)
        self.started.update(local_status()["gate"])
        self.assertRegex(said.stderr, "the gateway has new ports .*in use")
        self.assertIn(self.started["redis"], said.stdout)
        self.assertTrue(client(self.started["redis"]).ping())

    def test_a_local_status_page_keeps_its_port_unless_that_is_taken(self):
        def page():
            return json.loads(kvctl("status", "-o", "json", "--timeout=30s", check=False))["nodes"][0]["monitor"]

        first = page()
        kvctl("cluster", "restart", 1, "--timeout=60s")
        self.assertEqual(page(), first)
        kvctl("cluster", "kill", 1)
        with socket.create_server(place(first)):
            kvctl("cluster", "restart", 1, "--timeout=60s")
            second = page()
        kvctl("cluster", "restart", 1, "--timeout=60s")
        self.assertEqual(page(), second)
        self.assertNotEqual(second, first)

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

    def test_blocking_commands_wait_through_an_outage_and_no_doubt_is_hidden(self):
        address = self.another_gate("--timeout=700ms").redis
        early, late, brief, stream, plain, loader, wire = (Wire(address) for _ in range(7))
        until(lambda: wire("xadd", "events", "1-1", "old", 1)[:1] == b"$" or wire("xlen", "events") == b":1")
        early.send(pack("brpop", "early", 0))
        until(lambda: b"blocked_clients:1" in wire("info", "clients"))
        until(lambda: loader("script", "load", "return 0")[:1] == b"$")
        kvctl("cluster", "pause", 1, 2, 3)
        try:
            loader.send(pack("script", "load", "return 1"))
            # It is not executed only if the gateway had no open connection on which to send it.
            self.assertRegex(loader.read(), b"^-INDOUBT (?!.*not executed)|^-TRYAGAIN (?!.*may have)")
            late.send(pack("blmove", "late", "taken", "left", "left", 0))
            stream.send(pack("xread", "block", 0, "streams", "events", "$"))
            plain.send(pack("xread", "streams", "other", 0))
            self.assertIn(b"# Keyspace", wire("info"))
            self.assertEqual(brief("brpop", "brief", 1), b"*-1")
            self.assertRegex(plain.read(), b"^-TRYAGAIN (?!.*may have)")
        finally:
            kvctl("cluster", "resume", 1, 2, 3)
        patient = client(self.gate.redis)
        patient.pipeline().rpush("early", "a").rpush("late", "b").execute()
        self.assertEqual((early.read(), late.read()), ([b"*", b"$early", b"$a"], b"$b"))
        until(lambda: patient.xadd("events", {"new": 1}) and select.select([stream.socket], [], [], 0)[0])
        self.assertEqual(stream.read()[1][2][1][2], [b"*", b"$new", b"$1"])
