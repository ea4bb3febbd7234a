"""Each gateway is a sentinel that names itself while it can serve, so Redis libraries fail over without a balancer."""
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys
import textwrap
import time
from unittest import mock

from rig import PATIENCE_S, TIMED, Case, Gate, Wire, client, kvctl, pack, place, program, until

MANUAL = pathlib.Path(__file__).parents[2] / "docs/operations/proxies.md"
ASK = ("sentinel", "get-master-addr-by-name", "kv")

# Each program keeps writing its gateway's process id to the key `app:NAME`.
PYTHON = """import redis, sys, time
name, password, ca_file = sys.argv[1:]
%s
while True:
    try:
        client.set("app:" + name, client.info("server")["process_id"])
    except redis.RedisError:
        pass
    time.sleep(0.05)"""
NODE = """const Redis = require('ioredis'), { createSentinel } = require('redis');
const [name, password, file] = process.argv.slice(1), ca = require('fs').readFileSync(file);
console.error = () => {};
(async () => {
  %s
  for (;;) {
    await client.info('server').then((info) => client.set('app:' + name, info.match(/process_id:(.*)/)[1])).catch(() => {});
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
})();"""


def address(host, port):
    return [b"*", b"$" + host.encode(), b"$%d" % port]


def add_user():
    kvctl("user", "add", "ann", "--role=writer", "--prefix=app:", "--password", input="a long secret\n")


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


def gate_at(host, *options, port=0):
    gate = Gate(f"--redis={host}:{port}", *options, listeners=())
    gate.port = place(gate.process.stdout.readline())[1]
    return gate


class Answers(Case):
    listeners = ("redis",)

    def test_a_gateway_names_only_itself(self):
        wire, own = Wire(self.gate.redis), client(self.gate.redis)
        self.assertEqual(wire(*ASK), address(*place(self.gate.redis)))
        for master in (own.sentinel_master("kv"), own.sentinel_masters()["kv"]):
            self.assertEqual((master["ip"], master["port"], master["is_master"]), (*place(self.gate.redis), True))
        self.assertEqual([wire("sentinel", others, "kv") for others in ("sentinels", "replicas", "slaves")], [[b"*"]] * 3)
        self.assertRegex(wire("sentinel", "master", "mymaster"), b"^-ERR No such master.*'kv'")
        for words in ("", "master", "masters kv", "failover kv"):
            self.assertRegex(wire("sentinel", *words.split()), b"^-ERR")

    def test_an_option_gives_the_master_a_second_name(self):
        gate = self.another_gate("--timeout=30s", "--master-name=mymaster")
        self.assertEqual(list(client(gate.redis).sentinel_masters()), ["mymaster", "kv"])
        for name in ("mymaster", "kv"):
            self.assertEqual(client(gate.redis).sentinel_master(name)["name"], name)
            for ask in ("get-master-addr-by-name", "get-primary-addr-by-name"):
                self.assertEqual(Wire(gate.redis)("sentinel", ask, name), address(*place(gate.redis)))
        for given in ("", "my master", "m" * 129):
            self.assertEqual(subprocess.run([program("kvgate"), "--check-options", "--master-name", given], capture_output=True).returncode, 2)

    def test_an_announced_address_replaces_the_local_one(self):
        for given, host in (("db1:7", "db1"), ("[2001:db8::1]:7", "2001:db8::1")):
            self.assertEqual(Wire(self.another_gate("--timeout=30s", "--sentinel-address", given).redis)(*ASK), address(host, 7))
        for given in ("", "db1", ":7", "db1:0", "db1:65536", "0.0.0.0:7", "::1:7", "redis://db1:7"):
            ended = subprocess.run([program("kvgate"), "--check-options", "--sentinel-address", given], capture_output=True)
            self.assertEqual(ended.returncode, 2, given)

    def test_a_wildcard_listener_names_the_address_that_was_reached_after_a_login(self):
        if not has_ipv6():
            self.skipTest("there is no IPv6")
        add_user()
        gate = gate_at("[::]", "--plaintext", "--timeout=30s")
        self.addCleanup(gate.close)
        self.assertRegex(Wire(f"127.0.0.1:{gate.port}")(*ASK), b"^-NOAUTH")
        for host in ("::1", "127.0.0.1"):
            self.assertEqual(client(f"{host}:{gate.port}", username="ann", password="a long secret").sentinel_master("kv")["ip"], host)

    def test_a_user_with_prefixes_may_subscribe_to_events_but_hears_no_other_users_messages(self):
        add_user()
        wire = Wire(self.gate.redis)
        wire("auth", "ann", "a long secret")
        self.assertEqual(wire("subscribe", "+switch-master")[-1], b":1")
        for channel in ("+sentinel", "+slave", "+sdown", "-sdown", "+reboot"):  # rueidis subscribes to these too.
            self.assertEqual(wire("subscribe", channel)[1], b"$subscribe")
        self.assertEqual(client(self.gate.redis).publish("+switch-master", "private"), 0)

    def test_a_gateway_that_is_cut_off_sends_its_clients_away_until_the_cluster_answers(self):
        asked, unasked = (self.another_gate("--timeout=1s").redis for _ in range(2))
        leaving, staying = Wire(asked), Wire(unasked)
        until(lambda: leaving(*ASK) == address(*place(asked)))
        kvctl("cluster", "pause", 1)
        try:
            self.assertEqual(leaving.read(), b"")
            for wire in (Wire(asked), staying):
                until(lambda: wire("sentinel", "masters") == [b"*"])
                self.assertRegex(wire(*ASK), b"^-TRYAGAIN")
        finally:
            kvctl("cluster", "resume", 1)
        until(lambda: Wire(asked)(*ASK) == address(*place(asked)))

    def test_a_stopping_gateway_does_not_name_itself(self):
        gate = Gate("--timeout=30s", listeners=self.listeners)
        self.addCleanup(gate.process.kill)
        wire, idle, release = Wire(gate.redis), Wire(gate.redis), self.hold("held")
        idle("ping")
        wire.send(pack("ping") + pack("set", "held", 1) + pack(*ASK))
        wire.read()
        gate.process.terminate()
        self.assertEqual(idle.read(), b"")
        release()
        self.assertEqual(wire.read(), b"+OK")
        self.assertRegex(wire.read(), b"^-TRYAGAIN.*stopping")
        self.assertEqual(gate.process.wait(PATIENCE_S), 0)


