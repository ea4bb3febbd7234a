"""Watches, locks and leases over HTTP, while keys, partitions and replicas move."""
from concurrent.futures import ThreadPoolExecutor

from rig import client, kvctl, until
from web import WebCase, events

KEYS = [f"n/{i}" for i in range(12)]
CHANGES = [("move", *KEYS[:6], "--to", 1), ("partition", "add", "--yes"), ("move", *KEYS[3:9], "--to", 3),
           ("partition", "retire", 1), ("cluster", "add-node"), ("node", "remove", 1)]


class Reshaped(WebCase):
    cluster = ("--nodes", 3, "--partitions", 2)

    def follow(self, changes, before, after):
        """Each counter rises by single steps. Returns the last id."""
        seen = dict(before)
        while seen != after:
            change = next(changes)
            self.assertIn("value", change)
            seen[change["key"]] += 1
            self.assertEqual(int(change["value"]), seen[change["key"]], change)
        return change["id"]

    def test_nothing_is_lost_or_repeated(self):
        def count():
            return {key: redis.incr(key) for key in KEYS}

        redis, pool = client(self.gate.redis), self.enterContext(ThreadPoolExecutor(1))
        lease = self.expect(201, "POST", "/v1/leases", {"ttl": "10m"})["lease"]
        leased = [f"leased/{i}" for i in range(12)]
        self.expect(200, "POST", "/v1/txn", {"ops": [["put", key, "1"] for key in leased], "lease": lease})
        watchers = [events(self.watch("prefix=n/"))]
        before = count()
        last = self.follow(watchers[0], dict.fromkeys(KEYS, 0), before)
        for words in CHANGES:
            watchers.append(events(self.watch("prefix=n/")))
            change = pool.submit(kvctl, *words, "--quiet", "--timeout=120s")
            while not change.done():
                token = self.expect(201, "POST", "/v1/locks", {"keys": leased, "ttl": "10m", "wait_ms": 60_000})["lock_token"]
                count()
                self.assertEqual(self.expect(200, "GET", f"/v1/keys/{leased[0]}?lock_token={token}"), 1)
                self.expect(200, "DELETE", f"/v1/locks/{token}")
            change.result()
            after = count()
            watchers.append(events(self.watch("prefix=n/&from=" + last)))
            for changes in watchers:
                last = self.follow(changes, before, after)
            before = after
            self.expect(200, "PUT", f"/v1/leases/{lease}")
        self.assertEqual(redis.exists(*leased), len(leased))
        self.expect(200, "DELETE", f"/v1/leases/{lease}")
        until(lambda: redis.exists(*leased) == 0)
