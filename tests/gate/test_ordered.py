"""Ordered watches and previous values on real processes. [docs/internals/protocol/watches.md]"""
import contextlib
import itertools
import json
import os
import pathlib
import random
import resource
import sqlite3
import subprocess
import sys
import threading

from rig import PATIENCE_S, TIMED, client, kvctl, program, until
from web import WebCase, add_user, events

FOLLOW = pathlib.Path(__file__).parents[2] / "docs/examples/follow.py"


def pairs(event):
    assert "changes" in event, event
    return {change["key"]: change.get("value") for change in event["changes"]}


def pipe(*requests):
    answers = kvctl("pipe", "--timeout=60s", input="\n".join(map(json.dumps, requests)))
    assert all(json.loads(answer)["status"] == "ok" for answer in answers.splitlines()), answers[:500]


def refusal(*words):
    done = subprocess.run([program("kvctl"), *words], capture_output=True, text=True, check=False)
    return done.returncode, done.stderr


class Ordered(WebCase):
    def both(self, query):
        """Yield the events of a shared feed, and then the same ones as a private watch resumes them."""
        stream = self.watch("ordered=true&" + query)
        token = stream.readline().split()[1].decode()
        return events(stream), lambda: events(self.watch(f"ordered=true&from={token}&{query}"))

    def test_the_largest_transactions_and_range_deletes_are_one_event(self):
        live, resume = self.both("prefix=big/")
        many, large = {f"big/{i:05}": "v" for i in range(16384)}, {f"big/{c}": c * 2**20 for c in "xyz"}
        pipe({"op": "mput", "pairs": many})
        pipe({"op": "mput", "pairs": large})
        self.expect(200, "POST", "/v1/txn", {"ops": [["delete-range", "bi", "big/y"], ["put", "big/00007", "kept"]]})
        kvctl("put", "big/last", 1)
        for changes in (live, resume()):
            self.assertTrue(pairs(next(changes)) == many)
            self.assertTrue(pairs(next(changes)) == large)
            self.assertEqual(next(changes)["changes"], [{"event": "deleted_range", "from": "big/", "to": "big/y"},
                                                        {"event": "put", "key": "big/00007", "value": "kept"}])
            self.assertEqual(pairs(next(changes)), {"big/last": "1"})

    def test_each_member_of_a_bundle_is_an_event_with_its_own_token(self):
        def keys(transactions):
            return sorted(map(sorted, transactions))

        live, resume = self.both("prefix=member/")
        written = [{f"member/{i}/{c}": "v" * 200 for c in "ab"[:1 + (i >= 400)]} for i in range(1200)]
        pipe(*({"op": "put", "key": key, "value": value} for each in written[:400] for key, value in each.items()),
             *({"op": "mput", "pairs": each} for each in written[400:800]),
             *({"op": "txn", "ops": [["put", *pair] for pair in each.items()]} for each in written[800:]))
        given = list(itertools.islice(live, len(written)))
        self.assertEqual(keys(map(pairs, given)), keys(written))
        self.assertLess(len({event["etag"] for event in given}), 0.9 * len(written))  # Only the first ones precede the cluster map.
        self.assertEqual(keys(map(pairs, itertools.islice(resume(), len(written)))), keys(written))
        within = next(i for i in range(600, len(given)) if given[i]["etag"] == given[i + 1]["etag"])
        rest = events(self.watch(f"ordered=true&prefix=member/&from={given[within]['id']}"))
        self.assertEqual(keys(map(pairs, itertools.islice(rest, len(given) - within - 1))), keys(map(pairs, given[within + 1:])))

    def test_a_backlog_of_all_partitions_is_no_gap(self):
        token = json.loads(kvctl("watch", "user", "--ordered", "--timeout=1s", "-o", "json", check=False).splitlines()[0])["positions"]
        subprocess.run([program("kvbench"), "run", "-w", "put", "--no-load", "-c", "256", "--operations", "36000", "--value-bytes", "900"],
                       stdout=subprocess.DEVNULL, check=True)
        count, changes = 0, events(self.watch(f"prefix=user&ordered=true&from={token}"))
        while count < 36000:
            count += len(next(changes)["changes"])

    def test_both_kinds_tell_expiry_and_previous_values(self):
        self.assertIn("keep-previous", json.dumps(self.expect(403, "GET", "/v1/watch?prefix=p/a&previous=true")))
        early = self.watch("prefix=p/a&ordered=true").readline().split()[1].decode()
        kvctl("put", "p/a", "old")
        kvctl("watch", "keep-previous", "p/")
        self.addCleanup(kvctl, "watch", "keep-previous", "p/", "--off")
        self.expect(403, "GET", "/v1/watch?prefix=p&previous=true&ordered=true")
        self.assertEqual(json.loads(kvctl("watch", "keep-previous", "--show", "-o", "json"))["keep_previous"], ["p/"])
        plain, (live, resume) = events(self.watch("prefix=p/a&previous=true")), self.both("prefix=p/a&previous=true")
        for command in (["delete", "p/a"], ["put", "p/a", "1"], ["put", "p/a", "2", "--ttl=50ms"]):
            kvctl(*command)
        for stream in (plain, live, resume()):
            seen = [event.get("changes", [event])[0] for event in itertools.islice(stream, 4)]
            self.assertEqual([(change.get("expired"), (change["previous"] or {}).get("value")) for change in seen],
                             [(False, "old"), (None, None), (None, "1"), (True, "2")])
        stream = self.watch(f"prefix=p/a&ordered=true&previous=true&from={early}")
        self.assertRegex(stream.read().decode(), r'id: \ndata: {"schema":2,"event":"gap"[^\n]*\n\n$')

    def test_large_previous_values_give_a_gap_only_to_those_who_want_them(self):
        keys = [f"q/{i}" for i in range(20)]
        for key in keys:
            pipe({"op": "create", "key": key, "value": "x" * 2**20, "on": 1})
        kvctl("watch", "keep-previous", "q/")
        self.addCleanup(kvctl, "watch", "keep-previous", "q/", "--off")
        wanting, content = (events(self.watch("prefix=q/&ordered=true" + more)) for more in ("&previous=true", ""))
        self.expect(200, "POST", "/v1/txn", {"ops": [["put", key, ""] for key in keys]})
        self.assertEqual(pairs(next(content)), dict.fromkeys(keys, ""))
        self.assertEqual([(event["event"], event["id"]) for event in wanting], [("gap", "")])

    def test_a_thousand_watchers_share_feeds_and_get_only_their_parts(self):
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        gate = self.another_gate("--timeout=60s")
        streams = [events(self.watch(f"prefix=m/{number}/&ordered=true", gate=gate)) for number in range(1000)]
        until(lambda: len(os.listdir(f"/proc/{gate.process.pid}/fd")) < 1400)
        if TIMED:
            self.assertLess(len(os.listdir(f"/proc/{gate.process.pid}/task")), 100)
        until(lambda: len(os.listdir(f"/proc/{gate.process.pid}/task")) < 100)
        pipe({"op": "mput", "pairs": {f"m/{number}/{key}": key for number in range(1000) for key in "abcd"}})
        self.expect(200, "POST", "/v1/txn", {"ops": [["delete-range", "m/", "m0"]]})
        for number, changes in enumerate(streams):
            first = next(changes)
            self.assertEqual(pairs(first), {f"m/{number}/{key}": key for key in "abcd"})
            cut = [{"event": "deleted_range", "from": f"m/{number}/", "to": f"m/{number}0"}]
            self.assertEqual(next(changes)["changes"], cut)
            if number % 250 == 0:
                self.assertEqual(next(events(self.watch(f"prefix=m/{number}/&ordered=true&from={first['id']}")))["changes"], cut)

    def test_the_writes_of_one_gateway_keep_their_order_and_need_no_idle_partition_to_log(self):
        changes, redis = events(self.watch("prefix=s/&ordered=true")), client(self.gate.redis)
        for number in range(0, 600, 3):
            redis.mset({f"s/{number % 7}": number, **{f"other{i}": "" for i in range(8)}})
            self.expect(200, "POST", "/v1/txn", {"ops": [["put", f"s/{number % 11}", str(number + 1)]]})
            redis.set(f"s/{number % 13}", number + 2)
        self.assertEqual([int(*pairs(event).values()) for event in itertools.islice(changes, 600)], list(range(600)))

        def last_entries():
            return [group["members"][0]["last"] for group in json.loads(kvctl("status", "-o", "json", check=False))["groups"]]

        before = last_entries()
        for number in range(50):
            redis.set("s/1", number)
            next(changes)
        self.assertEqual(sum(now - then >= 10 for then, now in zip(before, last_entries(), strict=True)), 1)

    def test_a_wrong_token_is_refused_with_its_cause(self):
        token = self.watch("prefix=a&ordered=true").readline().split()[1].decode()
        for query, cause in ((f"prefix=b&ordered=true&from={token}", "another prefix"), (f"prefix=a&from={token}", "ordered=true"),
                             ("prefix=a&ordered=true&from=1:2048,2:4096", "not the token"),
                             (f"prefix=a&ordered=true&from={token.rsplit(',', 1)[0]}", "lacks partition 3")):
            self.assertIn(cause, json.dumps(self.expect(400, "GET", "/v1/watch?" + query)))
        code, text = refusal("watch", "a", "--ordered", "--from", token.split("-")[0] + f"-1:{2**40},2:1,3:1")
        self.assertEqual((code, "list the keys again" in text), (8, True))
        self.assertEqual(refusal("watch", "keep-previous")[0], 2)
        self.assertEqual(refusal("watch", "keep-previous", "--literal", "--timeout=200ms")[0], 5)  # It is still a prefix.
        self.assertEqual(refusal("watch", "a", "b")[0], 2)
        self.assertEqual(refusal("watch", "keep-previous", "x" * 129)[0], 8)