def switch(old, new, name="kv"):
    return [b"*", b"$message", b"$+switch-master", ("$%s %s %d %s %d" % (name, *place(old.redis), *place(new.redis))).encode()]


class Listening(Case):
    """As Jedis does, a test subscribes at every gateway. Records outlive their gateways, so a class has one test."""
    cluster = ("--nodes", 1, "--partitions", 2)
    listeners = ("redis",)

    def listen(self, *options):
        gate = Gate("--timeout=30s", *options, listeners=self.listeners)
        self.addCleanup(gate.process.kill)
        gate.events = Wire(gate.redis)
        gate.events("subscribe", "+switch-master")
        until(lambda: self.record(gate)[:1] == b"L")
        return gate

    def record(self, gate):
        key = b"\0kvgate\0sentinel" + ("%s %d" % place(gate.redis)).encode()
        return bytes.fromhex(kvctl("get", "--encoding=hex", key.hex(), "--timeout=30s", check=False, stderr=subprocess.DEVNULL))

    def await_rounds(self, gate, count):
        seen = set()
        until(lambda: seen.add(self.record(gate)) or len(seen) > count, pause_s=0.2)

    def assert_silent(self, gate):
        self.assertEqual(gate.events("ping"), [b"*", b"$pong", b"$"])


class Switches(Listening):
    def test_each_gateway_that_goes_is_announced_once_by_its_address(self):
        survivor, stopped, killed, frozen = self.listen("--master-name=mymaster"), self.listen(), self.listen(), self.listen()
        bystander = Wire(survivor.redis)
        bystander("psubscribe", "*")
        self.await_rounds(survivor, 1)
        began = time.monotonic()
        stopped.process.terminate()
        self.assertEqual([survivor.events.read() for _ in range(2)], [switch(stopped, survivor, "mymaster"), switch(stopped, survivor)])
        self.assertLess(time.monotonic() - began, 2 if TIMED else PATIENCE_S)
        began = time.monotonic()
        killed.process.kill()
        frozen.process.send_signal(signal.SIGSTOP)
        self.assertCountEqual([survivor.events.read() for _ in range(4)],
                              [switch(old, survivor, name) for old in (killed, frozen) for name in ("kv", "mymaster")])
        self.assertLess(time.monotonic() - began, 6 if TIMED else PATIENCE_S)
        frozen.process.send_signal(signal.SIGCONT)
        self.await_rounds(survivor, 3)
        self.assert_silent(survivor)
        self.assertEqual(bystander("ping")[1], b"$pong")
        frozen.process.terminate()
        self.assertEqual(survivor.events.read(), switch(frozen, survivor, "mymaster"))


