"""Each gateway is a sentinel that names a master while it can serve, so Redis libraries fail over without a balancer."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys
import tempfile
import textwrap
import time
import types
from unittest import mock

from rig import PATIENCE_S, TIMED, Case, Gate, Wire, client, kvctl, ordered_commands, pack, partition_metric, place, program, until

MANUAL = pathlib.Path(__file__).parents[2] / "docs/operations/proxies.md"
ASK = ("sentinel", "get-master-addr-by-name", "kv")
ALONE = "--no-sentinel-agree"
REPORT_BYTES = 2000  # about the size of a small node's report
ROUNDS_TO_LEARN = 7  # A gateway may doubt a node's list for five rounds, and reads it in the sixth.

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
    kvctl("user", "add", "ann", "--role=writer", "--prefix=app:", "--password", "--yes", input="a long secret\n")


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


class Alone(Case):
    """Gateways without TLS or --plaintext name themselves."""
    listeners, gate_options = ("redis",), ALONE


class Answers(Alone):
    has_passwords = True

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


class Listening(Alone):
    """As Jedis does, a test subscribes at every gateway. The nodes list a gateway beyond its end, so a class has one test."""
    cluster = ("--nodes", 1, "--partitions", 2)

    def start(self, *options, host="127.0.0.1", port=0):
        log = self.enterContext(tempfile.NamedTemporaryFile())
        gate = Gate("--timeout=30s", f"--redis={host}:{port}", *options, listeners=(), stderr=log)
        self.addCleanup(gate.process.kill)
        gate.port = place(gate.process.stdout.readline())[1]
        gate.redis, gate.log = f"127.0.0.1:{gate.port}", pathlib.Path(log.name).read_text
        return gate

    def listen(self, *options):
        gate = self.start(*options)
        gate.events = Wire(gate.redis)
        self.assertEqual(gate.events("subscribe", "+switch-master")[-1], b":1")
        return gate

    def await_watch(self, observer, *gates, times=1):
        until(lambda: all(observer.log().count(f"watching the gateway {gate.redis} ") >= times for gate in gates))

    def assert_announces(self, observer, gate, fault):
        began = time.monotonic()
        gate.process.send_signal(fault)
        self.assertEqual(observer.events.read(), switch(gate, observer))
        self.assertLess(time.monotonic() - began, (2 if fault == signal.SIGTERM else 6) if TIMED else PATIENCE_S)

    def assert_silent(self, *observers):
        """One more gateway is killed. Any false announcement that was due would come before its own."""
        last = self.listen()
        for observer in observers:
            self.await_watch(observer, last)
        last.process.kill()
        for observer in observers:
            self.assertEqual(observer.events.read(), switch(last, observer))
            self.assertEqual(observer.events("ping"), [b"*", b"$pong", b"$"])


class Switches(Listening):
    def test_each_gateway_that_goes_is_announced_once_by_its_address(self):
        survivor, stopped, killed, frozen = self.listen("--master-name=mymaster"), self.listen(), self.listen(), self.listen()
        by_pattern, bystander = Wire(survivor.redis), Wire(survivor.redis)
        by_pattern("psubscribe", "*")
        bystander("psubscribe", "news*")
        self.await_watch(survivor, stopped, killed, frozen)
        began = time.monotonic()
        stopped.process.terminate()
        self.assertEqual([survivor.events.read() for _ in range(2)], [switch(stopped, survivor, "mymaster"), switch(stopped, survivor)])
        self.assertLess(time.monotonic() - began, 2 if TIMED else PATIENCE_S)
        self.assertEqual(by_pattern.read(), [b"*", b"$pmessage", b"$*", *switch(stopped, survivor, "mymaster")[2:]])
        began = time.monotonic()
        killed.process.kill()
        frozen.process.send_signal(signal.SIGSTOP)
        self.assertCountEqual([survivor.events.read() for _ in range(4)],
                              [switch(old, survivor, name) for old in (killed, frozen) for name in ("kv", "mymaster")])
        self.assertLess(time.monotonic() - began, 6 if TIMED else PATIENCE_S)
        frozen.process.send_signal(signal.SIGCONT)
        self.await_watch(survivor, frozen, times=2)
        self.assertEqual([wire("ping")[1] for wire in (survivor.events, bystander)], [b"$pong"] * 2)
        frozen.process.terminate()
        self.assertEqual(survivor.events.read(), switch(frozen, survivor, "mymaster"))


class Agreeing(Listening):
    def setUp(self):
        self.enterContext(mock.patch.dict(os.environ, KVGATE_OPTIONS=""))

    def await_agreement(self, master, *others):
        for gate in (master, *others):
            rest = {place(each.redis) for each in (master, *others) if each is not gate}
            until(lambda: {(row["ip"], row["port"]) for row in client(gate.redis).sentinel_sentinels("kv")} == rest)
            self.assertEqual(Wire(gate.redis)(*ASK), address(*place(master.redis)))
            self.assertEqual(client(gate.redis).sentinel_masters()["kv"]["num-other-sentinels"], len(others))


class Agreement(Agreeing):
    def test_gateways_name_the_oldest_one_and_list_each_other(self):
        other_user, alone = self.start("--anonymous=admin"), self.listen(ALONE)
        first, second = self.start(), self.start("--sentinel-agree")
        third = self.listen()
        self.await_agreement(first, second, third)
        self.await_agreement(alone)
        self.await_agreement(other_user)
        wire = Wire(first.redis)
        wire("ping")
        first.process.terminate()
        self.assertEqual(wire.read(), b"")
        if TIMED:  # Celery would try again only after 2 s.
            self.assertEqual(Wire(second.redis)(*ASK), address(*place(second.redis)))
        first.process.wait()
        self.assertEqual(third.events.read(), switch(first, second))
        self.await_agreement(second, third)
        first = self.start(port=first.port)
        self.await_agreement(second, third, first)
        second.process.kill()
        self.assertEqual(third.events.read(), switch(second, third))
        self.await_agreement(third, first)
        for listener, advice in (("--redis=0.0.0.0:0", "add --sentinel-address"), ("--http=127.0.0.1:0", "add --redis"), (ALONE, "keep one")):
            ended = subprocess.run([program("kvgate"), "--sentinel-agree", "--plaintext", listener], capture_output=True, text=True, timeout=PATIENCE_S)
            self.assertEqual((ended.returncode, advice in ended.stderr), (2, True), ended)


class Returning(Agreeing):
    def test_a_frozen_master_returns_behind_its_successor(self):
        first, second, third = self.start(), self.start(), self.listen()
        self.await_agreement(first, second, third)
        first.process.send_signal(signal.SIGSTOP)
        try:
            self.assertEqual(third.events.read(), switch(first, second))
            self.await_agreement(second, third)
        finally:
            first.process.send_signal(signal.SIGCONT)
        until(lambda: Wire(first.redis)(*ASK) == address(*place(second.redis)))
        self.await_agreement(second, first, third)


class Resigning(Agreeing):
    def test_a_master_that_stops_is_announced_once(self):
        first, second, third = self.start(), self.start(), self.listen()
        self.await_agreement(first, second, third)
        first.close()
        second.process.kill()  # Any second event for the first would come before this one's.
        self.assertEqual([third.events.read(), third.events.read()], [switch(first, second), switch(second, third)])

    def test_a_second_signal_leaves_time_for_the_commands_in_flight(self):
        def increment(wire):
            with contextlib.suppress(OSError):
                while wire("incr", "stopped").startswith(b":"):
                    answered.append(True)

        first, second, answered = self.start(), self.listen(), []
        self.await_agreement(first, second)
        with concurrent.futures.ThreadPoolExecutor(32) as pool:
            for _ in range(32):
                pool.submit(increment, Wire(first.redis))
            until(lambda: answered)
            first.process.terminate()
            until(lambda: second.events.read() == switch(first, second))  # An earlier test's master may come first.
            first.close()
        if TIMED:
            self.assertEqual((int(kvctl("get", "stopped")), "unanswered" in first.log()), (len(answered), False))


class Names(Agreeing):
    def test_only_gateways_with_a_name_agree_on_it(self):
        def masters(gate):
            return {name: (row["ip"], row["port"], row["num-other-sentinels"]) for name, row in client(gate.redis).sentinel_masters().items()}

        jobs, first = (self.start("--master-name", name) for name in ("jobs", "cache"))
        second = self.listen("--master-name", "cache")
        until(lambda: masters(second) == {"cache": (*place(first.redis), 1), "kv": (*place(jobs.redis), 2)})
        until(lambda: masters(jobs) == {"jobs": (*place(jobs.redis), 0), "kv": (*place(jobs.redis), 2)})
        self.assertEqual(Wire(second.redis)(*ASK[:2], "cache"), address(*place(first.redis)))
        first.close()
        self.assertEqual(second.events.read(), switch(first, second, "cache"))
        self.assertEqual(masters(second)["kv"], (*place(jobs.redis), 1))


class Unasked(Agreeing):
    def test_an_outage_closes_no_connection_until_some_gateway_has_a_sentinel_client(self):
        master, other = self.start("--timeout=1s"), self.start("--timeout=1s")
        wire = Wire(master.redis)
        kvctl("cluster", "pause", 1)
        for _ in range(3):  # That outlasts a probe.
            self.assertRegex(wire("get", "a"), b"^-TRYAGAIN")
        kvctl("cluster", "resume", 1)
        self.assertEqual((wire("ping"), master.log() + other.log()), (b"+PONG", ""))
        until(lambda: Wire(other.redis)(*ASK) == address(*place(master.redis)))
        self.await_watch(master, other)
        kvctl("cluster", "pause", 1)
        self.addCleanup(kvctl, "cluster", "resume", 1)
        self.assertEqual(wire.read(), b"")


class Quiet(Agreeing):
    def await_knowledge(self, observer, gate):
        """Here the log says nothing, and a question would end the quiet. But each round tells the nodes the number of connections."""
        def connections(of):
            rows = json.loads(kvctl("top", "--count=1", "--interval=1ms", "-o", "json", "--timeout=30s"))["tables"]["gateways"]
            return next((row["connections"] for row in rows if of.redis in row["listeners"].split()), -1)

        until(lambda: connections(gate) >= 0)
        for count in range(1, ROUNDS_TO_LEARN + 1):
            self.enterContext(socket.create_connection(place(observer.redis)))
            until(lambda: connections(observer) == count)

    def test_without_sentinel_clients_a_new_master_is_neither_logged_nor_sent_to_a_pattern(self):
        master, other = self.start(), self.start()
        self.await_knowledge(other, master)
        by_pattern, by_name = Wire(other.redis), Wire(other.redis)
        by_pattern("psubscribe", "*")
        by_name("subscribe", "+switch-master")
        master.close()
        self.assertEqual(by_name.read(), switch(master, other))
        self.assertEqual((by_pattern("ping")[1], master.log() + other.log()), (b"$pong", ""))


class Calm(Listening):
    def test_a_gateway_that_serves_is_not_announced(self):
        """Neither the end of its subscribers, nor an outage of the cluster, nor a stall of the observer makes it look dead."""
        observer, other, deserted = self.listen(), self.listen(), self.listen()
        self.await_watch(observer, other, deserted)
        self.await_watch(other, observer, deserted)
        deserted.events("quit")
        kvctl("cluster", "pause", 1)
        time.sleep(6)  # The outage must last longer than the 4 s of silence that end a gateway.
        kvctl("cluster", "resume", 1)
        self.assertEqual(observer.log().count("cannot send +switch-master, because no node lists it"), 1)
        self.assert_silent(observer, other)
        self.assert_announces(other, observer, signal.SIGSTOP)
        observer.process.send_signal(signal.SIGCONT)
        self.assert_silent(observer)


class Restarts(Listening):
    def test_a_restarted_gateway_is_not_announced(self):
        """The killed one comes back with one more listener, and so under another name in the nodes' lists."""
        observer, stopped, killed = self.listen(), self.listen(), self.listen()
        self.await_watch(observer, stopped, killed)
        self.assert_announces(observer, stopped, signal.SIGTERM)
        killed.process.kill()
        for gate, options in ((stopped, ()), (killed, ("--http=127.0.0.1:0",))):
            gate.process.wait()
            self.start(*options, port=gate.port)
        self.assert_silent(observer, self.listen())


