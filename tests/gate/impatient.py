"""The callers of impatient.sh. They arrive at a fixed rate, close their connection after their patience, and try again twice."""
import collections
import json
import os
import random
import re
import select
import socket
import subprocess
import time
import unittest

import zmq

from rig import PATIENCE_S, Gate, Wire, pack, place, program, until

KEYS = 300
TRIES = 3
CAPACITY_S, BURST_S, RECOVERY_S, CALM_S = 4, 10, 10, 6
BURST, CALM = 3.5, 0.5  # of the capacity
RUNS = 3  # a stall of the machine can spoil one; without shedding, all fail
PAIRS = [(f"k{i:03}", os.urandom(45000).hex().encode()) for i in range(KEYS)]


def http(target, body=b""):
    return f"{target} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body


def reply_size(start):
    """The size of a good Redis or HTTP reply that starts with these bytes; 0 for an error; None if it is too early to tell."""
    if start.startswith(b"*2\r\n"):  # two values of one size
        first = reply_size(start[4:])
        return first and 4 + 2 * first
    found = re.match(rb"\+OK\r\n()|\$(\d+)\r\n|HTTP/1.1 2.*?Content-Length: (\d+).*?\r\n\r\n", start, re.S)
    if found:
        return found.end() + (int(found[2]) + 2 if found[2] else int(found[3] or 0))
    return 0 if re.match(rb"-|HTTP/1.1 [^2]", start) else None


class Call:
    def __init__(self, request):
        self.request, self.began, self.answered, self.tries = request, time.monotonic(), float("inf"), 0


class Callers:
    """Plain sockets, because the callers must keep their pace on a busy machine. Each try has a connection of its own."""

    def __init__(self, address, requests, patience_s, tries=TRIES):
        self.address, self.requests, self.patience_s, self.tries = place(address), requests, patience_s, tries
        self.poll, self.calls, self.running, self.scratch = select.epoll(), [], collections.OrderedDict(), bytearray(2**18)

    def begin(self, call=None):
        if call is None:
            call = Call(random.choice(self.requests))
            self.calls.append(call)
        call.socket = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        call.socket.connect_ex(self.address)
        call.unsent, call.start, call.received, call.until = memoryview(call.request), b"", 0, time.monotonic() + self.patience_s
        call.tries += 1
        self.running[call.socket.fileno()] = call
        self.poll.register(call.socket, select.EPOLLOUT)

    def end(self, call, answered):
        del self.running[call.socket.fileno()]
        call.socket.close()
        if answered:
            call.answered = time.monotonic()
        elif call.tries < self.tries:
            self.begin(call)

    def advance(self, call):
        if call.unsent:
            call.unsent = call.unsent[call.socket.send(call.unsent):]
            self.poll.modify(call.socket, select.EPOLLOUT if call.unsent else select.EPOLLIN)
            return
        count = call.socket.recv_into(self.scratch)
        call.start, call.received = (call.start + self.scratch[:min(count, 1000)])[:1000], call.received + count
        size = reply_size(call.start)
        if count == 0 or (size is not None and call.received >= size):
            self.end(call, answered=bool(count and size))

    def turn(self):
        for call in [self.running[number] for number, _ in self.poll.poll(0.005)]:
            try:
                self.advance(call)
            except ConnectionError:
                self.end(call, answered=False)
        while self.running and (oldest := next(iter(self.running.values()))).until < time.monotonic():
            self.end(oldest, answered=False)

    def run(self, seconds, is_due):
        """Begin calls while is_due(time so far) holds, and see them all through."""
        began = time.monotonic()
        while (now := time.monotonic() - began) < seconds or self.running:
            while now < seconds and is_due(now):
                self.begin()
            self.turn()
        return began


def closed_loop(address, requests, count, seconds):
    callers = Callers(address, requests, PATIENCE_S, tries=1)
    began = callers.run(seconds, lambda _: len(callers.running) < count)
    return [call.answered - began for call in callers.calls]


def links_are_quiet():
    """After an earlier load, followers may still catch up, and the capacity would seem lower."""
    def carried():
        with open("/proc/net/dev") as file:
            return sum(int(line.split(":")[1].split()[0]) for line in file if "to-" in line)

    before = carried()
    time.sleep(0.5)  # for a rate
    return carried() - before < 100000


def story(address, requests, patience_s):
    """The part of the capacity that is answered in the burst, and the part of the later load that is at its first try."""
    until(links_are_quiet)
    answers = closed_loop(address, requests, 12, CAPACITY_S)
    capacity = len(answers) / max(answers)
    callers = Callers(address, requests, patience_s)
    began = callers.run(BURST_S + RECOVERY_S + CALM_S,
                        lambda now: len(callers.calls) < capacity * (BURST * min(now, BURST_S) + CALM * max(now - BURST_S, 0)))
    in_burst = sum(call.answered < began + BURST_S for call in callers.calls)
    later = [call.tries == 1 for call in callers.calls if call.began >= began + BURST_S + RECOVERY_S]
    print(f"capacity {capacity:.0f}/s; answered {in_burst / BURST_S:.0f}/s in the burst, and {sum(later)} of {len(later)} later", flush=True)
    if capacity < 10 or not later:  # less than one node can replicate
        return 0, 0
    return in_burst / (capacity * BURST_S), sum(later) / len(later)


