"""Jobs go through one queue while a worker, leaders and gateways are killed and a partition is added. KV_JOBS: how many."""
import collections
import json
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import redis

from apps.holder import kill_holder
from rig import Case, Gate, client, kvctl, until

JOBS = int(os.environ.get("KV_JOBS", 3000))
PRODUCERS = CONSUMERS = 8


class Failover(Case):
    cluster = ("--nodes", 3, "--partitions", 2)
    listeners = ("redis",)

    def start_gate(self):
        gate = Gate("--paging=on", listeners=self.listeners)
        self.addCleanup(gate.process.kill)
        return gate

    def send(self, worker, *words):
        """Returns whether the command was executed (None: it may have been), and its reply."""
        try:
            address = self.gates[worker % 2].redis
            own = self.clients.get((threading.get_ident(), address)) or self.clients.setdefault((threading.get_ident(), address), client(address))
            own.connection_pool.release(own.connection_pool.get_connection("ping"))
        except redis.ConnectionError:
            return False, None
        try:
            return True, own.execute_command(*words)
        except redis.ConnectionError:
            return None, None
        except redis.ResponseError as error:
            self.assertRegex(str(error), "^TRYAGAIN|^INDOUBT")
            return None if str(error).startswith("INDOUBT") else False, None

    def produce(self, worker):
        for job in range(worker, JOBS, PRODUCERS):
            until(lambda: job < self.allowed)
            while not (executed := self.send(worker, "lpush", "jobs", b"%200d" % job)[0]):
                self.doubted[job] += executed is None
            self.pushed.append(job)

    def consume(self, worker):
        """The reliable queue of Redis' documentation: a job moves to its consumer's list, so a lost reply loses no job."""
        until(lambda: len(self.pushed) >= JOBS // 10)
        while not self.ended.is_set():
            executed, job = self.send(worker, "blmove", "jobs", f"taken:{worker}", "right", "left", 0.2)
            self.doubts[worker] += executed is None
            if job is not None:
                self.popped.append(int(job))

    def kill_leader(self, group):
        def leaders():
            status = json.loads(kvctl("status", "-o", "json", check=False))
            return [member["node"] for member in status["groups"][group]["members"] if member["role"] == "leader"]

        found = []
        until(lambda: found.extend(leaders()) or found)
        kvctl("cluster", "kill", found[0])
        self.go_on()
        kvctl("cluster", "restart", found[0], "--timeout=60s")

    def kill_gate(self, which):
        killed, self.gates[which] = self.gates[which], self.start_gate()
        killed.process.kill()

    def go_on(self):
        """Lets the producers go on with a share of the jobs, and returns while they are at it."""
        self.allowed += JOBS // 14
        while len(self.pushed) < self.allowed - JOBS // 20:
            before = len(self.pushed)
            until(lambda: len(self.pushed) > before or len(self.pushed) >= self.allowed)

    def test_no_acknowledged_job_is_lost_and_none_is_popped_twice_without_a_doubt(self):
        self.gates, self.clients, self.ended, self.allowed = [self.start_gate(), self.start_gate()], {}, threading.Event(), JOBS // 8
        self.pushed, self.popped, self.doubted, self.doubts = [], [], collections.Counter(), collections.Counter()
        pool = ThreadPoolExecutor(PRODUCERS + CONSUMERS)
        producers = pool.map(self.produce, range(PRODUCERS))
        kill_holder(sys.executable, "-c", f"import holder, redis; redis.from_url('redis://{self.gate.redis}')"
                    ".blmove('jobs', 'taken:killed', 0, 'right', 'left'); holder.hold()")
        consumers = pool.map(self.consume, range(CONSUMERS))
        self.addCleanup(self.ended.set)
        for fault, which in [(self.kill_gate, 0), (self.kill_leader, 1), (self.kill_gate, 1), (self.kill_leader, 2),
                             (lambda _: kvctl("partition", "add", "--timeout=60s"), None), (self.kill_gate, 0), (self.kill_leader, 0), (self.kill_gate, 1)]:
            self.go_on()
            fault(which)
        self.allowed = JOBS
        list(producers)
        own = client(self.gate.redis)
        self.assertIsNotNone(own.lmove("taken:killed", "jobs", "right", "right"))
        while left := own.llen("jobs"):
            until(lambda: own.llen("jobs") < left)
        self.ended.set()
        list(consumers)
        lists = [list(map(int, own.lrange(f"taken:{worker}", 0, -1))) for worker in range(CONSUMERS)]
        taken, popped = collections.Counter(job for each in lists for job in each), collections.Counter(self.popped)
        self.assertEqual(set(taken), set(range(JOBS)))
        self.assertEqual([job for job in taken if taken[job] > 1 + self.doubted[job]], [])
        self.assertEqual(popped - taken, {})
        self.assertLessEqual((taken - popped).total(), self.doubts.total())
        print(f"{JOBS} jobs; {self.doubted.total()} pushes and {self.doubts.total()} pops in doubt; {taken.total() - JOBS} jobs pushed twice")
