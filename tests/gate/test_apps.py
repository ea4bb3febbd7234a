"""The first examples of Redis libraries run unchanged. `make test` runs Quick, and `make redis-apps` also the others."""
import asyncio
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from rig import PATIENCE_S, Case, client, place, until

APPS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "apps")
sys.path.append(APPS)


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

    def test_rq(self):
        from rq import Queue
        self.start_worker(sys.executable, "-c", "from rq.cli import main; main()", "worker", "--quiet", "--url", "redis://" + self.gate.redis)
        until(lambda: client(self.gate.redis).info()["blocked_clients"] == 1)
        job = Queue(connection=self.redis).enqueue("tasks.count_words", "one two three")
        until(lambda: job.get_status() == "finished")
        self.assertEqual(job.return_value(), 3)


class Others(App):
    def test_django_redis(self):
        from django.conf import settings
        settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": self.url + "/1"}})
        from django.core.cache import cache
        cache.set("n", 0, timeout=600)
        list(ThreadPoolExecutor(8).map(cache.incr, ["n"] * 200))
        with cache.lock("somekey"):
            cache.set_many({f"foo_{i}": i for i in range(100)})
        self.assertEqual((cache.get("n"), cache.ttl("n") > 0, cache.delete_pattern("foo_*"), self.redis.dbsize()), (200, True, 100, 0))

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
        for i in range(2000):
            add.apply_async((i, i), ignore_result=True)
        self.assertGreater(self.redis.memory_usage("celery"), 2**20)
        self.start_worker(sys.executable, "-W", "ignore", "-m", "celery", "-A", "tasks", "worker", "--concurrency=2")
        self.assertEqual(add.delay(4, 4).get(timeout=2 * PATIENCE_S), 8)
        self.assertEqual(self.redis.llen("celery"), 0)

    def test_sidekiq(self):
        self.start_worker("sidekiq", "-r", "./worker.rb")
        self.run_program("ruby", "-r", "./worker.rb", "-e", "HardWorker.perform_async('bob', 5); HardWorker.perform_in(1, 'ann', 1)")
        self.assertCountEqual([self.redis.blpop("done")[1] for _ in range(2)], [b"bob 5", b"ann 1"])

    def test_php_sessions_with_locking(self):
        settings = ["session.save_handler=redis", "session.save_path=tcp://" + self.gate.redis, "redis.session.locking_enabled=1",
                    "redis.session.lock_retries=-1", "redis.session.lock_expire=60"]
        words = ["php", *(word for each in settings for word in ("-d", each)), "session.php"]
        self.assertCountEqual(ThreadPoolExecutor(4).map(lambda _: int(self.run_program(*words)), range(12)), range(1, 13))

    def run_node(self, name):
        self.run_program("node", "examples.js", name, *(str(place(address)[1]) for address in (self.started["redis"], self.gate.redis)))

    def test_redlock(self):
        self.run_node("redlock")

    def test_rate_limiter_flexible(self):
        self.run_node("limiter")

    def test_bullmq(self):
        self.run_node("bullmq")

    def test_the_adapter_of_socket_io(self):
        self.run_node("socketio")

    def test_plain_redis_benchmark(self):
        report = self.run_program("redis-benchmark", "-p", str(place(self.started["redis"])[1]), "-n", os.environ.get("KV_REQUESTS", "5000"), "--csv")
        self.assertIn("MSET", report.splitlines()[-1])