class SharedAddress(Listening):
    def test_an_address_is_not_announced_while_another_gateway_serves_it(self):
        observer, first, _ = self.listen(), *(self.listen("--sentinel-address=balancer:7") for _ in range(2))
        self.await_watch(observer, types.SimpleNamespace(redis="balancer:7"))
        first.close()
        self.assert_silent(observer)


class Wildcard(Listening):
    has_passwords = True

    def test_the_old_address_is_the_one_that_subscribers_use_now(self):
        add_user()
        observer, gate = self.listen(), self.start("--plaintext", host="0.0.0.0")
        for host in ("127.0.0.1", "127.0.0.5"):
            gate.redis = f"{host}:{gate.port}"
            wire = Wire(gate.redis)
            wire("auth", "ann", "a long secret")
            wire("subscribe", "+switch-master")
            self.await_watch(observer, gate)
        self.assert_announces(observer, gate, signal.SIGTERM)


class Patterns(Listening):
    def test_a_pattern_hears_only_of_gateways_that_serve_sentinel_clients(self):
        """Lettuce subscribes to `*`, but so do applications that know nothing of Sentinel."""
        observer, plain, asked = self.start(), self.start(), self.start()
        wires = [Wire(gate.redis) for gate in (observer, plain, asked)]
        for wire in wires:
            wire("psubscribe", "*")
        until(lambda: Wire(asked.redis)(*ASK) == address(*place(asked.redis)))
        self.await_watch(observer, asked)
        plain.close()
        asked.close()
        self.assertEqual(wires[0].read()[3:], switch(asked, observer)[2:])
        self.assertNotIn(plain.redis, observer.log())


