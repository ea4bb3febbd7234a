"""The first examples of Redis libraries run unchanged. CI runs Quick, and `make redis-apps` also the others.

Where a library has a worker or a lock, one is killed while it holds a job or the lock."""
import asyncio
import os
import subprocess
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

from apps import heartbeats
from apps.holder import kill_holder
from rig import PATIENCE_S, Case, client, kvctl, place, until

APPS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "apps")
sys.path.append(APPS)

RQ_WORKER = (sys.executable, "-c", "from rq.cli import main; main()", "worker", "--quiet")
CELERY_WORKER = (sys.executable, "-W", "ignore", "-m", "celery", "-A", "tasks", "worker")
LOCK_S = 1


def stop(worker):
    """RQ stops by an exception from its signal handler, which Python ignores inside a destructor."""
    worker.terminate()
    try:
        worker.wait(10)
    except subprocess.TimeoutExpired:
        worker.kill()
        worker.wait()


class App(Case):
    """Producers use the cluster's gateway, and workers another one."""
    listeners = ("redis",)

    def setUp(self):
        self.redis, self.url = client(self.started["redis"]), "redis://" + self.started["redis"]
        self.redis.flushall()
        self.options = {"cwd": APPS, "env": {**os.environ, "REDIS_URL": "redis://" + self.gate.redis, "PYTHONDONTWRITEBYTECODE": "1"}}

    def run_program(self, *words):
        return subprocess.run(words, check=True, timeout=PATIENCE_S, stdout=subprocess.PIPE, text=True, **self.options).stdout

    def start_worker(self, *words):
        worker = subprocess.Popen(words, stdout=subprocess.DEVNULL, **self.options)
        self.addCleanup(stop, worker)
        return worker

    def kill_holder(self, *words):
        return kill_holder(*words, env=self.options["env"])

    def kill_python(self, code):
        """The code takes a job or a lock, with `own` as its client."""
        return self.kill_holder(sys.executable, "-c", "import holder, os, redis, time\nown = redis.from_url(os.environ['REDIS_URL'])\n"
                                f"since = time.time()\n{code}\nholder.hold(since)")

    def kill_rq_worker(self, queue, job):
        """The job is the first of the queue, and may be retried. RQ's timeout is above a minute, so its cleanup is given a later time."""
        self.kill_holder(*RQ_WORKER, "--url", "redis://" + self.gate.redis)
        self.assertEqual((job.get_status(), queue.started_job_registry.get_job_ids(), queue.job_ids), ("started", [job.id], []))
        queue.started_job_registry.cleanup(time.time() + 3600)
        self.assertEqual((job.get_status(), queue.job_ids), ("queued", [job.id]))

    def run_celery(self, expression):
        return self.run_program(sys.executable, "-W", "ignore", "-c", f"from tasks import *\nprint({expression})").strip()

    def kill_celery_worker(self):
        """The next worker to start restores the task. Returns a function that checks its result."""
        task, visibility = self.run_celery("multiply.delay(6, 7).id, VISIBILITY_S").split()
        since = self.kill_holder(*CELERY_WORKER, "--concurrency=1", "--without-mingle", "--hostname=killed")
        until(lambda: time.time() > since + int(visibility))
        return lambda: self.assertEqual(self.run_celery(f"app.AsyncResult('{task}').get()"), "42")

    def run_node(self, name):
        self.run_program("node", "examples.js", name, *(str(place(address)[1]) for address in (self.started["redis"], self.gate.redis)))


