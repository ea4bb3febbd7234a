"""What the tests of kvgate share: a cluster with its gate, more gates, and the Redis protocol byte by byte. KV_BIN has the programs."""
import json
import os
import pathlib
import shutil
import socket
import subprocess
import tempfile
import time
import unittest
import unittest.mock
import urllib.request

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

PATIENCE_S = 60 * int(os.environ.get("KV_PATIENCE", 1))
# False if the machine may be too busy for checks of a duration, a rate or peak memory.
TIMED = os.environ.get("KV_TIMED") != "0"


def program(name):
    return os.path.join(os.environ["KV_BIN"], name)


def until(condition, pause_s=0.01):
    end = time.monotonic() + PATIENCE_S
    while not condition():
        if time.monotonic() >= end:
            raise TimeoutError("the condition did not come true")
        time.sleep(pause_s)


def place(address):
    host, port = address.split("//")[-1].rsplit(":", 1)
    return host, int(port)


def pack(*words):
    words = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


class Wire:
    """A connection on which a reply is its line, b"$" and a string, or a list of its type and its elements."""

    def __init__(self, address):
        local = address.startswith("/")
        self.socket = socket.socket(socket.AF_UNIX if local else socket.AF_INET)
        self.socket.settimeout(PATIENCE_S)
        self.socket.connect(address if local else place(address))
        self.file = self.socket.makefile("rb")
        self.send = self.socket.sendall

    def read(self):
        line = self.file.readline()[:-2]
        kind = line[:1]
        if kind == b"$" and line != b"$-1":
            return kind + self.file.read(int(line[1:]) + 2)[:-2]
        if kind in (b"*", b"~", b">", b"%") and line != b"*-1":
            return [kind] + [self.read() for _ in range(int(line[1:]) * (2 if kind == b"%" else 1))]
        return line

    def __call__(self, *words):
        self.send(pack(*words))
        return self.read()


class Gate:
    """One more gate; it has to end in order, which under sanitizers means without leaks."""

    def __init__(self, *options, listeners=("redis", "http", "zeromq"), environment=(), **more):
        if not {"--plaintext", "--tls-cert"} & set(options):
            options = (*os.environ.get("KVGATE_OPTIONS", "").split(), *options)
        cluster = pathlib.Path(dict(environment).get("KV_CLUSTER", os.environ.get("KV_CLUSTER", "")))
        # As the manual says. An anonymous user would need a permission, so those gateways test an admin's identity.
        if (cluster / "gate/role").exists() and not any(str(option).startswith(("--id", "--an", "--cl", "--e")) for option in options) \
                and not {**os.environ, **dict(environment)}.get("KV_IDENTITY"):
            options = (f"--identity={cluster}/keys/user-gateway.pem", *options)
        self.process = subprocess.Popen([program("kvgate"), *options, *(f"--{listener}=127.0.0.1:0" for listener in listeners)],
                                        stdout=subprocess.PIPE, text=True, env={**os.environ, **dict(environment)}, **more)
        for _ in listeners:
            setattr(self, *self.process.stdout.readline().split())

    def resident_bytes(self):
        with open(f"/proc/{self.process.pid}/statm") as file:
            return int(file.read().split()[1]) * os.sysconf("SC_PAGESIZE")

    def close(self):
        self.process.terminate()
        assert self.process.wait(PATIENCE_S) == 0


def kvctl(*words, **options):
    return subprocess.run([program("kvctl"), *map(str, words)], stdout=subprocess.PIPE, text=True, **{"check": True, **options}).stdout.strip()


def current_metrics():
    """The first node's metrics, with all that it has done so far. They show a copy that is renewed periodically, so wait for the next."""
    def read():
        with urllib.request.urlopen(monitor + "/metrics") as answer:
            return answer.read().decode().splitlines()

    def received(lines):
        return next(line for line in lines if line.startswith("kv_network_received_bytes_total "))

    monitor = json.loads(kvctl("status", "-o", "json", "--timeout=30s", check=False))["nodes"][0]["monitor"]
    old = received(read())
    kvctl("status", "--timeout=30s", check=False)  # Its bytes tell the next copy from the old one.
    until(lambda: received(read()) != old, pause_s=0.03)
    return read()


def partition_metric(name, label=""):
    """A metric of the first node, summed over its groups without the oracle."""
    lines = [line for line in current_metrics() if line.startswith((name + " ", name + "{")) and label in line and 'group="0"' not in line]
    assert lines, f"the node has no metric {name} {label}"
    return sum(float(line.split()[-1]) for line in lines)


