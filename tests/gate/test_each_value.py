"""Watches and histories get every value of a key, also from runs and batches. [docs/internals/protocol/watches.md, OW15]"""
import itertools
import json
import os
import subprocess
import unittest.mock

from rig import client, kvctl, program
from web import WebCase, events

COUNT = 1000
NUMBERS = [str(i) for i in range(1, COUNT + 1)]


def pipe(requests):
    lines = "\n".join(json.dumps({"id": i, **request}) for i, request in enumerate(requests))
    answers = map(json.loads, kvctl("pipe", "--timeout=60s", input=lines, check=False).splitlines())
    return sorted(answers, key=lambda answer: answer["id"])


class Values(WebCase):
    def same(self, found, wanted):
        """assertEqual takes minutes to describe how long lists differ."""
        for i, (one, other) in enumerate(itertools.zip_longest(found, wanted, fillvalue="nothing")):
            self.assertEqual(one, other, f"at {i}")

    def redis(self, commands):
        with client(self.gate.redis) as connection, connection.pipeline(transaction=False) as pipeline:
            for words in commands:
                pipeline.execute_command(*words)
            pipeline.execute()

    def follow(self, key, write):
        """Return the changes of a plain watch, after a check that the history has the same values."""
        kvctl("keep-history", key, "--for=1h")
        stream = self.watch(f"prefix={key}&previous=true")
        stream.readline()
        write()
        kvctl("create", key + "/end", "end", "--on", kvctl("where", key, check=False).split()[1])  # Only one partition's changes have an order.
        changes = list(itertools.takewhile(lambda change: change.get("value") != "end", events(stream)))
        values = [change.get("value") for change in changes]
        self.assertNotIn("gap", [change["event"] for change in changes])
        self.same([(change["previous"] or {}).get("value") for change in changes], [None, *values[:-1]])
        recorded = [json.loads(line) for line in kvctl("history", key, "-o", "json").splitlines()]
        self.same([change.get("value") for event in recorded for change in event["changes"]], values)
        return changes

    def values(self, key, write):
        return [change.get("value") for change in self.follow(key, write)]

    def test_a_pipe_shares_commands_but_no_version_guard_holds_for_a_replaced_value(self):
        answers = []
        changes = self.follow("run", lambda: answers.extend(pipe([{"op": "incr", "key": "run"}] * COUNT)))
        self.same([int(answer["timestamp"]) for answer in answers], [change["version"] for change in changes])
        self.same([change["value"] for change in changes], NUMBERS)
        self.assertLess(len({change["etag"] for change in changes}), COUNT / 4)
        self.expect(412, "PUT", "/v1/keys/run", {"value": "0"}, **{"If-Match": f'"{changes[-2]["etag"]}"'})
        self.assertNotIn(changes[-1]["etag"], [change["etag"] for change in changes[:-1]])
        self.expect(200, "PUT", "/v1/keys/run", {"value": "0"}, **{"If-Match": f'"{changes[-1]["etag"]}"'})

    def test_each_member_of_a_run_gets_its_own_answer(self):
        cycle = [{"op": "put", "value": "5"}, {"op": "get"}, {"op": "incr"}, {"op": "get"}, {"op": "append", "value": "0"}, {"op": "get"}]
        broken = [{"op": "append", "value": "x"}, {"op": "incr"}, {"op": "get"}, {"op": "put", "value": "1"}, {"op": "incr"}]
        answers = pipe({"key": "own", **request} for request in cycle * 20 + broken)
        self.same([answer["result"] for answer in answers[1:120:2]], ["5", "6", "60"] * 20)
        self.same([answer["status"] for answer in answers[120:]], ["ok", "failed", "ok", "ok", "ok"])
        self.assertEqual((answers[122]["result"], answers[124]["result"]), ("60x", 2))

    def test_the_past_and_an_undo_see_a_run_in_its_order(self):
        kvctl("keep-history", "past", "--for=1h")
        kvctl("put", "past", "0")
        moment = json.loads(kvctl("history", "past", "-o", "json"))["time"]
        pipe([{"op": "get", "key": "past"}] + [{"op": "incr", "key": "past"}] * 100)
        self.assertEqual(kvctl("get", "past", "--at", moment).strip(), "0")
        since = json.loads(kvctl("history", "past", "-o", "json").splitlines()[1])["time"]
        kvctl("undo", "past", "--since", since, "--yes")
        self.assertEqual(kvctl("get", "past").strip(), "0")

    def test_redis_commands_that_the_store_executes(self):
        self.same(self.values("incr", lambda: self.redis([("INCR", "incr")] * COUNT)), NUMBERS)
        commands = [("SET", "set", "a"), ("SETEX", "set", 1000, "b"), ("DEL", "set"), ("DEL", "set"), ("MSET", "set", "c", "other", "d")]
        self.same(self.values("set", lambda: self.redis(commands * 50)), ["a", "b", None, "c"] * 50)

    def test_redis_commands_that_the_gateway_computes(self):
        many = [str(i) for i in range(1, 3 * COUNT + 1)]
        self.same(self.values("float", lambda: self.redis([("INCRBYFLOAT", "float", 1)] * len(many))), many)
        commands = [("GETSET", "mix", "a"), ("SETNX", "mix", "x"), ("APPEND", "mix", "b"), ("GETDEL", "mix")]
        self.same(self.values("mix", lambda: self.redis(commands * 50)), ["a", "ab", None] * 50)

    def test_a_transaction_or_script_that_writes_a_key_twice_counts_once(self):
        evens = NUMBERS[1:200:2]
        self.same(self.values("multi", lambda: self.redis([("MULTI",), ("INCR", "multi"), ("INCR", "multi"), ("EXEC",)] * 100)), evens)
        script = "redis.call('INCR', KEYS[1]) redis.call('INCR', KEYS[1])"
        self.same(self.values("lua", lambda: self.redis([("EVAL", script, 1, "lua")] * 100)), evens)
        self.same(self.values("txn", lambda: pipe([{"op": "txn", "ops": [["incr", "txn", 1]] * 2}] * 100)), evens)


class Restarts(WebCase):
    cluster = ("--nodes", 3, "--partitions", 2)

    @classmethod
    def setUpClass(cls):
        """A restarted node knows only the changes since its last checkpoint, so those must be frequent."""
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, KVD_OPTIONS="--checkpoint-mib 1"))
        super().setUpClass()

    def test_a_rolling_restart_gives_a_quiet_watch_no_gap(self):
        load = self.enterContext(subprocess.Popen([program("kvbench"), "run", "-w", "put", "--no-load", "--overwrite", "-c", "4",
                                                   "-n", "20", "--value-bytes", "50000", "--seconds", "600", "--timeout=60s"],
                                                  stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.addCleanup(load.kill)
        streams = [self.watch("prefix=quiet" + kind) for kind in ("", "&ordered=true")]
        for stream in streams:
            stream.readline()
        changes = [(event for event in events(stream) if event["event"] not in ("silent", "back")) for stream in streams]
        for order in itertools.permutations((1, 2, 3)):
            for node in order:
                kvctl("cluster", "restart", node, "--timeout=60s")
            kvctl("put", "quiet", "1", "--timeout=60s")
            self.assertEqual([next(each)["event"] for each in changes], ["put", "transaction"])
        self.assertIsNone(load.poll(), "only other keys' writes leave the watch's position behind")
