"""HTTP watches share the gateway's watches of the store. [hub.h, HW1 to HW5]"""
import itertools
import json
import os
import resource
import socket
import subprocess
import threading

from rig import TIMED, Wire, client, kvctl, program, until
from web import WebCase, add_user, events


def values(changes, count):
    return [change["value"] for change in itertools.islice(changes, count)]


class Watches(WebCase):
    def test_no_change_is_lost_or_repeated_while_watchers_join_resume_and_merge(self):
        def count():
            while not stop.is_set():
                for key in keys:
                    redis.incr(key)

        def follow(changes, seen):
            for change in changes:
                if change["event"] != "listed":
                    if change["event"] != "row":
                        self.assertEqual(int(change["value"]), seen.get(change["key"], 0) + 1)
                    seen[change["key"]] = int(change["value"])
                yield change

        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        gate, redis, stop = self.another_gate("--timeout=60s"), client(self.gate.redis), threading.Event()
        keys, followers, idle = [f"m/n{i}" for i in range(6)], [], []
        writer = threading.Thread(target=count)
        writer.start()
        self.addCleanup(stop.set)
        for number in range(700):
            idle.append(self.watch(f"prefix=m/{number}/", gate=gate))
            if number % 50 == 0:
                latest = int(redis.get(keys[0]) or 0)
                for seen, changes in followers:  # The gateway closes a watcher that takes nothing for 30 s.
                    while seen.get(keys[0], 0) < latest:
                        next(changes)
                seen = {}
                with self.watch("prefix=m/n&list=true", gate=gate) as stream:
                    last = list(itertools.islice(follow(events(stream), seen), 20))[-1]["id"]
                followers.append((seen, follow(events(self.watch("prefix=m/n&from=" + last, gate=gate)), seen)))
        outside = self.watch("prefix=outside", gate=gate)
        until(lambda: len(os.listdir(f"/proc/{gate.process.pid}/fd")) < 1100)
        if TIMED:
            self.assertLess(len(os.listdir(f"/proc/{gate.process.pid}/task")), 100)
        until(lambda: len(os.listdir(f"/proc/{gate.process.pid}/task")) < 100)
        stop.set()
        writer.join()
        final = {key: redis.incr(key) for key in keys}
        for seen, changes in followers:
            while seen != final:
                next(changes)
        self.expect(201, "PUT", "/v1/keys/outside", 1, gate=gate)
        redis.mset({f"m/{number}/k": number for number in range(700)})
        self.assertEqual([next(events(stream))["value"] for stream in [outside, *idle]], ["1", *map(str, range(700))])

    def test_a_watcher_that_does_not_read_is_closed_and_delays_nobody(self):
        gate, redis = self.another_gate(), client(self.gate.redis)
        for _ in range(20):
            self.watch("prefix=large", gate=gate)
        quick = events(self.watch("prefix=large", gate=gate))
        for number in range(1, 16):
            value = "\x01" * (2**20 - number)
            redis.set("large", value)
            self.assertTrue(values(quick, 1) == [value])
        if TIMED:
            self.assertEqual(self.metric("kvgate_http_watches", gate), 1)
        until(lambda: self.metric("kvgate_http_watches", gate) == 1)

    def test_a_write_that_waits_for_a_lock_holds_back_no_other_prefix(self):
        rows = map(str.split, kvctl("where", *(f"t/{i:02}" for i in range(40))).splitlines())
        locked, held, free, *_ = (row[0] for row in rows if row[1] == "1")
        self.watch("prefix=t/")
        self.addCleanup(self.hold(locked))
        changes = events(self.watch("prefix=" + free))
        waiter = subprocess.Popen([program("kvctl"), "pipe", "--timeout=10m"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True)
        self.addCleanup(waiter.kill)
        print(json.dumps({"op": "mput", "pairs": {locked: "1", held: "1"}}), file=waiter.stdin, flush=True)
        until(lambda: json.loads(kvctl("top", "--count=1", "--interval=50ms", "-o", "json"))["tables"]["groups"][0]["waiting"] > 0)
        for number in range(20):
            kvctl("put", free, number)
            self.assertEqual(values(changes, 1), [str(number)])

    def test_gaps_reach_shared_watches_and_positions_of_another_cluster(self):
        streams = [self.watch("prefix=%7Bg%7D") for _ in range(2)]
        self.assertEqual(next(events(self.watch(f"prefix=%7Bg%7D&from=1:{2**50}")))["event"], "gap")
        self.expect(200, "POST", "/v1/pipe", {"op": "mput", "pairs": {f"{{g}}{i}": "" for i in range(5000)}})
        self.assertEqual([next(events(stream))["event"] for stream in streams], ["gap"] * 2)

    def test_http_1_0_gets_no_chunks_and_may_close_its_sending_side(self):
        wire = Wire(self.gate.http)
        wire.send(b"GET /v1/watch?prefix=old HTTP/1.0\r\n\r\n")
        while wire.read():
            pass
        kvctl("put", "old", "x" * 50000)
        self.assertEqual(values(events(wire.file), 1), ["x" * 50000])
        wire.socket.shutdown(socket.SHUT_WR)
        kvctl("put", "old", "y")
        self.assertEqual(values(events(wire.file), 1), ["y"])

    def test_beyond_the_limit_only_watches_are_refused(self):
        gate = self.another_gate()
        resource.prlimit(gate.process.pid, resource.RLIMIT_NOFILE, (400, 400))
        connections = []
        for _ in range(200):
            connections.append(self.send("GET", "/v1/watch", gate=gate))
            self.assertEqual(connections[-1].getresponse().status, 200)
        self.assertIn("limit of 200 watches", json.dumps(self.expect(503, "GET", "/v1/watch", gate=gate)))
        self.assertEqual(self.send("GET", "/v1/watch", gate=gate).getresponse().getheader("Connection"), "close")
        self.expect(404, "GET", "/v1/keys/none", gate=gate)
        connections[0].close()
        until(lambda: self.metric("kvgate_http_watches", gate) < 200)
        self.watch("", gate=gate)


class Rights(WebCase):
    cluster = (*WebCase.cluster, "--secure")

    def test_watchers_of_one_prefix_keep_their_own_rights(self):
        add_user("ann", "reader")
        add_user("bob", "reader", "--prefix", "bob/")
        ann, bob = (events(self.watch("", user=user)) for user in ("ann", "bob"))
        for key in ("secret", "bob/k"):
            kvctl("put", key, key)
            self.assertEqual(values(ann, 1), [key])
        self.assertEqual(values(bob, 1), ["bob/k"])
        kvctl("user", "remove", "bob")
        self.assertEqual(list(bob), [])
