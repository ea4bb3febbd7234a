"""Bundles through the gateway, and while the feature level rises. [docs/internals/protocol/bundles.md]"""
import itertools
import json
import os
import signal
import subprocess
import unittest.mock

from rig import Wire, kvctl, pack, program, until
from web import WebCase, events

COUNT = 60


def keys_of(event):
    return sorted(change["key"] for change in event["changes"])


def pairs(prefix):
    return [[f"{prefix}{i}/a", f"{prefix}{i}/b"] for i in range(COUNT)]


class Connections(WebCase):
    """Each connection sends one transaction. The gateway is stopped meanwhile, so it finds them all at once."""
    cluster = ("--nodes", 1, "--partitions", 2)

    def send_together(self, address, greeting, requests):
        wires = [Wire(address) for _ in requests]
        for wire in wires:
            greeting(wire)
        self.gate.process.send_signal(signal.SIGSTOP)
        for wire, request in zip(wires, requests):
            wire.send(request)
        self.gate.process.send_signal(signal.SIGCONT)
        return wires

    def check_rounds(self, name, run):
        """The gateway's threads may take the requests one by one, so this repeats until some share a command."""
        def is_bundled():
            prefix = f"{name}/{next(numbers)}/"
            run(pairs(prefix))
            given = list(itertools.islice(stream, COUNT))
            self.assertCountEqual(map(keys_of, given), pairs(prefix))
            return len({event["etag"] for event in given}) < COUNT / 2

        numbers = itertools.count()
        stream = events(self.watch(f"ordered=true&prefix={name}/"))
        until(is_bundled)

    def post_together(self, written):
        def request(i, first, second):
            body = json.dumps({"guards": [["absent" if i % 3 else "exists", first]],
                               "ops": [["incr", first, i], ["put", second, "then"]],
                               "else": [["incr", first, -i], ["put", second, "else"]]})
            return f"POST /v1/txn HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()

        return self.send_together(self.gate.http, lambda wire: None, [request(i, *pair) for i, pair in enumerate(written)])

    def check_answer(self, i, wire):
        head = dict(line.lower().split(b": ", 1) for line in itertools.islice(iter(wire.read, b""), 1, None))
        answer = json.loads(wire.file.read(int(head[b"content-length"])))
        self.assertEqual((answer["guards_held"], answer["rows"][0][1]), (i % 3 > 0, str(i if i % 3 else -i)), answer)

    def test_transactions_over_http_share_commands_and_keep_their_results_and_events(self):
        def run(written):
            for i, wire in enumerate(self.post_together(written)):
                self.check_answer(i, wire)

        self.check_rounds("http", run)

    def test_only_the_transaction_with_a_locked_key_waits(self):
        written = pairs("locked/")
        release = self.hold(written[30][1])
        wires = self.post_together(written)
        for i in *range(30), *range(31, COUNT):
            self.check_answer(i, wires[i])
        self.assertEqual(kvctl("get", written[30][0], check=False), "")
        release()
        self.check_answer(30, wires[30])

    def test_transactions_over_redis_share_commands_and_keep_their_results_and_events(self):
        """The gateway computes a list's value itself, so each MULTI is a guarded transaction of its own."""
        def run(written):
            requests = [pack("multi") + pack("rpush", first, *range(i + 1)) + pack("rpush", second, 0) + pack("exec")
                        for i, (first, second) in enumerate(written)]
            for i, wire in enumerate(self.send_together(self.gate.redis, lambda wire: wire("ping"), requests)):
                self.assertEqual([wire.read() for _ in range(4)][-1], [b"*", b":%d" % (i + 1), b":1"])

        self.check_rounds("redis", run)


class Heavy(WebCase):
    """[BU15] Sixty small writes on values of 400 KB would overrun the recent changes of a partition, as one command."""
    cluster = ("--nodes", 1, "--partitions", 2)

    def check(self, prefix, write):
        def send(operations):
            print(*map(json.dumps, operations), sep="\n", file=writer.stdin, flush=True)
            answers = [json.loads(writer.stdout.readline()) for _ in operations]
            self.assertEqual({answer["status"] for answer in answers}, {"ok"})
            return len({answer["timestamp"] for answer in answers})

        writer = self.enterContext(subprocess.Popen([program("kvctl"), "pipe", "--timeout=60s"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        written = pairs(prefix)
        for first, _ in written:
            send([{"op": "put", "key": first, "value": "x" * 400000}])
        # Two such values fit into a bundle, and two more in its other partition.
        self.assertGreaterEqual(send([write(*pair) for pair in written]), COUNT / 4)
        until(lambda: send([write(*pair) for pair in pairs(prefix + "small/")]) < COUNT / 4)

    def test_appends_to_large_values_leave_singly(self):
        self.check("append/", lambda first, _: {"op": "txn", "ops": [["append", first, "y"], ["append", first, "z"]]})

    def test_mputs_whose_large_old_values_a_history_keeps_leave_singly(self):
        """With so many keys, they all span both partitions."""
        kvctl("keep-history", "history/", "--for", "1h")
        self.check("history/", lambda first, second: {"op": "mput", "pairs": {first: "y"} | {f"{second}{i}": "z" for i in range(11)}})

    def test_mputs_whose_large_old_values_a_watch_may_want_leave_singly(self):
        kvctl("watch", "keep-previous", "previous/")
        self.check("previous/", lambda first, _: {"op": "mput", "pairs": {first: "y"}})

    def test_transactions_that_compare_large_values_leave_singly(self):
        self.check("guard/", lambda first, _: {"op": "txn", "guards": [["lt", first, "a"]], "ops": [["put", first, "y"]]})


class Upgrade(WebCase):
    @classmethod
    def setUpClass(cls):
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, KV_LEVEL_MAX="53"))
        super().setUpClass()

    def test_a_running_writer_and_watcher_change_only_when_the_level_rises(self):
        def write():
            """Return the events of some MPUTs, and how many commands they took."""
            written = pairs(f"up/{next(numbers)}/")
            print(*(json.dumps({"op": "mput", "pairs": dict.fromkeys(pair, "v")}) for pair in written), sep="\n", file=writer.stdin, flush=True)
            self.assertEqual({json.loads(writer.stdout.readline())["status"] for _ in written}, {"ok"})
            given = []
            while sum(len(event["changes"]) for event in given) < 2 * COUNT:
                given.append(next(stream))
            return sorted(map(keys_of, given)) == sorted(written), len({event["etag"] for event in given})

        def is_bundled_and_apart():
            is_apart, commands = write()
            return is_apart and commands < COUNT / 2

        numbers = itertools.count()
        stream = events(self.watch("ordered=true&prefix=up/"))
        writer = self.enterContext(subprocess.Popen([program("kvctl"), "pipe", "--timeout=60s"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.assertEqual([write(), write()], [(True, COUNT)] * 2)
        kvctl("upgrade", "--timeout=60s")
        until(is_bundled_and_apart, pause_s=0.1)
