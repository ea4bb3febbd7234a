"""The same calls through each front end, as its users would make them. Keys and values are texts, and a TTL is in seconds.

A call raises Failed if the front end reports a failure. `lifetime` is `ttl`, `lease` or `keep_ttl`. A step of `txn` is a list as in
`kvctl pipe`, and may end with {"ttl": seconds} or {"lease": token}. A scenario that needs more uses what the column has: `driver`, `send`,
`run`, `request` or `wire`.
"""
import contextlib
import json
import re
import shlex
import subprocess
import urllib.parse

import harness
import zmq
from rig import PATIENCE_S, Wire, kvctl, program

from . import PACKAGES

TIMEOUT = "--timeout=30s"


class Failed(Exception):
    def __init__(self, text, in_doubt=False):
        super().__init__(text)
        self.in_doubt = in_doubt


def milliseconds(seconds):
    return round(1000 * seconds)


def json_lifetime(ttl=None, **rest):
    return rest if ttl is None else {"ttl": f"{milliseconds(ttl)}ms", **rest}


class Front:
    def __init__(self, stage):
        self.stage = stage

    def lease(self):
        return kvctl("session", "open", "--ttl=10m", TIMEOUT)

    def mput(self, keys, value, **lifetime):
        self.txn([["put", key, value] for key in keys], **lifetime)

    def mget(self, keys):
        return self.txn([["get", key] for key in keys])

    def incr(self, key, by=1, **lifetime):
        return int(self.txn([["incr", key, by]], **lifetime)[0])


class Driven(Front):
    """A package, or libkv, in a driver of harness.py."""

    def __init__(self, stage):
        super().__init__(stage)
        self.driver = stage.client()

    def ask(self, op, **fields):
        result = getattr(self.driver, op)(**fields)
        if isinstance(result, dict) and "error" in result:
            raise Failed(self.driver.next("text"), in_doubt=not result["not_executed"])
        return result

    def lease(self):
        return self.ask("lease", ttl=600)

    def get(self, key):
        return (self.ask("get", key=key) or {}).get("value")

    def mget(self, keys):
        return [entry and entry["value"] for entry in self.ask("mget", keys=keys)]

    def put(self, key, value, **lifetime):
        self.ask("put", key=key, value=value, **lifetime)

    def mput(self, keys, value, **lifetime):
        self.ask("mput", keys=keys, value=value, **lifetime)

    def incr(self, key, by=1, **lifetime):
        return int(self.ask("incr", key=key, by=str(by), **lifetime))

    def txn(self, steps, **lifetime):
        return self.ask("txn", then=steps, **lifetime)["values"]

    def items(self, prefix):
        return [(entry["key"], entry["value"]) for entry in self.ask("items", prefix=prefix)]


class Kvctl(Front):
    def run(self, *words, ttl=None, lease=None, keep_ttl=False, input=None):
        """Return the command's answer in JSON, or None if the key does not exist."""
        options = [f"--ttl={milliseconds(ttl)}ms"] if ttl is not None else [f"--lease={lease}"] if lease else ["--keep-ttl"] * keep_ttl
        done = subprocess.run([program("kvctl"), *map(str, words), *options, "-o", "json", TIMEOUT], input=input, capture_output=True, text=True)
        if done.returncode not in (0, 3):
            raise Failed(done.stderr + done.stdout, in_doubt='"in_doubt"' in done.stdout)
        return json.loads(done.stdout) if done.returncode == 0 else None

    def get(self, key):
        return (self.run("get", key) or {}).get("result")

    def mget(self, keys):
        return json.loads(kvctl("mget", *keys, "-o", "json", TIMEOUT, check=False))["result"]

    def put(self, key, value, **lifetime):
        self.run("put", key, value, **lifetime)

    def mput(self, keys, value, **lifetime):
        self.run("mput", *(word for key in keys for word in (key, value)), **lifetime)

    def incr(self, key, by=1, **lifetime):
        return self.run("incr", key, by, **lifetime)["result"]

    def txn(self, steps, **lifetime):
        def word(each):
            return "=".join(*json_lifetime(**each).items()) if isinstance(each, dict) else shlex.quote(str(each))

        return [value for _, value in self.run("txn", input="".join(" ".join(map(word, step)) + "\n" for step in steps), **lifetime)["rows"]]

    def items(self, prefix):
        return [tuple(line.split("\t")) for line in kvctl("scan", "--prefix", prefix, "--limit=1000000", TIMEOUT).splitlines()]


class Lines(Front):
    """A subclass has `send`, which sends operations at once, and returns their answers in the order of their arrival."""

    def ask(self, op, **fields):
        answer, = self.send({"op": op, **fields})
        if answer["status"] != "ok":
            raise Failed(answer.get("text"), in_doubt=answer["status"] == "in_doubt")
        return answer

    def get(self, key):
        return self.ask("get", key=key)["result"]

    def mget(self, keys):
        return self.ask("mget", keys=keys)["result"]

    def put(self, key, value, **lifetime):
        self.ask("put", key=key, value=value, **json_lifetime(**lifetime))

    def mput(self, keys, value, **lifetime):
        self.ask("mput", pairs=dict.fromkeys(keys, value), **json_lifetime(**lifetime))

    def incr(self, key, by=1, **lifetime):
        return self.ask("incr", key=key, by=by, **json_lifetime(**lifetime))["result"]

    def txn(self, steps, **lifetime):
        steps = [[json_lifetime(**word) if isinstance(word, dict) else word for word in step] for step in steps]
        return [value for _, value in self.ask("txn", ops=steps, **json_lifetime(**lifetime))["rows"]]

    def items(self, prefix):
        end = prefix[:-1] + chr(ord(prefix[-1]) + 1)
        return list(map(tuple, self.ask("scan", **{"from": prefix, "to": end, "limit": 1000000})["result"]))