class Impatient(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.gate = Gate(listeners=("redis", "http"))
        cls.addClassCleanup(cls.gate.close)
        wire = Wire(cls.gate.redis)
        for i in range(0, KEYS, 5):
            wire.send(b"".join(pack("set", *pair) for pair in PAIRS[i:i + 5]))
            assert {wire.read() for _ in range(5)} == {b"+OK"}

    def assert_overload_ends(self, address, requests):
        print(self.id(), flush=True)
        for _ in range(RUNS):
            in_burst, later = story(address, requests, patience_s=1)
            if in_burst >= 0.6 and later >= 0.9:
                return
        self.fail(f"answered in time: {in_burst:.0%} of the capacity in the burst, and {later:.0%} of the load after it")

    def test_redis_writes(self):
        self.assert_overload_ends(self.gate.redis, [pack("set", *pair) for pair in PAIRS])

    def test_redis_reads(self):
        self.assert_overload_ends(self.gate.redis, [pack("get", key) for key, _ in PAIRS])

    def test_redis_writes_to_two_partitions(self):
        halves = [(key, value[:len(value) // 2]) for key, value in PAIRS]
        self.assert_overload_ends(self.gate.redis, [pack("mset", *a, *b) for a, b in zip(halves, halves[1:])])

    def test_redis_reads_of_two_partitions(self):
        self.assert_overload_ends(self.gate.redis, [pack("mget", a[0], b[0]) for a, b in zip(PAIRS, PAIRS[1:])])

    def test_http_writes(self):
        self.assert_overload_ends(self.gate.http, [http("PUT /v1/keys/" + key, value) for key, value in PAIRS])

    def test_http_reads(self):
        self.assert_overload_ends(self.gate.http, [http("GET /v1/keys/" + key) for key, _ in PAIRS])

    def test_http_listings_recover(self):
        """During the burst, their JSON makes the gateway's CPU the limit on a busy machine."""
        requests = [http("GET /v1/keys?limit=1&prefix=" + key) for key, _ in PAIRS]
        self.assertTrue(any(story(self.gate.http, requests, patience_s=2)[1] >= 0.9 for _ in range(RUNS)))

    def test_the_writes_of_redis_clients_that_have_gone_are_executed(self):
        gate = Gate("--timeout=5m", listeners=("redis",))
        self.addCleanup(gate.close)
        closed_loop(gate.redis, [pack("set", *pair) for pair in PAIRS], 40, 3)  # its windows limit now
        for key, value in PAIRS[:60]:
            with socket.create_connection(place(gate.redis)) as caller:
                caller.sendall(pack("set", "gone-" + key, value) + pack("incr", "gone"))
        wire = Wire(gate.redis)
        until(lambda: wire("get", "gone") == b"$60")
        self.assertEqual([wire("strlen", "gone-" + key) for key, _ in PAIRS[:60]], [b":%d" % len(value) for _, value in PAIRS[:60]])

    def test_patient_callers_do_not_starve(self):
        """The line is a second or two long, for longer than the gateway's timeout."""
        requests = [pack("set", *pair) for pair in PAIRS]
        self.assertTrue(any(max(closed_loop(self.gate.redis, requests, 40, 8)) < float("inf") for _ in range(RUNS)))


class ZeroMQ(unittest.TestCase):
    """The callers state no timeout, and send at a fixed rate."""

    def setUp(self) -> None:
        self.gate = Gate(listeners=("zeromq",))
        self.addCleanup(self.gate.close)
        self.context = zmq.Context()
        self.context.max_sockets = 8192
        self.addCleanup(self.context.destroy, 0)

    def connect(self) -> zmq.Socket:
        dealer = self.context.socket(zmq.DEALER)
        dealer.linger, dealer.sndhwm, dealer.rcvtimeo = 0, 0, 1000 * PATIENCE_S
        dealer.connect(self.gate.zeromq)
        return dealer

    @staticmethod
    def put(dealer: zmq.Socket, number: int) -> None:
        key, value = PAIRS[0]  # With more partitions, JSON would make the CPU the limit on a busy machine.
        dealer.send(b'{"id":%d,"op":"put","key":"%s","value":"%s"}' % (number, key.encode(), value))

    def capacity(self, dealer: zmq.Socket) -> float:
        until(links_are_quiet)
        began, count, depth = time.monotonic(), 100, 8
        for number in range(count + depth):
            if number >= depth:
                dealer.recv()
            if number < count:
                self.put(dealer, number)
        return count / (time.monotonic() - began)

    def story(self, leaves: bool) -> bool:
        """A caller that leaves has a socket for each try. The others share one, and try once."""
        shared, poller, patience_s = self.connect(), zmq.Poller(), 2
        capacity = self.capacity(shared)
        calls: list[Call] = []
        running: dict[zmq.Socket, tuple[int, float]] = {}

        def begin(number: int) -> None:
            dealer = self.connect() if leaves else shared
            poller.register(dealer, zmq.POLLIN)
            running[dealer] = number, time.monotonic() + patience_s
            calls[number].tries += 1
            self.put(dealer, number)

        began, seconds = time.monotonic(), BURST_S + RECOVERY_S + CALM_S
        while (now := time.monotonic() - began) < seconds + patience_s:
            while now < seconds and len(calls) < capacity * (BURST * min(now, BURST_S) + CALM * max(now - BURST_S, 0)):
                calls.append(Call(None))
                begin(len(calls) - 1)
            for dealer, _ in poller.poll(10):
                if (answer := dealer.recv_json())["status"] == "ok":
                    calls[answer["id"]].answered = time.monotonic()
            for dealer, (number, due) in list(running.items()):
                if leaves and min(due, calls[number].answered) <= time.monotonic():
                    del running[dealer]
                    poller.unregister(dealer)
                    dealer.close()
                    if calls[number].answered > due and calls[number].tries < TRIES:
                        begin(number)
        later = [call.answered < call.began + patience_s for call in calls if call.began >= began + BURST_S + RECOVERY_S]
        print(f"{self.id()}: capacity {capacity:.0f}/s; answered {sum(later)} of {len(later)} later", flush=True)
        for dealer in {shared, *running}:
            dealer.close()
        return capacity >= 8 and sum(later) >= 0.9 * len(later)

    def test_a_create_and_an_mput_stay_behind_the_writes_that_wait(self) -> None:
        dealer, key, count = self.connect(), PAIRS[0][0], 40
        for number in range(3 * count):
            self.put(dealer, number)
            if number >= count:
                dealer.recv()
        dealer.send_json({"id": "delete", "op": "delete", "key": key, "timeout_ms": 60000})
        dealer.send_json({"id": "create", "op": "create", "key": key, "value": "", "timeout_ms": 60000})
        dealer.send_json({"id": "mput", "op": "mput", "pairs": {name: "" for name, _ in PAIRS}, "timeout_ms": 60000})
        answers = {answer["id"]: answer["status"] for answer in (dealer.recv_json() for _ in range(count + 3))}
        self.assertEqual((answers["delete"], answers["create"]), ("ok", "ok"))

    def test_overload_by_one_socket_ends(self) -> None:
        self.assertTrue(any(self.story(leaves=False) for _ in range(RUNS)))

    def test_overload_by_callers_that_leave_ends(self) -> None:
        self.assertTrue(any(self.story(leaves=True) for _ in range(RUNS)))


class Library(unittest.TestCase):
    """Callers of libkv state a timeout of 2 s, and stay connected. KV_RELEASED has an older release to take them from."""

    def bench(self, *options):
        released = os.environ.get("KV_RELEASED")
        words = [os.path.join(released, "bin/kvbench") if released else program("kvbench"), "run", "-o", "json"]
        words += ["--records", "200", "--value-bytes", "90000", *map(str, options)]
        return subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)

    def story(self, *workload):
        until(links_are_quiet)
        closed = self.bench(*workload, "--no-load", "--clients", 12, "--timeout", "60s", "--seconds", CAPACITY_S)
        capacity = json.loads(closed.communicate()[0])["run"]["throughput"]
        common = (*workload, "--no-load", "--clients", 1000, "--connections", 4, "--timeout", "2s", "--arrivals", "constant")
        runs = [self.bench(*common, "--rate", round(capacity * CALM), "--seconds", BURST_S + RECOVERY_S + CALM_S),
                self.bench(*common, "--rate", round(capacity * (BURST - CALM)), "--seconds", BURST_S, "--seed", 2)]
        calm, burst = [json.loads(run.communicate()[0])["run"]["timeline"] for run in runs]
        in_burst = sum(second["operations"] - second["failed"] for second in calm[:BURST_S] + burst[:BURST_S])
        later = sum(second["operations"] - second["failed"] for second in calm[BURST_S + RECOVERY_S:])
        print(f"capacity {capacity:.0f}/s; answered {in_burst / BURST_S:.0f}/s in the burst, and {later / CALM_S:.0f}/s later", flush=True)
        return in_burst / (capacity * BURST_S), later / (round(capacity * CALM) * CALM_S)

    def test_overload_ends(self):
        if "KV_RELEASED" in os.environ and not os.path.exists(os.environ["KV_RELEASED"] + "/bin/kvbench"):
            self.skipTest("the release cannot be built without the repository's history")
        loader = self.bench("--workload", "put", "--load-only", "--clients", 4, "--timeout", "60s")
        loader.communicate()
        self.assertEqual(loader.returncode, 0)
        for workload in (["put"], ["get"], ["put", "--multi", 100]):
            with self.subTest(workload):
                print(*workload, flush=True)
                results = (self.story("--workload", *workload) for _ in range(RUNS))
                self.assertTrue(any(in_burst >= 0.6 and later >= 0.9 for in_burst, later in results))