class Quick(App):
    def test_the_lock_of_redis_py(self):
        def work(address):
            own = client(address)
            for _ in range(10):
                with own.lock("my-lock", timeout=600, sleep=0.001) as lock:
                    own.set("n", int(own.get("n") or 0) + 1)
                    lock.extend(1)

        list(ThreadPoolExecutor(4).map(work, [self.started["redis"], self.gate.redis] * 2))
        self.assertEqual(self.redis.get("n"), b"40")
        since = self.kill_python(f"own.lock('my-lock', timeout={LOCK_S}).acquire()")
        self.assertTrue(self.redis.lock("my-lock", sleep=0.01).acquire(blocking_timeout=PATIENCE_S))
        self.assertGreaterEqual(time.time(), since + LOCK_S)

    def test_rq(self):
        from rq import Queue, Retry
        queue = Queue(connection=self.redis)
        orphan = queue.enqueue("tasks.count_words", "one two", retry=Retry(1))
        self.kill_rq_worker(queue, orphan)
        self.start_worker(*RQ_WORKER, "--url", "redis://" + self.gate.redis)
        until(lambda: client(self.gate.redis).info()["blocked_clients"] == 1)
        job = queue.enqueue("tasks.count_words", "one two three")
        until(lambda: job.get_status() == "finished")
        self.assertEqual(job.return_value(), 3)
        self.assertEqual((orphan.get_status(), orphan.return_value()), ("finished", 2))

    def maintain(self, queue, job):
        """Sends a job with maintenance, once all workers count as dead."""
        last = self.redis.zrange("app:heartbeats", -1, -1, withscores=True)[0][1]
        until(lambda: time.time() > last + heartbeats.SILENCE_S)
        heartbeats.send(self.redis, queue, job, maintenance=True)
        return sorted(map(int, self.redis.lrange("app:" + queue, 0, -1)))

    def test_maintenance_like_dramatiqs_redelivers_the_jobs_of_killed_workers(self):
        for job in range(15):
            heartbeats.send(self.redis, "default", job)
        for _ in range(3):
            self.kill_python(f"import heartbeats; heartbeats.take(own, '{uuid.uuid4()}', 'default', 5)")
        self.assertEqual(self.redis.llen("app:default"), 0)
        self.assertEqual(self.maintain("default", 15), list(range(16)))
        self.assertEqual(self.redis.keys(), [b"app:default"])

    def test_maintenance_like_dramatiqs_with_more_dead_workers_than_a_script_has_ranges(self):
        other, workers = client(self.gate.redis), [str(uuid.uuid4()).encode() for _ in range(100)]
        for queue, takers in (("default", workers), ("mail", workers[:10])):
            self.redis.rpush("app:" + queue, *range(len(takers)))
            for worker in takers:
                heartbeats.take(other, worker, queue, 1)
        self.assertEqual(self.maintain("default", 100), list(range(101)))
        self.assertCountEqual(self.redis.zrange("app:heartbeats", 0, -1), workers[:10])
        self.assertEqual(self.maintain("mail", 10), list(range(11)))
        self.assertCountEqual(self.redis.keys(), [b"app:default", b"app:mail"])