def partition_count(field):
    """A count of the first node's partitions, from its status."""
    return sum(group["members"][0][field] for group in json.loads(kvctl("status", "-o", "json", "--timeout=30s", check=False))["groups"][1:])


def ordered_commands():
    return partition_count("commands")


def served_reads():
    return partition_count("reads")


def hold_keys(case, keys, behind):
    """A write of these keys of partition 1 is under way until the class `case` ends. In the partition `behind`, it waits for a call."""
    def spawn(*words):
        process = subprocess.Popen([program("kvctl"), *words, "--timeout=10m"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True)
        case.addClassCleanup(process.kill)
        return process

    def is_held():
        top = json.loads(kvctl("top", "--count=1", "--interval=50ms", "-o", "json", check=False))
        read = subprocess.run([program("kvctl"), "get", keys[0], "--timeout=1s"], capture_output=True)
        return top["tables"]["groups"][1]["waiting"] > 0 and read.returncode == 5

    subprocess.run(["install", "-D", "-t", os.environ["KV_CLUSTER"] + "/procedures", program("procedures/latch.so")], check=True)
    kvctl("procedures", "use", "latch", "--timeout=60s")
    rows = [line.split() for line in kvctl("where", *("{held%d}" % i for i in range(40))).splitlines()]
    tag = next(row[0] for row in rows if row[1] == str(behind))
    latch = case.enterClassContext(tempfile.NamedTemporaryFile()).name
    spawn("call", tag, "hold", latch)
    until(lambda: os.path.getsize(latch) > 0)
    print(json.dumps({"op": "mput", "pairs": [[key, "1"] for key in [*keys, tag]]}), file=spawn("pipe").stdin, flush=True)
    until(is_held)


def client(address, **options):
    # From version 6 on, redis-py repeats a command whose connection broke, which may execute it twice.
    options.setdefault("retry", Retry(NoBackoff(), 0))
    return redis.Redis(*place(address), socket_timeout=PATIENCE_S, **options)


class Case(unittest.TestCase):
    cluster = ("--nodes", 1, "--partitions", 3)
    listeners = ("redis", "http", "zeromq")
    has_passwords = False  # If true, clients without a login go on as the admin.
    begins_without_tags = False  # If true, the cluster has tags and splits off, as one that was upgraded from 0.13.
    gate_options = ""  # They apply to the cluster's own gateway too.

    @classmethod
    def setUpClass(cls):
        cls.work = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-gate-"))
        os.environ.update(KV_CLUSTER=cls.work + "/cluster", KV_ENDPOINTS="", HOME=cls.work, XDG_CONFIG_HOME=cls.work, no_proxy="*")
        os.environ["KVGATE_OPTIONS"] = cls.gate_options + (" --anonymous=admin" if cls.has_passwords else "")
        cls.addClassCleanup(kvctl, "cluster", "destroy")
        with unittest.mock.patch.dict(os.environ, {"KV_LEVEL_MAX": "49"} if cls.begins_without_tags else {}):
            cls.started = json.loads(kvctl("cluster", "start", "--timeout", "60s", "-o", "json", *cls.cluster))["gate"]
        if cls.begins_without_tags:
            kvctl("upgrade", "--timeout", "60s")
        cls.gate = Gate("--timeout", "30s", listeners=cls.listeners)
        cls.addClassCleanup(cls.gate.close)

    def another_gate(self, *options, **where):
        gate = Gate(*options, **where)
        self.addCleanup(gate.close)
        return gate

    def logging_gate(self, *options, **where):
        """Start another gateway. Return it, and a function that reads its log."""
        file = self.enterContext(tempfile.NamedTemporaryFile())
        return self.another_gate(*options, stderr=file, **where), pathlib.Path(file.name).read_text

    def original_redis(self):
        """Start Debian's Redis, and return its address."""
        path = f"{self.work}/{len(os.listdir(self.work))}.sock"
        # `make test` installs no service. The checker in redis-tools is the server if it runs under that name.
        executable = shutil.which("redis-server") or shutil.which("redis-check-rdb")
        server = self.enterContext(subprocess.Popen(["redis-server", "--port", "0", "--unixsocket", path, "--save", "", "--dir", self.work],
                                                    executable=executable, stdout=subprocess.PIPE))
        self.addCleanup(server.kill)
        until(lambda: b"ready" in server.stdout.readline().lower())
        return path

    def hold(self, key, *options):
        """Lock a key until the function that is returned is called."""
        holder = subprocess.Popen([program("kvctl"), "lock", key, *options, "--ttl=10m", "--", "sh", "-c", "echo; cat"],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.assertEqual(holder.stdout.readline(), b"\n", "the lock was not granted")
        return holder.communicate
