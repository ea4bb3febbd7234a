"""Runs a scenario with a client in any of the three languages, or with asyncio.

A driver is a process with one client. It reads commands as JSON lines, and prints their results, its repeats, its losses and the events of
its watch. A character from 0 to 255 stands for that byte. A relay stands before a real gateway, and causes the faults that a signal cannot time.
"""
import collections
import concurrent.futures
import contextlib
import http.client
import http.server
import importlib
import json
import os
import pathlib
import queue
import re
import shutil
import signal
import subprocess
import sys
import threading
import urllib.parse

from rig import PATIENCE_S, Gate, place, until

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "client/python"))
kvclient = importlib.import_module("kvclient")
DRIVERS = ROOT / "tests/packages/drivers"
FORWARDED = ("ETag", "Idempotent-Replayed", "Kv-End", "Kv-Gate")
# The rig changes HOME, so the cache is looked up before that.
CACHE = subprocess.run([ROOT / "cmake/cache-directory.sh", "go"], stdout=subprocess.PIPE, text=True).stdout.strip()


def run(*command, cwd, **environment):
    cache = {"GOCACHE": CACHE} if CACHE else {}
    subprocess.run(command, cwd=cwd, check=True, stdout=subprocess.DEVNULL, env={**os.environ, **cache, "GOPROXY": "off", **environment})


def drivers_of_checkout(work, root=ROOT):
    """Return the command that starts each language's driver, with the packages of the source in `root`.

    KV_RUNTIMES names runtimes of drivers/within.py, which then take the place of the languages.
    """
    work = pathlib.Path(work)
    (work / "node_modules").mkdir(parents=True)
    (work / "node_modules/kvclient").symlink_to(f"{root}/client/javascript")
    (work / "go.mod").write_text((DRIVERS / "go.mod").read_text().replace("../../../client/go", json.dumps(f"{root}/client/go")))
    run("go", "build", "-buildvcs=false", "-modfile", work / "go.mod", "-o", work / "driver", cwd=DRIVERS)
    python = ["env", f"PYTHONPATH={root}/client/python", os.environ.get("KV_PYTHON", sys.executable), "-B", DRIVERS / "driver.py"]
    if runtimes := os.environ.get("KV_RUNTIMES", "").split():
        return {name: [*python[:-1], DRIVERS / "within.py", name, *["asyncio"] * (name == "proactor")] for name in runtimes}
    return {"python": python, "asyncio": [*python, "asyncio"],
            "javascript": ["node", shutil.copy(DRIVERS / "driver.mjs", work)],
            "go": [work / "driver"]}