class Others(App):
    def test_django_redis(self):
        from django.conf import settings
        settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": self.url + "/1"}})
        from django.core.cache import cache
        cache.set("n", 0, timeout=600)
        list(ThreadPoolExecutor(8).map(cache.incr, ["n"] * 200))
        since = self.kill_python("from django.conf import settings; from django.core.cache import cache\n"
                                 f"settings.configure(CACHES={settings.CACHES}); cache.get('n'); since = time.time()\n"
                                 f"cache.lock('somekey', timeout={LOCK_S}).acquire()")
        with cache.lock("somekey", blocking_timeout=PATIENCE_S):
            self.assertGreaterEqual(time.time(), since + LOCK_S)
            cache.set_many({f"foo_{i}": i for i in range(100)})
        self.assertEqual((cache.get("n"), cache.ttl("n") > 0, cache.delete_pattern("foo_*"), self.redis.dbsize()), (200, True, 100, 0))

    def test_reset_of_limits(self):
        from limits import parse, storage, strategies
        here, there = (storage.storage_from_string("redis://" + address) for address in (self.started["redis"], self.gate.redis))
        limit = parse("2/hour")
        self.redis.set("other", 1)
        for strategy in (strategies.FixedWindowRateLimiter, strategies.MovingWindowRateLimiter):
            for user in range(20):
                self.assertEqual([strategy(each).hit(limit, str(user)) for each in (here, there, here)], [True, True, False])
            self.assertEqual((there.reset(), self.redis.keys()), (20, [b"other"]))
            self.assertTrue(strategy(here).test(limit, "0"))

    def test_django_channels(self):
        from channels_redis.core import RedisChannelLayer

        async def chat():
            sender, receiver = (RedisChannelLayer(hosts=[place(address)]) for address in (self.started["redis"], self.gate.redis))
            await sender.send("test_channel", {"type": "hello"})
            self.assertEqual(await receiver.receive("test_channel"), {"type": "hello"})
            channel = await receiver.new_channel()
            await receiver.group_add("chat", channel)
            received = asyncio.ensure_future(receiver.receive(channel))
            await sender.group_send("chat", {"type": "chat.message"})
            self.assertEqual(await received, {"type": "chat.message"})

        asyncio.run(asyncio.wait_for(chat(), PATIENCE_S))

    def test_celery_with_a_queue_above_a_mebibyte(self):
        os.environ.update(CELERY="1", REDIS_URL=self.url)
        self.options["env"].update(CELERY="1", C_FORCE_ROOT="1")
        from tasks import add
        check_orphan = self.kill_celery_worker()
        for i in range(2000):
            add.apply_async((i, i), ignore_result=True)
        self.assertGreater(self.redis.memory_usage("celery"), 2**20)
        self.start_worker(*CELERY_WORKER, "--concurrency=2")
        self.assertEqual(add.delay(4, 4).get(timeout=2 * PATIENCE_S), 8)
        self.assertEqual(self.redis.llen("celery"), 0)
        check_orphan()

    def test_sidekiq(self):
        # Sidekiq loses the job that a killed worker was running, on Redis too. It keeps those that wait.
        self.run_program("ruby", "-r", "./worker.rb", "-e", "HardWorker.perform_async('lost', 0); HardWorker.perform_async('eve', 2)")
        self.kill_holder("sidekiq", "-r", "./worker.rb", "-c", "1")
        self.assertEqual(self.redis.llen("queue:default"), 1)
        self.start_worker("sidekiq", "-r", "./worker.rb")
        self.assertEqual(self.redis.blpop("done")[1], b"eve 2")
        self.run_program("ruby", "-r", "./worker.rb", "-e", "HardWorker.perform_async('bob', 5); HardWorker.perform_in(1, 'ann', 1)")
        self.assertCountEqual([self.redis.blpop("done")[1] for _ in range(2)], [b"bob 5", b"ann 1"])

    def test_php_sessions_with_locking(self):
        settings = ["session.save_handler=redis", "session.save_path=tcp://" + self.gate.redis, "redis.session.locking_enabled=1",
                    "redis.session.lock_retries=-1", "redis.session.lock_expire=60"]
        words = ["php", *(word for each in settings for word in ("-d", each)), "session.php"]
        since = self.kill_holder(*words[:-1], "-d", f"redis.session.lock_expire={LOCK_S}", "session.php")
        self.assertCountEqual(ThreadPoolExecutor(4).map(lambda _: int(self.run_program(*words)), range(12)), range(1, 13))
        self.assertGreaterEqual(time.time(), since + LOCK_S)

    def test_redlock(self):
        self.run_node("redlock")

    def test_rate_limiter_flexible(self):
        self.run_node("limiter")

    def test_bullmq(self):
        self.run_node("bullmq")

    def test_bull(self):
        self.run_node("bull")

    def test_the_sharded_adapter_of_socket_io(self):
        self.run_node("sharded")

    def test_the_adapter_of_socket_io(self):
        self.run_node("socketio")

    def test_plain_redis_benchmark(self):
        report = self.run_program("redis-benchmark", "-p", str(place(self.started["redis"])[1]), "-n", os.environ.get("KV_REQUESTS", "5000"), "--csv")
        self.assertIn("MSET", report.splitlines()[-1])


class Prefixed(App):
    """The applications log in as a user with prefixes. Celery 5.2 cannot put a prefix before the keys of its results."""
    cluster = (*App.cluster, "--secure")

    def setUp(self):
        kvctl("user", "add", "shop", "--role=writer", "--prefix=shop:", "--prefix=celery-task-meta-", "--password", input="secret\n")
        self.options = {"cwd": APPS, "env": {**os.environ, "REDIS_URL": "redis://shop:secret@" + self.gate.redis, "KEY_PREFIX": "shop:",
                                             "CELERY": "1", "C_FORCE_ROOT": "1", "PYTHONDONTWRITEBYTECODE": "1"}}

    def test_bull(self):
        self.run_node("bull")

    def test_celery(self):
        check_orphan = self.kill_celery_worker()
        self.start_worker(*CELERY_WORKER, "--concurrency=1", "--hostname=shop@test")
        self.assertEqual(self.run_celery("add.delay(4, 4).get()"), "8")
        check_orphan()
        self.assertEqual(self.run_celery(f"app.control.ping(limit=1, timeout={PATIENCE_S})"), "[{'shop@test': {'ok': 'pong'}}]")
