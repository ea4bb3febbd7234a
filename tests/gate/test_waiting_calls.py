"""A waiting call whose caller has gone takes no job. Callers that reconnect or find a new leader keep their places."""
import json
import pathlib
import signal
import socket
import subprocess
from collections.abc import Callable

import zmq

from rig import PATIENCE_S, Wire, kvctl, ordered_commands, pack, program, until
from web import WebCase

JOBS = pathlib.Path(__file__).parents[2] / "docs/examples/jobs.lua"
TAKE = {"tag": "{mail}", "procedure": "jobs.take", "wait_ms": 60000}


class Queue(WebCase):
    cluster: tuple[object, ...] = ("--nodes", 1, "--partitions", 1)

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        kvctl("procedures", "load", JOBS, "--timeout=60s")

    def ordered(self, begin: Callable):
        before = ordered_commands()
        caller = begin()
        until(lambda: ordered_commands() > before)
        return caller

    def taker(self) -> subprocess.Popen:
        command = [program("kvctl"), "call", "{mail}", "jobs.take", "--wait=60s"]
        process = self.enterContext(self.ordered(lambda: subprocess.Popen(command, stdout=subprocess.PIPE, text=True)))
        self.addCleanup(process.kill)
        return process

    def give(self, job: int) -> None:
        kvctl("call", "{mail}", "jobs.give", job, "--timeout=30s")

    def assert_gets(self, taker: subprocess.Popen, job: int) -> None:
        self.assertEqual((taker.communicate(timeout=PATIENCE_S)[0], taker.returncode), (f"{job}\n", 0))

    def assert_next_taker_gets_the_job(self) -> None:
        taker = self.taker()
        self.give(7)
        self.assert_gets(taker, 7)


class Gone(Queue):
    listeners = ("redis", "http", "zeromq")

    def test_a_stopped_or_killed_kvctl_leaves_the_job(self) -> None:
        for number in signal.SIGINT, signal.SIGTERM, signal.SIGKILL:
            taker = self.taker()
            taker.send_signal(number)
            taker.wait(PATIENCE_S)
            self.give(number.value)
            self.assertEqual(kvctl("call", "{mail}", "jobs.take"), str(number.value))

    def test_a_closed_http_connection_leaves_the_job(self) -> None:
        for path, body in ("/v1/call", TAKE), ("/v1/pipe", {"op": "call", **TAKE}):
            connection = self.ordered(lambda: self.send("POST", path, body))
            connection.close()
            until(lambda: self.metric("kvgate_http_requests_in_flight") == 0)
            self.assert_next_taker_gets_the_job()

    def test_a_closed_zeromq_socket_leaves_the_job(self) -> None:
        peer = zmq.Context.instance().socket(zmq.DEALER)
        peer.connect(self.gate.zeromq)
        self.ordered(lambda: peer.send_json({"op": "call", **TAKE}))
        until(lambda: self.metric("kvgate_reserved_bytes") > 0)
        peer.close()
        until(lambda: self.metric("kvgate_reserved_bytes") == 0)
        self.assert_next_taker_gets_the_job()

    def test_a_closed_redis_connection_leaves_the_job_also_if_it_has_sent_further_calls(self) -> None:
        wire, other = Wire(self.gate.redis), Wire(self.gate.redis)
        take = pack("KV.CALL", "{mail}", "jobs.take", "", "WAIT", 60000)
        self.ordered(lambda: wire.send(2 * take))
        self.ordered(lambda: other.send(take))
        wire.socket.shutdown(socket.SHUT_WR)
        self.assertRegex(wire.read(), b"^-")
        self.assertRegex(wire.read(), b"^-ERR not executed: the caller of a waiting call has closed")
        self.give(8)
        self.assertEqual(other.read(), b"$8")


class Silent(Queue):
    def test_a_paused_caller_is_passed_over_and_then_waits_again(self) -> None:
        paused, second = self.taker(), self.taker()
        paused.send_signal(signal.SIGSTOP)
        kvctl("call", "{clock}", "jobs.take", "--wait=12s", check=False)
        self.give(1)
        self.assert_gets(second, 1)
        paused.send_signal(signal.SIGCONT)
        self.give(2)
        self.assert_gets(paused, 2)


class Election(Queue):
    cluster = ("--nodes", 3, "--partitions", 1)

    def test_callers_keep_their_order_under_a_new_leader(self) -> None:
        takers = [self.taker() for _ in range(3)]
        leader = json.loads(kvctl("status", "-o", "json", "--timeout=30s", check=False))["groups"][1]["leader"]
        kvctl("cluster", "kill", leader)
        for job, taker in enumerate(takers):
            self.give(job)
            self.assert_gets(taker, job)

    def test_a_caller_that_never_finds_the_new_leader_leaves_the_job(self) -> None:
        taker = self.taker()
        taker.send_signal(signal.SIGSTOP)
        leader = json.loads(kvctl("status", "-o", "json", "--timeout=30s", check=False))["groups"][1]["leader"]
        kvctl("cluster", "restart", leader, "--timeout=60s")
        self.assertEqual(kvctl("call", "{mail}", "jobs.take", "--wait=3500ms", "--timeout=30s", check=False), "")
        self.give(7)
        self.assertEqual(kvctl("call", "{mail}", "jobs.take"), "7")