class Driver:
    """A method that is not defined here runs the command of that name."""

    def __init__(self, command, config):
        self.process = subprocess.Popen([*command, json.dumps(config)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.log = []
        threading.Thread(target=self.read_log, daemon=True).start()
        self.said = {kind: queue.Queue() for kind in ("result", "retry", "lost", "event", "text", "spawned", "runs", "saw")}
        self.futures, self.mutex = [None], threading.Lock()
        threading.Thread(target=self.listen, daemon=True).start()

    def listen(self):
        for line in self.process.stdout:
            fields = json.loads(line)
            kind = next(kind for kind in self.said if kind in fields)
            if fields.get("id"):
                self.futures[fields["id"]].set_result(fields[kind])
            else:
                self.said[kind].put(fields if kind == "event" else fields[kind])

    def read_log(self):
        for line in self.process.stderr:
            self.log.append(line)
            sys.stderr.write(line)

    def await_log(self, pattern):
        until(lambda: re.search(pattern, "".join(self.log)))

    def sockets(self):
        links = []
        for descriptor in pathlib.Path(f"/proc/{self.process.pid}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                links.append(os.readlink(descriptor))
        return sum(link.startswith("socket:") for link in links) - 2 * ("asyncio" in self.process.args)  # An event loop has a pair.

    def begin(self, op, **fields):
        print(json.dumps({"op": op, **fields}), file=self.process.stdin, flush=True)

    def submit(self, op, **fields):
        """Run a command beside others, and return its future. Any thread may call this, but then no other command."""
        with self.mutex:
            self.futures.append(concurrent.futures.Future())
            self.begin("spawn", lines=[{"op": op, "id": len(self.futures) - 1, **fields}])
            return self.futures[-1]

    def next(self, kind="result"):
        try:
            return self.said[kind].get(timeout=PATIENCE_S)
        except queue.Empty:
            raise AssertionError(f"the driver reported no {kind}") from None

    def __getattr__(self, op):
        return lambda **fields: self.begin(op, **fields) or self.next()


def exchange(address, method, path, body=None, headers=None):
    with contextlib.closing(http.client.HTTPConnection(*place(address), timeout=PATIENCE_S)) as connection:
        connection.request(method, path, body, headers or {"Content-Type": "application/json"})
        response = connection.getresponse()
        return response.status, response.read(), {name: value for name, value in response.getheaders() if name in FORWARDED}


Seen = collections.namedtuple("Seen", "line headers port")


class Relay(http.server.ThreadingHTTPServer):
    """The script has pairs of a text and an action. The next request whose first line or body has the first pair's text gets that action.

    An action gets a function that forwards the request. It returns a status, a body and headers, or None to break the connection.
    If it returns bytes, the connection breaks after those.
    """

    request_queue_size = 1024

    def __init__(self, target):
        super().__init__(("127.0.0.1", 0), Relayed)
        self.target, self.script, self.seen = target, [], []
        self.rewrite = lambda path: path
        self.http = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def handle_error(self, *where):
        if not isinstance(sys.exception(), ConnectionError):  # Scenarios kill clients and gateways.
            super().handle_error(*where)

    def count(self, text):
        return sum(text in seen.line for seen in self.seen)

    def on(self, text, *actions):
        self.script += [(text, action) for action in actions]


class Relayed(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def relay(self):
        body, relay = self.rfile.read(int(self.headers.get("Content-Length", 0))), self.server
        headers = {name: value for name, value in self.headers.items() if name != "Host"}
        relay.seen.append(Seen(self.requestline, self.headers, self.client_address[1]))
        text = self.requestline + body.decode("latin-1")
        action = relay.script.pop(0)[1] if relay.script and relay.script[0][0] in text else lambda forward: forward()
        answer = action(lambda: exchange(relay.target, self.command, relay.rewrite(self.path), body, headers))
        self.close_connection = answer is None or isinstance(answer, bytes)
        if isinstance(answer, bytes):
            self.wfile.write(answer)
        elif answer:
            self.send_response(answer[0])
            for name, value in {**answer[2], "Content-Length": len(answer[1])}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(answer[1])

    do_GET = do_PUT = do_POST = do_DELETE = relay

    def log_message(self, *_):
        pass


class Stage(contextlib.ExitStack):
    """What one scenario has in one language. Its keys begin with `prefix`, and `gate` is never disturbed."""

    def __init__(self, command, gate, prefix):
        super().__init__()
        self.command, self.gate, self.prefix = command, gate, prefix

    def own(self, process):
        self.callback(process.wait)
        self.callback(process.kill)

    def client(self, *gates, **config):
        driver = Driver(self.command, {"gateways": [gate.http for gate in gates or [self.gate]], "attempt_timeout": PATIENCE_S, **config})
        self.own(driver.process)
        return driver

    def gateway(self, *options):
        gate = Gate(*options, listeners=("http",))
        self.own(gate.process)
        return gate

    def relay(self):
        relay = self.enter_context(Relay(self.gate.http))
        self.callback(relay.shutdown)
        return relay

    def txn(self, *steps):
        status, body, _ = exchange(self.gate.http, "POST", "/v1/txn", json.dumps({"ops": steps}))
        assert status == 200, body

    def read(self, path):
        return json.loads(exchange(self.gate.http, "GET", path)[1])["result"]

    def rows(self):
        """Return the scenario's keys, without their prefix."""
        return {key.removeprefix(self.prefix): value for key, value in self.read("/v1/keys?limit=100000&prefix=" + urllib.parse.quote(self.prefix))}


def kill(victim):
    victim.process.kill()
    victim.process.wait()


def pause(victim):
    victim.process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, victim.process.pid, os.WSTOPPED)


def resume(victim):
    victim.process.send_signal(signal.SIGCONT)