class Unused(Listening):
    def sent_bytes(self):
        before = partition_metric("kv_network_sent_bytes_total")
        time.sleep(2)  # A rate needs real time.
        return partition_metric("kv_network_sent_bytes_total") - before

    def test_a_pattern_hardly_loads_the_nodes_until_some_gateway_serves_sentinel_clients(self):
        observer = self.start()
        wire = Wire(observer.redis)
        wire("psubscribe", "__key*")  # It opens the same watches as `*`.
        idle = self.sent_bytes()
        wire("psubscribe", "*")
        until(lambda: self.sent_bytes() < idle + 2 * REPORT_BYTES)  # Polling would cost four.
        used = self.listen()
        self.await_watch(observer, used)
        used.process.terminate()
        self.assertEqual(wire.read()[3:], switch(used, observer)[2:])


class Successor(Listening):
    def test_a_pattern_hears_of_the_gateway_to_which_the_clients_have_just_failed_over(self):
        observer, first, second = self.start(), self.listen(), self.start()
        wire = Wire(observer.redis)
        wire("psubscribe", "*")
        self.await_watch(observer, first)
        first.process.kill()
        self.assertEqual(wire.read()[3:], switch(first, observer)[2:])
        began, events = time.monotonic(), Wire(second.redis)
        events("subscribe", "+switch-master")
        self.await_watch(observer, second)
        self.assertLess(time.monotonic() - began, 7)  # Rare rounds take 10 s, and miss an end in between.
        second.process.terminate()
        self.assertEqual(wire.read()[3:], switch(second, observer)[2:])