class Calm(Listening):
    def test_a_gateway_that_serves_is_not_announced(self):
        """Neither the end of its subscribers, nor an outage of the cluster, nor a stall of the observer makes it look dead."""
        observer, other, deserted = self.listen(), self.listen(), self.listen()
        self.await_rounds(observer, 1)
        deserted.events("quit")
        until(lambda: self.record(deserted)[:1] == b"I")
        kvctl("cluster", "pause", 1)
        time.sleep(6)
        kvctl("cluster", "resume", 1)
        self.await_rounds(observer, 10)
        self.assert_silent(other)
        observer.process.send_signal(signal.SIGSTOP)
        self.assertEqual(other.events.read(), switch(observer, other))
        observer.process.send_signal(signal.SIGCONT)
        last = self.record(deserted)
        self.await_rounds(observer, 3)
        self.assert_silent(observer)
        self.assertIn(self.record(deserted), (last, b""), "a gateway without subscribers still writes")


class Outage(Case):
    cluster = ("--nodes", 3, "--partitions", 2, "--replicas", 1)
    listeners = ("redis",)

    def test_a_gateway_names_itself_while_any_partition_answers(self):
        oracle, *others = (group["leader"] for group in json.loads(kvctl("status", "-o", "json", "--timeout=30s", check=False))["groups"])
        for node in others:
            asked = self.another_gate("--timeout=1s").redis
            until(lambda: Wire(asked)("dbsize") == b":0")
            kvctl("cluster", "pause", oracle, node)
            try:
                until(lambda: Wire(asked)(*ASK) == address(*place(asked)))
            finally:
                kvctl("cluster", "resume", oracle, node)


class Libraries(Case):
    """The manual's examples run with TLS, as a user with a prefix."""
    listeners = ("redis",)

    def setUp(self):
        self.certificate, self.key = self.work + "/gate.pem", self.work + "/gate.key"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "90", "-subj", "/CN=localhost", "-addext",
                        "subjectAltName=IP:127.0.0.1,IP:::1,DNS:localhost", "-keyout", self.key, "-out", self.certificate],
                       check=True, stderr=subprocess.DEVNULL)
        add_user()

    def start_gate(self, *options, host="127.0.0.1", port=0):
        gate = gate_at(host, "--tls-cert", self.certificate, "--tls-key", self.key, *options, port=port)
        self.addCleanup(gate.process.kill)
        return gate

    def start_clients(self, *gates, host="127.0.0.1"):
        examples = dict(re.findall(r"^With (\S+):\n\n((?:    .*\n)+)", MANUAL.read_text(), re.M))
        self.assertEqual(list(examples), ["redis-py", "ioredis", "node-redis"])
        for name, code in examples.items():
            code = re.sub(r"db(\d)(.*?)6379", lambda found: f"{host}{found[2]}{gates[int(found[1]) - 1].port}", textwrap.dedent(code))
            words = (sys.executable, "-c", PYTHON % code) if name == "redis-py" else ("node", "-e", NODE % code)
            process = self.enterContext(subprocess.Popen([*words, name, "a long secret", self.certificate]))
            self.addCleanup(process.kill)
        self.names = list(examples)

    def await_clients(self, gate, seen_at=None):
        own = client(seen_at or self.gate.redis)
        for name in self.names:
            until(lambda: own.get("app:" + name) == b"%d" % gate.process.pid)

    def start_at_first(self, first, second, seen_at=None, **where):
        """A client would go to the second gateway if the first were slow to check its password."""
        second.process.send_signal(signal.SIGSTOP)
        self.start_clients(first, second, **where)
        self.await_clients(first, seen_at)
        second.process.send_signal(signal.SIGCONT)

    def test_clients_leave_a_killed_gateway_and_return_from_a_stopped_one(self):
        first, second = self.start_gate(), self.start_gate()
        self.start_at_first(first, second)
        first.process.kill()
        self.await_clients(second)
        again = self.start_gate(port=first.port)
        second.close()
        self.await_clients(again)

    def test_clients_fail_over_with_ipv6(self):
        if not has_ipv6():
            self.skipTest("there is no IPv6")
        first, second = self.start_gate(host="[::1]"), self.start_gate(host="[::1]")
        self.start_at_first(first, second, host="::1")
        first.process.kill()
        self.await_clients(second)

    def test_clients_connect_to_the_announced_address(self):
        announced = self.start_gate()
        asked = self.start_gate(f"--sentinel-address=localhost:{announced.port}")
        self.start_clients(asked, asked)
        self.await_clients(announced)

    def test_clients_leave_a_gateway_that_is_cut_off(self):
        """The first gateway has a cluster of its own, so that a pause cuts off only that gateway."""
        second = self.start_gate()
        self.enterContext(mock.patch.dict(os.environ, KV_CLUSTER=self.work + "/other"))
        self.addCleanup(kvctl, "cluster", "destroy")
        kvctl("cluster", "start", "--timeout=60s", *self.cluster)
        add_user()
        first = self.start_gate()
        self.start_at_first(first, second, self.another_gate("--timeout=30s").redis)
        kvctl("cluster", "pause", 1)
        self.addCleanup(kvctl, "cluster", "resume", 1)
        self.await_clients(second)
