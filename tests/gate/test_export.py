"""A Redis collection is one thing to export, import and ranges, although it is many keys."""
import json
import os
import pathlib
import subprocess
import urllib.request

import openapi
from rig import Case, Gate, client, kvctl, program, until

OWN = b"\0kvgate\0"
LIST = [b"job %4d of the queue" % i for i in range(2000)]
# Long names give the tree inner pages, and the collection more pages than one transaction takes.
HASH = {b"%400d" % i: b"%d" % i for i in range(3000)}


def run(*words, **options):
    return subprocess.run([program("kvctl"), *map(str, words), "--timeout=30s"], capture_output=True, text=True, **options)


def key_of(line):
    key = json.loads(line)["key"]
    return key.encode() if isinstance(key, str) else bytes.fromhex(key["hex"])


def stored(letter=b""):
    """The reserved keys, as the rows of a file."""
    rows = json.loads(kvctl("scan", "--snapshot", "--encoding=hex", "-o", "json", "--prefix", (OWN + letter).hex()))["result"]
    return [json.dumps({"key": {"hex": key}, "value": {"hex": value}}) + "\n" for key, value in rows]


class Collections(Case):
    listeners = ("redis",)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.gate = Gate("--timeout=30s", "--paging=on", listeners=("redis", "http"))
        cls.addClassCleanup(cls.gate.close)

    def setUp(self):
        self.wipe()
        self.zero, self.three = client(self.gate.redis), client(self.gate.redis, db=3)
        self.zero.rpush("work:queue", *LIST)
        self.three.rpush("work:queue", *LIST[::-1])
        self.three.pexpireat("work:queue", 4102444800000)
        self.zero.rpush("other", *LIST)

    def wipe(self):
        kvctl("txn", "-q", input="delete-all", stderr=subprocess.DEVNULL)

    def assert_whole(self):
        """A new gateway has no page in its cache."""
        address = self.another_gate("--timeout=30s", listeners=("redis",)).redis
        self.assertTrue(client(address).lrange("work:queue", 0, -1) == LIST)
        self.assertTrue(client(address, db=3).lrange("work:queue", 0, -1) == LIST[::-1])
        self.assertEqual(client(address, db=3).execute_command("pexpiretime", "work:queue"), 4102444800000)
        return client(address)

    def await_sweep(self):
        """A sweeper takes records in key order, and this one comes after all others."""
        bait = (OWN + b"G\x0f" + b"\xff" * 8 + b"bait").hex()
        kvctl("put", "--encoding=hex", bait, "00")
        until(lambda: run("get", "--encoding=hex", bait).returncode == 3)

    def old_export(self):
        """Version 0.3 wrote every stored key, in key order."""
        rows = json.loads(kvctl("scan", "--snapshot", "--encoding=hex", "-o", "json", "00"))["result"]
        ends = {(OWN + b"D\3work:queue").hex(): {"expires_at_ms": 4102444800000}}
        return [json.dumps({"key": {"hex": key}, "value": {"hex": value}, **ends.get(key, {})}) + "\n" for key, value in rows]

    def test_an_export_can_leave_the_other_databases_out(self):
        for prefix in (), ("--prefix=work:",):
            self.setUp()
            rows = kvctl("export", "-q", "--skip-databases", "--timeout=30s", *prefix)
            self.wipe()
            self.assertEqual(run("import", "-", input=rows).stderr, "")
            self.assertTrue(self.zero.lrange("work:queue", 0, -1) == LIST)
            self.assertEqual(self.three.exists("work:queue"), 0)

    def test_collections_that_share_their_page_ids_keep_their_own_pages(self):
        """Version 0.4 gave the same ids to collections that it created in one commit."""
        rows = [json.loads(line) for line in self.old_export() if key_of(line).endswith(b"other")]
        twins = [{"key": {"hex": row["key"]["hex"] + b"2".hex()},
                  "value": {"hex": row["value"]["hex"].replace(b"queue".hex(), b"twins".hex())}} for row in rows]
        self.assertEqual(run("import", "-", input="".join(json.dumps(row) + "\n" for row in rows + twins)).returncode, 0)
        self.assertTrue(self.zero.lrange("other", 0, -1) == LIST)
        self.assertTrue(self.zero.lrange("other2", 0, -1) == [job.replace(b"queue", b"twins") for job in LIST])

    def test_an_old_export_imports_whole_although_a_sweeper_runs_before_its_heads(self):
        self.zero.hset("hash", mapping=HASH)
        self.zero.publish("news", "old")
        lines = self.old_export()
        self.assertIn(OWN + b"messages", map(key_of, lines))
        self.wipe()
        with subprocess.Popen([program("kvctl"), "import", "-", "-o", "json", "--timeout=30s"], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, text=True) as importer:
            importer.stdin.writelines(line for line in lines if key_of(line).startswith(OWN))
            importer.stdin.write('{"key":"marker","value":""}\n')
            importer.stdin.flush()
            until(lambda: run("get", "marker").returncode == 0)
            self.await_sweep()
            counts = json.loads(importer.communicate("".join(line for line in lines if not key_of(line).startswith(OWN)))[0])
        self.assertTrue(self.assert_whole().hgetall("hash") == HASH)
        self.assertEqual((importer.returncode, counts["failed"], stored(b"m")), (0, 0, []))

    def test_an_export_has_the_collections_of_its_prefix_and_no_transient_keys(self):
        self.zero.publish("news", "old")
        self.three.set("work:small", 1)
        self.three.set("other", 1)
        self.assertNotIn("kvgate\\u0000m", kvctl("export", "-q"))
        for name in ("work.jsonl", "work.csv"):
            path = os.path.join(self.work, name)
            written = json.loads(kvctl("export", "--prefix=work:", "-o", "json", path))["rows"]
            self.wipe()
            self.assertEqual(kvctl("import", path, "--timeout=30s"), f"stored {written} rows, 0 failed")
            self.assert_whole()
            self.assertEqual((self.zero.keys(), sorted(self.three.keys())), ([b"work:queue"], [b"work:queue", b"work:small"]))
            self.assertFalse([line for line in stored() if key_of(line).endswith(b"other")])

    def test_an_import_replaces_a_collection_that_has_changed_and_leaves_no_pages(self):
        rows, pages = kvctl("export", "-q"), len(stored(b"P"))
        self.zero.ltrim("work:queue", 500, 1500)
        self.assertIn("stored 0 rows", kvctl("import", "-", "--if-absent", "--timeout=30s", input=rows))
        self.assertEqual(self.zero.llen("work:queue"), 1001)
        kvctl("import", "-", "--timeout=30s", input=rows)
        until(lambda: (len(stored(b"G")), len(stored(b"P"))) == (3, pages))
        self.assert_whole()
        kvctl("import", "-", "--timeout=30s", input=rows + '\n{"key":"other","value":"last"}')
        self.assertEqual(self.zero.get("other"), b"last")

    def test_an_import_starts_over_if_a_sweeper_revokes_its_pages(self):
        self.zero.hset("hash", mapping=HASH)
        path = os.path.join(self.work, "hash.jsonl")
        kvctl("export", "-q", "--prefix=hash", path)
        self.wipe()
        release = self.hold("hash")  # The import cannot write the head, so its record stays staged.
        with subprocess.Popen([program("kvctl"), "import", path, "-q", "--timeout=60s"]) as importer:
            until(lambda: stored(b"G"))
            record = key_of(stored(b"G")[0])
            kvctl("put", "--encoding=hex", record.hex(), "00")
            release()
        self.assertEqual(importer.returncode, 0)
        self.assertTrue(self.zero.hgetall("hash") == HASH)
        self.assertTrue([line for line in stored(b"G") if key_of(line) != record])

    def test_a_collection_that_lacks_a_page_is_named_and_replaces_nothing(self):
        lines = kvctl("export", "-q", "--prefix=other").splitlines()
        page = next(line for line in lines if key_of(line).startswith(OWN + b"P"))
        self.zero.rpush("other", "newer")
        for options in ((), ("--dry-run",)):
            done = run("import", "-", *options, input="\n".join(line for line in lines if line != page))
            self.assertEqual(done.returncode, 1)
            self.assertRegex(done.stderr, "key 'other'.*lacks some of its pages")
        self.assertEqual(self.zero.llen("other"), len(LIST) + 1)
        file = pathlib.Path(self.work, "nightly")
        kvctl("export", "-q", file)
        whole = file.read_text()
        kvctl("delete", "--encoding=hex", key_of(page).hex())
        self.assertEqual([run("export", file).returncode for _ in range(2)], [1, 1])
        self.assertTrue(file.with_suffix(".kept-1").read_text() == whole != file.read_text())
        done = run("export")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, "key 'other'.*lacks pages")

    def test_an_export_of_the_past_that_would_lack_a_database_is_refused(self) -> None:
        file = pathlib.Path(self.work, "past")
        kvctl("keep-history", "past:", "--for", "1h")
        self.addCleanup(kvctl, "keep-history", "past:", "--off", "--yes")
        self.three.set("past:k", "in database 3")
        kvctl("export", "-q", "--prefix=past:", file)
        with self.assertRaises(subprocess.CalledProcessError):
            kvctl("export", "--prefix=past:", "--at=now", file)
        self.assertIn("in database 3", file.read_text())
        self.assertEqual(kvctl("export", "-q", "--prefix=past:", "--at=now", "--skip-databases"), "")

    def http(self, method, target, body=None):
        text = body and json.dumps(body).encode()
        request = urllib.request.Request(self.gate.http + target, text, {"Content-Type": "application/json"}, method=method)
        with urllib.request.urlopen(request, timeout=60) as answer:
            return json.load(openapi.checked(method, target, text, answer))

    def put_keys(self):
        """One binary key sorts below the reserved keys, and one above."""
        kvctl("mput", "--encoding=hex", "0001", "31", "00ff", "32", b"a".hex(), "33")

    def test_a_range_delete_without_a_lower_bound_spares_the_reserved_keys(self):
        steps = {"ops": [["delete-range", "", "b"], ["get", "c"]]}
        for delete, answer in [(lambda: self.http("DELETE", "/v1/keys?to=b")["result"], 3),
                               (lambda: self.http("POST", "/v1/txn", steps)["rows"], [["", "3"], ["c", None]]),
                               (lambda: kvctl("txn", input="delete-range '' b\nget c"), "then\n\t3\nc"),
                               (lambda: json.loads(kvctl("txn", "-o", "json", input="delete-range '' b"))["rows"], [["", "3"]]),
                               (lambda: kvctl("begin", input="delete-range '' b\ncount\ncommit"), "2\nOK")]:
            self.put_keys()
            self.assertEqual(delete(), answer)
            self.assertEqual(kvctl("scan", "--count-only"), "2")
        self.assert_whole()
        self.http("DELETE", "/v1/keys?all=true")
        self.assertEqual(stored(b"D") + stored(b"P"), [])

    def test_lists_and_counts_without_a_lower_bound_leave_the_reserved_keys_out(self):
        self.put_keys()
        rows = [["\0\1", "1"], [{"hex": "00ff"}, "2"], ["a", "3"]]
        for options in ((), ("--snapshot",), ("--limit=3",)):
            self.assertEqual(json.loads(kvctl("scan", "", "b", "-o", "json", *options))["result"], rows)
        self.assertEqual(json.loads(kvctl("scan", "", "b", "-o", "json", "--reverse"))["result"], rows[::-1])
        self.assertEqual(json.loads(kvctl("pipe", input='{"op":"scan","to":"b"}'))["result"], rows)
        self.assertEqual(json.loads(kvctl("begin", "-o", "json", input="scan '' b\nabort"))["result"], rows)
        for query, bound, expected in [("to=b", "from", rows), ("to=b&snapshot=new", "from", rows), ("reverse=true", "to", rows[::-1])]:
            for limit in (1, 2, 1000):
                found, cursor = [], "&to=b" * (bound == "to")
                while cursor is not None:
                    page = self.http("GET", f"/v1/keys?{query}&limit={limit}{cursor}")
                    found += page["result"]
                    cursor = f"&{bound}={page['next']}" if page["more"] else None
                self.assertEqual(found, expected, (query, limit))
        self.assertEqual((kvctl("scan", "--count-only"), self.http("GET", "/v1/keys?count=true")["result"]), ("5", 5))
        everything = 5 + len(stored())
        self.assertEqual(int(kvctl("scan", "--count-only", "--all")), everything)
        self.assertEqual(len(self.http("GET", "/v1/keys?all=true")["result"]), everything)

    def test_the_digest_of_such_a_list_satisfies_a_range_guard(self):
        self.put_keys()
        self.await_sweep()
        for query in ("snapshot=new", "reverse=true", "count=true"):
            guards = [["range", "", "b", self.http("GET", "/v1/keys?to=b&" + query)["digest"]]]
            self.assertTrue(self.http("POST", "/v1/txn", {"guards": guards})["guards_held"], query)

    def test_a_watch_without_a_prefix_leaves_the_reserved_keys_out(self):
        with subprocess.Popen([program("kvctl"), "watch", "--list", "--count=1"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as watch, \
                urllib.request.urlopen(self.gate.http + "/v1/watch?list=true", timeout=60) as events:
            printed = b"".join(iter(watch.stdout.readline, b"listed\n"))
            self.three.set("hidden", 1)
            self.zero.set("shown", 1)
            printed += watch.stdout.read()
            while b"shown" not in (line := events.readline()):
                printed += line
        self.assertIn(b"\tshown\t", printed)
        self.assertNotIn(b"kvgate", printed)