class Unwritten(Listening):
    def test_announcements_need_no_writes(self):
        """So they also work on a standby and with a full disk, and add nothing to a history."""
        observer, stopped, killed = self.listen(), self.listen(), self.listen()
        kvctl("freeze", "", "--yes")
        self.await_watch(observer, stopped, killed)
        self.assert_announces(observer, stopped, signal.SIGTERM)
        self.assert_announces(observer, killed, signal.SIGKILL)
        kvctl("freeze", "", "--off")
        before = ordered_commands()
        time.sleep(2)  # Four rounds pass, which leave no trace to wait for.
        self.assertLess(ordered_commands() - before, 4)


class StoppedGroups(Listening):
    cluster = ("--nodes", 3, "--partitions", 2, "--replicas", 1)

    def leaders(self):
        return [group["leader"] for group in json.loads(kvctl("status", "-o", "json", "--timeout=30s", check=False))["groups"]]

    def test_a_gateway_is_announced_while_any_one_group_is_down(self):
        """A node that resumes finds old heartbeats, which must not cause a second announcement."""
        observer = self.listen()
        for node in self.leaders():
            stopped, killed = self.listen(), self.listen()
            self.await_watch(observer, stopped, killed)
            kvctl("cluster", "pause", node)
            try:
                self.assert_announces(observer, stopped, signal.SIGTERM)
                self.assert_announces(observer, killed, signal.SIGKILL)
            finally:
                kvctl("cluster", "resume", node)
            self.assert_silent(observer)