class Rights(WebCase):
    cluster = (*WebCase.cluster, "--secure")

    def test_a_reader_sees_only_its_prefixes_also_of_a_range(self):
        add_user("bob", "reader", "--prefix", "bob/", "--prefix", "shared/")
        for prefix in ("bob/", "secret/"):
            kvctl("watch", "keep-previous", prefix)
        self.expect(403, "GET", "/v1/watch?prefix=secret/&previous=true", user="bob")
        self.watch("prefix=bob/&previous=true&ordered=true", user="bob").close()
        changes = events(self.watch("ordered=true", user="bob"))
        kvctl("put", "secret/a", 1)
        pipe({"op": "mput", "pairs": {"bob/k": "1", **{f"secret/{i}": "x" * 200 for i in range(6000)}, "shared/k": "2"}})
        self.assertEqual(pairs(next(changes)), {"bob/k": "1", "shared/k": "2"})
        kvctl("txn", input="then\ndelete-range a t\n")
        self.assertEqual([(change["from"], change["to"]) for change in next(changes)["changes"] if "from" in change],
                         [("bob/", "bob0"), ("shared/", "shared0")])
        kvctl("user", "remove", "bob")
        self.assertEqual(list(changes), [])


class Followers(WebCase):
    cluster = ("--nodes", 3, "--partitions", 3)

    def follow(self, *arguments):
        follower = subprocess.Popen([sys.executable, FOLLOW, self.started["http"], "acct/", *arguments], stderr=subprocess.DEVNULL)
        self.addCleanup(follower.wait)
        self.addCleanup(follower.kill)
        return follower

    def transfer(self, accounts, stop):
        while not stop.is_set():
            source, target = random.sample(accounts, 2)
            kvctl("txn", f"--policy={random.choice(['exchange', 'move', 'borrow'])}", check=False, stderr=subprocess.DEVNULL,
                  input=f"then\nincr {source} -7\nincr {target} 7\nincr acct/count 1\n")

    def test_a_copy_in_sqlite_balances_at_every_commit_while_everything_is_killed(self):
        def rows(query="SELECT key, value FROM rows"):
            with contextlib.closing(sqlite3.connect(path, timeout=PATIENCE_S)) as database:
                return database.execute(query).fetchall()

        def copy_some_more():
            count = int(kvctl("get", "acct/count", "--timeout=60s")) + 20
            until(lambda: int(dict(rows()).get("acct/count", 0)) >= count)

        path, accounts, stop = self.work + "/copy.db", [f"acct/{i}" for i in range(8)], threading.Event()
        with contextlib.closing(sqlite3.connect(path)) as database:  # Each commit stores the token.
            database.executescript("""CREATE TABLE rows (key TEXT PRIMARY KEY, value TEXT); CREATE TABLE place (id PRIMARY KEY, token TEXT);
                CREATE TABLE commits (token, sum, count); CREATE TRIGGER audit AFTER INSERT ON place BEGIN INSERT INTO commits
                SELECT new.token, total(value) FILTER (WHERE key != 'acct/count'), total(value) FILTER (WHERE key = 'acct/count') FROM rows; END""")
        kvctl("mput", "acct/count", 0, *itertools.chain(*((account, 100) for account in accounts)))
        followers = [self.follow("sqlite", path), self.follow("history")]
        until(lambda: rows() and kvctl("get", "history-token/acct/", check=False, stderr=subprocess.DEVNULL))
        writers = [threading.Thread(target=self.transfer, args=(accounts, stop)) for _ in range(2)]
        for writer in writers:
            writer.start()
        self.addCleanup(stop.set)
        for victim in ("1", "gate", "2", "3"):
            copy_some_more()
            kvctl("cluster", "kill", victim)
            for follower in followers:
                follower.kill()
            followers = [self.follow("sqlite", path), self.follow("history")]
            kvctl("cluster", "restart", victim, "--timeout=60s")
            copy_some_more()
        stop.set()
        for writer in writers:
            writer.join()

        def is_stored():
            return sorted(rows()) == [tuple(line.split("\t")) for line in kvctl("scan", "--prefix=acct/").splitlines()]

        until(is_stored)
        counts = [count for token, _, count in rows("SELECT * FROM commits") if token]
        self.assertEqual(rows("SELECT DISTINCT sum FROM commits WHERE token != ''"), [(800,)])
        self.assertEqual(sorted(set(counts)), list(range(int(counts[-1]) + 1)), "every transfer was one commit")

        def history():
            return [int(json.loads(value)["value"]) for _, value in
                    self.expect(200, "GET", "/v1/keys?prefix=history/acct/count/&limit=10000")["result"]]

        until(lambda: history()[-1] == counts[-1])
        self.assertEqual(history(), list(range(int(counts[-1]) + 1)))