class KvctlPipe(Lines):
    def __init__(self, stage):
        super().__init__(stage)
        self.process = subprocess.Popen([program("kvctl"), "pipe", TIMEOUT], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        stage.own(self.process)

    def send(self, *operations):
        print(*map(json.dumps, operations), sep="\n", file=self.process.stdin, flush=True)
        return [json.loads(self.process.stdout.readline()) for _ in operations]


class HttpPipe(Lines):
    def send(self, *operations):
        body = "".join(json.dumps(operation) + "\n" for operation in operations)
        status, answers, _ = harness.exchange(self.stage.gate.http, "POST", "/v1/pipe", body)
        assert status in (200, 401), answers
        return list(map(json.loads, answers.splitlines()))


class ZeroMq(Lines):
    def __init__(self, stage):
        super().__init__(stage)
        self.socket = stage.enter_context(zmq.Context.instance().socket(zmq.DEALER))
        self.socket.linger, self.socket.rcvtimeo = 0, 1000 * PATIENCE_S
        self.socket.connect(stage.gate.zeromq)

    def send(self, *operations):
        for operation in operations:
            self.socket.send_json(operation)
        return [self.socket.recv_json() for _ in operations]


class Http(Front):
    def request(self, method, path, body=None, **query):
        """Return the body of the answer, or None for the status 404."""
        target = path + "?" + urllib.parse.urlencode({name: "true" if value is True else value for name, value in query.items()})
        status, answer, _ = harness.exchange(self.stage.gate.http, method, target, body)
        if status >= 400 and status != 404:
            raise Failed(json.loads(answer)["text"], in_doubt=status == 504)
        return None if status == 404 else answer.decode()

    def get(self, key):
        return self.request("GET", "/v1/key", key=key)

    def put(self, key, value, **lifetime):
        self.request("PUT", "/v1/key", value, key=key, **json_lifetime(**lifetime))

    def ask(self, op, **fields):
        return json.loads(self.request("POST", "/v1/" + op, json.dumps(fields)))

    txn = Lines.txn

    def items(self, prefix):
        return list(map(tuple, json.loads(self.request("GET", "/v1/keys", prefix=prefix, limit=1000000))["result"]))


class Redis(Front):
    """A transaction is a MULTI, and has no lifetime as a whole. There are no leases."""

    def __init__(self, stage):
        super().__init__(stage)
        self.wire = Wire(stage.gate.redis)
        stage.callback(self.wire.socket.close)

    def ask(self, *words):
        def read(reply):
            if isinstance(reply, list):
                return list(map(read, reply[1:]))
            if reply[:1] == b"-":
                raise Failed(reply.decode(), in_doubt=not reply.startswith((b"-TRYAGAIN", b"-ERR", b"-NOAUTH")))
            return None if reply == b"$-1" or reply[:1] == b"+" else reply[1:].decode()

        return read(self.wire(*words))

    def get(self, key):
        return self.ask("get", key)

    def mget(self, keys):
        return self.ask("mget", *keys)

    def put(self, key, value, ttl=None, keep_ttl=False):
        self.ask("set", key, value, *(["keepttl"] * keep_ttl if ttl is None else ["px", milliseconds(ttl)]))

    def mput(self, keys, value, **own):
        self.txn([["put", key, value, own] for key in keys])

    def incr(self, key, by=1, **own):
        return int(self.txn([["incr", key, by, own]])[0] if own else self.ask("incrby", key, by))

    def txn(self, steps):
        commands, rows = [], []
        for word, key, *operands in steps:
            own = operands.pop() if operands and isinstance(operands[-1], dict) else {}
            rows.append(len(commands) if word in ("get", "incr") else None)
            commands.append([{"put": "set", "incr": "incrby", "delete": "del"}.get(word, word), key, *operands])
            commands += [["pexpire", key, milliseconds(own["ttl"])]] if own else []
        for command in [["multi"], *commands]:
            self.ask(*command)
        replies = self.ask("exec")
        return [None if row is None else replies[row] for row in rows]

    def items(self, prefix):
        """Only the keys are of one moment, because Redis has no listing with values."""
        keys = sorted(self.ask("keys", prefix + "*"))
        return list(zip(keys, self.mget(keys))) if keys else []


FRONTS = {"libkv": Driven, "kvctl": Kvctl, "kvctl_pipe": KvctlPipe, "http_pipe": HttpPipe, "zeromq": ZeroMq, "http": Http, "redis": Redis,
          **dict.fromkeys(PACKAGES, Driven)}


class Stage(harness.Stage):
    """`case` is the test, `column` the name of the front end, and `front` a connection through it."""

    def __init__(self, case, column, prefix, barrier):
        super().__init__(None, None, prefix)
        self.case, self.column, self.barrier = case, column, barrier

    def __enter__(self):
        self.front = self.another_front()
        return self

    def another_front(self):
        self.command, self.gate = self.case.drivers.get(self.column), self.case.gate
        return FRONTS[self.column](self)

    def together(self, action):
        """Wait for all columns, and run the action in only one of them. All go on when it has ended."""
        if self.barrier.wait(2 * PATIENCE_S) == 0:
            action()
        self.barrier.wait(2 * PATIENCE_S)


@contextlib.contextmanager
def refused(pattern):
    """The block must fail as not executed, with a text that has the pattern."""
    try:
        yield
    except Failed as failure:
        assert not failure.in_doubt and re.search(pattern, str(failure)), f"{failure!r} lacks {pattern}"
    else:
        raise AssertionError(f"it was not refused with {pattern}")
