"""Job queues at real size, and through an outage. `make redis-apps` runs these."""
import json
import os
import pathlib
import subprocess
import sys

import redis

from rig import Gate, Wire, client, kvctl, place, until
from test_apps import CELERY_WORKER, RQ_WORKER, App


def until_all(count, done):
    """However long it takes, as long as there is progress."""
    while (before := done()) < count:
        until(lambda: done() > before)


class Large(App):
    def run_bullmq(self, name):
        ports = (str(place(address)[1]) for address in (self.started["redis"], self.gate.redis))
        subprocess.run(["node", "large.js", name, *ports], check=True, timeout=600, **self.options)

    def test_bullmq_with_thousands_of_delayed_jobs_due_at_once(self):
        self.run_bullmq("delayed")

    def test_bullmq_removes_a_thousand_jobs_by_age(self):
        self.run_bullmq("aged")

    def test_bullmq_with_a_flow_of_a_thousand_children(self):
        self.run_bullmq("flow")

    def test_bullmq_calls_that_reach_a_limit_change_nothing(self):
        self.run_bullmq("limits")

    def test_rq_releases_hundreds_of_dependents(self):
        from rq import Queue, Retry
        queue = Queue(connection=self.redis)
        first = queue.enqueue("tasks.count_words", "one", retry=Retry(1))
        for _ in range(400):
            queue.enqueue("tasks.count_words", "one two", depends_on=first)
        self.kill_rq_worker(queue, first)
        self.start_worker(*RQ_WORKER, "--worker-class", "rq.SimpleWorker", "--url", "redis://" + self.gate.redis)
        until_all(401, lambda: self.redis.zcard(queue.finished_job_registry.key))
        self.assertEqual((first.get_status(), queue.failed_job_registry.count, queue.deferred_job_registry.count), ("finished", 0, 0))

    def test_rq_calls_that_reach_a_limit_change_nothing(self):
        from rq import Queue
        queue = Queue(connection=self.redis)
        jobs = [Queue.prepare_data("tasks.count_words", ("one",))] * 500
        self.assertRaises(redis.ResponseError, queue.enqueue_many, jobs * 18)
        self.assertEqual(queue.count, 0)
        for _ in range(18):
            queue.enqueue_many(jobs)
        self.assertRaisesRegex(redis.ResponseError, "too many keys", queue.empty)
        self.assertEqual(queue.count, 9000)

    def test_sidekiq_7_with_scheduled_jobs_retries_and_metrics(self):
        self.options["env"]["GEM_PATH"] = os.environ["KV_GEMS"] + ":"
        sidekiq = ["ruby", "-e", "load Gem.bin_path('sidekiq', 'sidekiq')", "--", "-r", "./large.rb"]
        self.run_program("ruby", "-r", "./large.rb", "-e", "CountedJob.perform_async(-1); CountedJob.perform_async(0)")
        self.kill_holder(*sidekiq, "-c", "1")  # It loses the job that it runs, as on Redis, and no other.
        worker = subprocess.Popen(sidekiq, stdout=subprocess.DEVNULL, **self.options)
        self.addCleanup(worker.kill)
        self.run_program("ruby", "-r", "./large.rb", "-e", "CountedJob.perform_bulk((1...2500).map { [_1] });"
                         "(2500...3000).each { CountedJob.perform_in(1, _1) }")
        until_all(3000, lambda: self.redis.llen("done"))
        self.assertEqual(sorted(map(int, self.redis.lrange("done", 0, -1))), list(range(3000)))
        buckets = [word for i in range(26) for word in ("get", "u16", f"#{i}")]  # Sidekiq adds to them with each heartbeat
        until(lambda: sum(sum(self.redis.execute_command("bitfield_ro", key, *buckets)) for key in self.redis.keys("*CountedJob-*")) >= 3000)


class Outage(App):
    cluster = ("--nodes", 3, "--partitions", 2)

    def test_celery_outlives_the_loss_of_the_majority(self):
        address = self.started["redis"]  # it has the default timeout
        os.environ.update(CELERY="1", REDIS_URL=self.url)
        self.options["env"].update(CELERY="1", C_FORCE_ROOT="1", REDIS_URL=self.url)
        check_orphan = self.kill_celery_worker()
        worker = self.start_worker(*CELERY_WORKER, "--concurrency=2")
        check_orphan()

        def run(count):
            results = client(address, db=1)
            wanted = results.dbsize() + count
            self.run_program(sys.executable, "-W", "ignore", "-c", f"from tasks import add\nfor i in range({count}): add.delay(i, i)")
            until_all(wanted, results.dbsize)

        run(1000)
        kvctl("cluster", "kill", 2, 3)
        self.assertEqual(Wire(address)("brpop", "nothing", 25), b"*-1")
        kvctl("cluster", "restart", 2, 3, "--timeout=60s")
        self.assertIsNone(worker.poll())
        run(1000)


class Messenger(App):
    """Symfony's worker ends at any error of its connection, and a supervisor is meant to start it again."""
    cluster = ("--nodes", 3, "--partitions", 1)

    def supervise(self):
        """Returns the numbers of the messages that were handled."""
        for name in ("first", "second"):
            if name not in self.workers or self.workers[name].poll() is not None:
                with self.log.open("a") as log:
                    self.workers[name] = subprocess.Popen(["php", "messenger.php", "consume", "redis://" + self.address, name],
                                                          stdin=self.permits, stdout=log, **self.options)
                self.addCleanup(self.workers[name].wait)
                self.addCleanup(self.workers[name].kill)
        return set(map(int, self.log.read_text().split("\n")[:-1]))

    def test_every_message_is_handled_although_a_worker_a_gateway_and_a_node_are_killed(self):
        gate = Gate(listeners=self.listeners)
        self.addCleanup(gate.process.kill)
        self.address, self.workers, self.log = gate.redis, {}, pathlib.Path(self.work, "handled")
        reading, writing = os.pipe()  # A byte permits one message, so that each fault finds the workers busy.
        self.permits, permit = self.enterContext(open(reading, "rb")), self.enterContext(open(writing, "wb", buffering=0))
        self.run_program("php", "messenger.php", "send", self.url, "0", "399")

        self.kill_holder("php", "messenger.php", "consume", "redis://" + gate.redis, "killed")
        self.assertEqual(self.redis.xpending("messages", "symfony")["consumers"], [{"name": b"killed", "pending": 1}])

        permit.write(bytes(150))
        until_all(50, lambda: len(self.supervise()))
        gate.process.kill()
        self.address = self.gate.redis

        leader, = (member["node"] for member in json.loads(kvctl("status", "-o", "json"))["groups"][1]["members"] if member["role"] == "leader")
        permit.write(bytes(200))
        until_all(200, lambda: len(self.supervise()))
        kvctl("cluster", "kill", leader)

        permit.close()
        until_all(400, lambda: len(self.supervise()))
        self.run_program("php", "messenger.php", "send", self.url, "400", "449")
        until_all(450, lambda: len(self.supervise()))
        until(lambda: self.supervise() and self.redis.xpending("messages", "symfony")["pending"] == 0)
        self.assertEqual(self.supervise(), set(range(450)))
        self.assertEqual([(group["pending"], group["lag"]) for group in self.redis.xinfo_groups("messages")], [(0, 0)])
