"""failover.py NAME PORT...: a Sentinel client with the settings of the manual's table. It keeps writing its gateway's process id to `app:NAME`.

Neither Debian, npm nor conda-forge has Jedis, go-redis or rueidis. Their classes here take the steps of those libraries' sources.
"""
import contextlib
import os
import re
import select
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import redis

from rig import Wire

NAME, SENTINELS = sys.argv[1], [f"127.0.0.1:{port}" for port in sys.argv[2:]]


class Link(Wire):
    def __init__(self, address, timeout_s):
        super().__init__(address)
        self.socket.settimeout(timeout_s)

    def read(self):
        reply = super().read()
        if reply[:1] in (b"", b"-"):
            raise ConnectionError(reply)
        return reply

    def __call__(self, *words):
        """In RESP3, a published message can arrive before any reply."""
        reply = super().__call__(*words)
        while reply[:2] == [b">", b"$message"]:
            reply = self.read()
        return reply

    def master(self):
        return b":".join(word[1:] for word in self("sentinel", "get-master-addr-by-name", "kv")[1:]).decode()

    def write_pid(self):
        self("set", "app:" + NAME, re.search(rb"process_id:(\d+)", self("info", "server"))[1])


def repeat(step, pause_s):
    while True:
        with contextlib.suppress(OSError, redis.RedisError):
            step()
        time.sleep(pause_s)  # The application's own pace, or its library's pause before a retry.


def in_background(step, pause_s):
    threading.Thread(target=repeat, args=(step, pause_s), daemon=True).start()


class Jedis:
    """JedisSentinelPool has a thread for each sentinel, which asks once and then only listens. A failed command changes nothing."""

    def __init__(self):
        for address in reversed(SENTINELS):  # The last answer counts, and the test wants the first gateway.
            listening = threading.Event()
            in_background(lambda address=address, listening=listening: self.listen(address, listening), 5)
            listening.wait()

    def listen(self, address, listening):
        link = Link(address, 2)
        self.master = link.master()
        link("subscribe", "+switch-master")
        listening.set()
        link.socket.settimeout(None)
        while True:
            name, _, _, host, port = link.read()[3][1:].decode().split(" ")
            if name == "kv":
                self.master = f"{host}:{port}"

    def __call__(self):
        Link(self.master, 2).write_pid()


class GoRedis:
    """For each new connection, it asks its last sentinel twice. It then asks all at once, and waits for all."""
    TIMEOUT_S = 7

    def __init__(self):
        self.sentinel, self.link = SENTINELS[0], None

    def ask(self, address):
        with contextlib.suppress(OSError):
            return Link(address, self.TIMEOUT_S).master()

    def __call__(self):
        link, self.link = self.link, None
        if not link:
            master = self.ask(self.sentinel) or self.ask(self.sentinel)
            if not master:
                with ThreadPoolExecutor() as pool:
                    answers = [pair for pair in zip(SENTINELS, pool.map(self.ask, SENTINELS)) if pair[1]]
                if not answers:
                    raise ConnectionError("all sentinels are unreachable")
                self.sentinel, master = answers[0]
            link = Link(master, self.TIMEOUT_S)
        link.write_pid()
        self.link = link


class Rueidis:
    """It listens to one sentinel, and searches again when that connection fails. Only Sentinel.Dialer.KeepAlive makes it send PINGs there."""
    KEEP_ALIVE_S, DIAL_S, WRITE_S = 1, 2, 10

    def __init__(self):
        self.sentinels, self.link = list(SENTINELS), None
        in_background(self.listen, 0.01)

    def dial(self, address):
        link = Link(address, self.DIAL_S)
        link("hello", 3)
        link("client", "tracking", "on", "optin")
        link.socket.settimeout(self.WRITE_S)
        return link

    def listen(self):
        self.sentinels.append(address := self.sentinels.pop(0))
        link = self.dial(address)
        for channel in ("+sentinel", "+slave", "-sdown", "+sdown", "+switch-master", "+reboot"):
            link("subscribe", channel)
        link("sentinel", "sentinels", "kv")
        master = self.dial(link.master())
        assert master("role")[1] == b"$master"
        self.link = master
        while True:
            if not select.select([link.socket], [], [], self.KEEP_ALIVE_S)[0]:
                link.send(b"PING\r\n")
            link.read()

    def __call__(self):
        if self.link:
            self.link.write_pid()


def master_of_redis_py():
    return redis.Sentinel([address.split(":") for address in SENTINELS], sentinel_kwargs={"socket_timeout": 2}).master_for("kv", socket_timeout=10)


def redis_py():
    master = master_of_redis_py()
    return lambda: master.set("app:" + NAME, master.info("server")["process_id"])


def celery():
    """A worker is this program's child. The task writes what the producer has sent, so both must have moved."""
    from celery import Celery
    from kombu.exceptions import OperationalError

    app = Celery(NAME, broker=";".join("sentinel://" + address for address in SENTINELS))
    app.conf.task_default_queue = NAME
    app.conf.broker_transport_options = {"master_name": "kv", "socket_timeout": 10, "sentinel_kwargs": {"socket_timeout": 2}}
    master = master_of_redis_py()

    @app.task(name="write")
    def task(pid):
        master.set("app:" + NAME, pid)

    if os.fork() == 0:
        app.worker_main(["--quiet", "worker", "--concurrency=1", "--without-mingle", "--loglevel=" + os.environ.get("CELERY_LOG", "fatal")])

    def produce():
        with contextlib.suppress(OperationalError):
            task.delay(master.info("server")["process_id"])

    return produce


repeat({"redis-py": redis_py, "celery": celery, "jedis": Jedis, "go-redis": GoRedis, "rueidis": Rueidis}[NAME](), 0.1)
