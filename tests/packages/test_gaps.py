"""The gap that locks leave for a move fails no lock on a free key, and no client's locks starve a move. [lock-waits.md, LG2, LG5 and LG6]

Each class has a cluster of its own, because a cluster rests after each gap.
"""
import concurrent.futures
import itertools
import json
import subprocess
import threading
import time

from harness import Stage, drivers_of_checkout, exchange
from rig import PATIENCE_S, TIMED, Case, kvctl, program, until

PROMPT_S = 0.9  # A gap lasts for 2 s.


class Gaps(Case):
    listeners = ("http",)
    cluster = (*Case.cluster, "--tags")

    def clients(self):
        drivers = drivers_of_checkout(self.work + "/drivers")
        clients = {name: self.enterContext(Stage(driver, self.gate, name)).client() for name, driver in drivers.items()}
        for client in clients.values():
            client.get(key="ready")
        return clients

    def post(self, key, **fields):
        status, body, _ = exchange(self.gate.http, "POST", "/v1/locks", json.dumps({"key": key, "ttl": 600, **fields}))
        self.assertEqual(status, 201, body)
        return json.loads(body)["lock_token"]

    def unlock(self, token):
        self.assertEqual(exchange(self.gate.http, "DELETE", "/v1/locks/" + token)[0], 200)

    def refuse_delete(self, times):
        for _ in range(times):
            self.assertEqual(subprocess.run([program("kvctl"), "delete", "--prefix", "gap/", "--atomic"], capture_output=True).returncode, 4)

    def open_gap(self):
        oldest = self.post("gap/oldest")
        self.refuse_delete(3)
        self.unlock(oldest)

    def expect_grants(self, prompt, delayed):
        """Ask for all locks at once. A delayed one shows that the gap was open."""
        def seconds_of(take):
            began = time.monotonic()
            granted = take()
            self.assertNotIsInstance(granted, dict)  # That is a driver's error.
            return time.monotonic() - began

        with concurrent.futures.ThreadPoolExecutor(len(prompt) + len(delayed)) as threads:
            futures = {name: threads.submit(seconds_of, take) for name, take in {**prompt, **delayed}.items()}
        seconds = {name: future.result() for name, future in futures.items()}
        if TIMED:
            self.assertEqual({name for name in seconds if seconds[name] < PROMPT_S}, set(prompt), seconds)


def package_locks(clients, **options):
    return {name: lambda name=name, client=client: client.lock(keys=["gap/" + name], ttl=600, **options) for name, client in clients.items()}


class First(Gaps):
    def test_a_gap_delays_only_locks_that_can_wait_for_its_end(self):
        prompt = {**package_locks(self.clients(), wait=0, **({"timeout": 1} if TIMED else {})),
                  "no wait": lambda: self.post("gap/plain"),
                  "300 ms": lambda: self.post("gap/short", wait_ms=300),
                  "--no-wait": lambda: kvctl("lock", "gap/try", "--no-wait"),
                  "--timeout": lambda: kvctl("lock", "gap/hasty", "--timeout", "1s" if TIMED else "60s")}
        oldest, _ = self.post("gap/oldest"), self.post("gap/younger")
        self.refuse_delete(3)
        self.unlock(oldest)
        self.expect_grants(prompt, {"patient": lambda: kvctl("lock", "gap/patient", "--timeout", "60s")})


class Strict(Gaps):
    def test_a_strict_gap_delays_no_first_try_beyond_its_callers_time(self):
        prompt = {**package_locks(self.clients(), wait=0, timeout=1 if TIMED else 60), "300 ms": lambda: self.post("gap/short", wait_ms=300),
                  "--timeout": lambda: kvctl("lock", "gap/hasty", "--timeout", "1s" if TIMED else "60s")}

        def willing(gate, key):
            headers = {"Content-Type": "application/json", "Kv-Would-Wait": "1", "Kv-Queue": "500"}
            return exchange(gate.http, "POST", "/v1/locks", json.dumps({"key": key, "ttl": 600}), headers)[0]

        if TIMED:  # No gap can refuse the attempts of this gateway, so they must pass.
            hasty = self.another_gate("--timeout", "2900ms")
            prompt["hasty gateway"] = lambda: self.assertEqual(willing(hasty, "gap/passing"), 201)
        self.open_gap()
        self.post("gap/newer")
        self.refuse_delete(1)
        if TIMED:  # A caller that would wait is refused, however short its attempts are.
            self.assertEqual(willing(self.gate, "gap/willing"), 409)
        self.expect_grants(prompt, {"no wait": lambda: self.post("gap/plain"), "30 s": lambda: self.post("gap/long", wait_ms=30000)})