class BusyThreads(Listening):
    cluster = StoppedGroups.cluster
    leaders = StoppedGroups.leaders

    def test_a_gateway_whose_jobs_all_wait_is_not_announced(self):
        """The look-up of an unknown script takes a thread, for longer than a gateway may be silent."""
        observer, busy = self.listen(), self.listen()
        self.await_watch(observer, busy)
        node = self.leaders()[1]
        kvctl("cluster", "pause", node)
        try:
            with concurrent.futures.ThreadPoolExecutor(48) as pool:
                list(pool.map(lambda number: Wire(busy.redis)("evalsha", f"{number * 7919:040x}", 0), range(48)))
        finally:
            kvctl("cluster", "resume", node)
        self.assert_silent(observer)


class Minority(Listening):
    cluster = ("--nodes", 3, "--partitions", 1)

    def test_a_gateway_that_reaches_no_majority_takes_no_clients(self):
        """From its side of a split network, a healthy gateway is as silent as this frozen one."""
        observer, other = self.listen(), self.listen()
        self.await_watch(observer, other)
        kvctl("cluster", "pause", 2, 3)
        try:
            other.process.send_signal(signal.SIGSTOP)
            until(lambda: "no group answers it" in observer.log() or "has gone" in observer.log())
            self.assertNotIn("has gone", observer.log())
        finally:
            kvctl("cluster", "resume", 2, 3)
        self.assertEqual(observer.events.read(), switch(other, observer))


class Outage(Alone):
    cluster = ("--nodes", 3, "--partitions", 2, "--replicas", 1)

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

    def test_the_gateways_own_closing_is_no_timeout_of_a_blocked_pop(self):
        gate = self.another_gate("--timeout=1s")
        waiter = Wire(gate.redis)
        until(lambda: waiter(*ASK) == address(*place(gate.redis)))
        waiter.send(b"blpop jobs 0\r\n")
        until(lambda: client(gate.redis).info("clients")["blocked_clients"] == 1)
        self.assertIsNone(client(gate.redis).blpop("jobs", 2))  # By now the first pop is run again periodically.
        kvctl("cluster", "pause", 1, 2, 3)
        self.addCleanup(kvctl, "cluster", "resume", 1, 2, 3)
        self.assertEqual(waiter.file.read(), b"")


class Libraries(Alone):
    """The manual's examples run with TLS, as a user with a prefix."""
    has_passwords = True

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
        asked = self.start_gate(ALONE, f"--sentinel-address=localhost:{announced.port}")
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