class Moves(Gaps):
    def overlap(self, client, name, busy, **options):
        """Take the next lock before the last one ends, unless it is delayed."""
        held = client.submit("lock", keys=[f"{{t}}/{name}"], ttl=600, **options).result(PATIENCE_S)
        for number in itertools.takewhile(lambda _: busy.is_set(), itertools.count()):
            following = client.submit("lock", keys=[f"{{t}}/{name}{number}"], ttl=600, **options)
            concurrent.futures.wait([following], timeout=0.3)
            client.submit("release", lock=held).result(PATIENCE_S)
            held = following.result(PATIENCE_S)
            self.assertNotIsInstance(held, dict)
            self.turns[name] = number
        client.submit("release", lock=held).result(PATIENCE_S)

    def test_a_tag_moves_beside_overlapping_locks_of_the_packages(self):
        clients, busy = self.clients(), threading.Event()
        kvctl("put", "{t}/data", "1")
        for options in {"wait": 60}, {"wait": 0}:
            with self.subTest(**options), concurrent.futures.ThreadPoolExecutor(len(clients)) as threads:
                self.turns = dict.fromkeys(clients, 0)
                busy.set()
                workers = [threads.submit(self.overlap, client, name, busy, **options) for name, client in clients.items()]
                try:
                    until(lambda: all(self.turns.values()))
                    target = "2" if kvctl("where", "{t}/data").split()[1] == "1" else "1"
                    kvctl("move", "--tag", "{t}", "--to", target, "--yes", "--timeout", "60s")
                finally:
                    busy.clear()
                for worker in workers:
                    worker.result()


class Overlaps(Gaps):
    def setUp(self):
        super().setUp()
        self.gate = self.another_gate()  # A first attempt has only the default timeout.

    def age_ms(self, prefix):
        locks = json.loads(exchange(self.gate.http, "GET", "/v1/locks")[1])["result"]
        return max((lock["age_ms"] for lock in locks if prefix in str(lock)), default=0)

    def move_beside(self, workers, seconds):
        """A worker is a function that takes a lock, and one that releases it. The workers begin in turn, so their locks always overlap."""
        def repeat(name, take, release):
            for number in itertools.takewhile(lambda _: not done.is_set(), itertools.count()):
                held = take(f"{{t}}/{name}/{number}")
                self.assertNotIsInstance(held, dict)
                done.wait(seconds)
                release(held)

        done, jobs = threading.Event(), []
        kvctl("put", "{t}/data", "1")
        with concurrent.futures.ThreadPoolExecutor(len(workers)) as threads:
            try:
                for name, worker in enumerate(workers):
                    jobs.append(threads.submit(repeat, name, *worker))
                    until(lambda name=name: self.age_ms(f"{{t}}/{name}/") >= 1000 * seconds / len(workers))
                target = "2" if kvctl("where", "{t}/data").split()[1] == "1" else "1"
                kvctl("move", "--tag", "{t}", "--to", target, "--yes", "--timeout", "3m")
            finally:
                done.set()
            for job in jobs:
                job.result()


class LongLocks(Overlaps):
    def test_a_tag_moves_beside_locks_of_six_seconds(self):
        self.move_beside([(lambda key: self.post(key, wait_ms=100000), self.unlock)] * 4, 6)


class PackageLocks(Overlaps):
    def test_a_tag_moves_beside_locks_of_six_seconds(self):
        self.move_beside([(lambda key, client=client: client.submit("lock", keys=[key], ttl=600, wait=100).result(PATIENCE_S),
                           lambda held, client=client: client.submit("release", lock=held).result(PATIENCE_S))
                          for client in self.clients().values()], 6)
