"""An option, a version or a cursor means the same on every HTTP route, and an error names its cause."""
import http.client
import itertools
import json
import os
import shutil
import socket
import subprocess
import time
from urllib.parse import quote

from rig import PATIENCE_S, Gate, client, kvctl, place, program, served_reads, until
from web import WebCase, events

DAY_S = 86400
RECEIPTS = "\0kvgate\0I"


def fill(pairs):
    """Stores the pairs, a thousand at a time."""
    items = list(pairs.items())
    lines = (json.dumps({"op": "mput", "pairs": items[at:at + 1000]}) for at in range(0, len(items), 1000))
    assert kvctl("pipe", "--timeout=60s", input="\n".join(lines)).count('"ok"') == -(-len(items) // 1000)


class Forms(WebCase):
    def txn(self, *ops, status=200, **fields):
        return self.expect(status, "POST", "/v1/txn", {"ops": list(ops), **fields})

    def pipe(self, **line):
        return json.loads(self.send("POST", "/v1/pipe", line).getresponse().read())

    def header(self, key, name):
        return self.send("GET", "/v1/keys/" + key).getresponse().headers[name]

    def pages(self, query, between=lambda: None):
        cursor = ""
        while cursor is not None:
            page = self.expect(200, "GET", f"/v1/keys?{query}&cursor={cursor}")
            yield page
            between()
            cursor = page.get("cursor")

    def test_a_cursor_continues_its_snapshot(self):
        self.txn(*(["put", f"acct/{i}", "100"] for i in range(9)))
        for order in "", "&reverse=true":
            pages = self.pages("prefix=acct/&limit=2&snapshot=new" + order, lambda: self.txn(["incr", "acct/0", -7], ["incr", "acct/8", 7]))
            self.assertEqual(sum(int(value) for page in pages for _, value in page["result"]), 900)

    def test_a_version_has_one_form(self):
        plain, ordered = events(self.watch("prefix=v/")), events(self.watch("prefix=v/&ordered=true"))
        rows = self.txn(["version", "v/k"], ["put", "v/k", "1"], ["version", "v/k"])["rows"]
        etag = self.header("v/k", "ETag").strip('"')
        self.assertEqual((rows[0], rows[2]), (["v/k", None], ["v/k", etag]))
        self.assertEqual([next(each)["etag"] for each in (plain, ordered, events(self.watch("prefix=v/&list=true")))], [etag] * 3)
        self.assertEqual(self.txn(["version", "v/k"], ["get", "v/k"])["rows"], [["v/k", etag], ["v/k", "1"]])
        self.assertEqual(kvctl("txn", input="version v/k\n"), f"then\nv/k\t{etag}")
        self.assertTrue(self.txn(["get", "v/k"], guards=[["version", "v/k", etag]])["guards_held"])
        self.expect(200, "PUT", "/v1/keys/v/k", 2, If_Match=etag)

    def test_every_route_takes_ninety_days(self):
        for ttl in "90d", 90 * DAY_S, str(90 * DAY_S):
            self.send("PUT", f"/v1/keys/t/put?ttl={ttl}", 1).getresponse().read()
            self.txn(["put", "t/txn", "1"], ["incr", "t/incr", {"ttl": ttl}], ttl=ttl)
            self.txn(["put", "t/step", "1"], ["expire", "t/step", ttl])
            self.assertEqual(self.pipe(op="mput", pairs={"t/a": "1", "t/b": "1"}, ttl=ttl)["status"], "ok")
            self.assertEqual(self.pipe(op="create", key="t/new", ttl_ms=90 * DAY_S * 1000)["status"], "ok")
            for key in "put", "txn", "incr", "step", "a", "b", "new":
                self.assertAlmostEqual(int(self.header("t/" + key, "Kv-End")) / 1000 - time.time(), 90 * DAY_S, delta=300)
            self.expect(200, "DELETE", "/v1/keys?prefix=t/")
        for ttl in 0, "50000d":
            self.txn(["put", "t/k", "1"], ttl=ttl, status=400)
        self.expect(400, "POST", "/v1/leases", {"ttl": "90d"})

    def test_a_write_can_keep_the_ttl_or_the_lease(self):
        keys = [f"kept/{i}" for i in range(6)]
        writes = [lambda: [self.expect(200, "PUT", f"/v1/keys/{key}?keep_ttl=true", 1, If_Match="*") for key in keys],
                  lambda: [self.txn(*(["put", key, "1"] for key in keys), keep_ttl=True, policy=how) for how in ("exchange", "borrow", "move")],
                  lambda: [self.pipe(op="cas", key=key, expect="0", value="1", keep_ttl=True) for key in keys],
                  lambda: [kvctl("put", key, 1, "--keep-ttl") for key in keys],
                  lambda: kvctl("mput", *itertools.chain(*((key, 1) for key in keys)), "--keep-ttl")]
        for write in writes:
            lease = self.expect(201, "POST", "/v1/leases", {"ttl": 300})["lease"]
            self.txn(*(["put", key, "0"] for key in keys[:2]), lease=lease)
            self.txn(*(["put", key, "0"] for key in keys[2:4]), ttl="1h")
            self.txn(["put", keys[4], "0"], ["expire", keys[4], "1h"], ["put", keys[5], "0"])
            write()
            self.assertEqual(client(self.gate.redis).mget(keys), [b"1"] * 6)
            left = [json.loads(kvctl("ttl", key, "-o", "json"))["ttl_ms"] for key in keys[2:]]
            self.assertEqual([ms and round(ms / 600000) for ms in left], [6, 6, 6, None])
            self.expect(200, "DELETE", f"/v1/leases/{lease}")
            until(lambda: not client(self.gate.redis).exists(*keys[:2]))
            kvctl("delete", "--prefix=kept/")
        self.expect(400, "PUT", "/v1/keys/k?keep_ttl=true&ttl=5", 1)
        self.assertIn("excludes a TTL", self.txn(["put", "k", "1"], keep_ttl=True, ttl=5, status=400)["text"])
        self.txn(["put", "k", "1"], keep_ttl=False, ttl=5)

    def test_a_failure_names_its_step(self):
        kvctl("mput", *itertools.chain(*((f"f/{i}", "text") for i in range(6))))
        fresh = [["put-if-absent", f"f/new{i}", "1"] for i in range(4)]
        for key, policy in itertools.product((f"f/{i}" for i in range(6)), ("exchange", "move", "borrow")):
            answer = self.txn(*fresh[:2], ["put-if-absent", key, "1"], *fresh[2:], policy=policy, status=409)
            self.assertEqual(answer["step"], {"branch": "ops", "index": 2, "key": key})
            self.assertIn(f"put-if-absent '{key}'", answer["text"])
        otherwise = [["delete-range", "", "!"], ["get", "f/0"], ["incr", "f/1"]]
        answer = self.txn(guards=[["absent", "f/0"]], status=409, **{"else": otherwise})
        self.assertEqual(answer["step"], {"branch": "else", "index": 2, "key": "f/1"})
        done = subprocess.run([program("kvctl"), "txn"], input="put a 1\ncas f/2 x y\n", capture_output=True, text=True, check=False)
        self.assertEqual((done.returncode, "step 2, cas 'f/2'" in done.stderr), (4, True))

    def test_a_transaction_with_a_range_finds_its_moved_keys(self):
        keys = [f"moved/{i}" for i in range(8)]
        for turn in range(12):
            self.txn(*(["put", key, "1"] for key in keys))
            for i, key in enumerate(keys):
                if (turn + 1) >> i % 4 & 1:
                    kvctl("move", key, "--to", 1 + (turn + i) % 3)
            self.txn(["delete-range", "x", "y"], *(["get", key] for key in keys), timeout_ms=10000)

    def test_a_key_outside_a_held_lock_is_named(self):
        token = self.expect(201, "POST", "/v1/locks", {"keys": ["in"], "ttl": 300})["lock_token"]
        for answer in (self.expect(410, "PUT", f"/v1/keys/out?lock_token={token}", 1),
                       self.txn(["put", "in", "1"], ["put", "out", "1"], lock_token=token, status=410)):
            self.assertIn("still held, but it does not cover the key 'out'", answer["text"])
        self.expect(200, "DELETE", f"/v1/locks/{token}")
        self.assertNotIn("still held", self.expect(410, "PUT", f"/v1/keys/out?lock_token={token}", 1)["text"])

    def test_a_level_of_names_costs_what_it_shows(self):
        names = ["l/", "l/a", "l/a/", "l/b/", "l/c", "l/d/", "l/é/"]
        fill({key: "v" for key in ["l/", "l/a", "l/a/", "l/c", "l/é/x/y", "l0"] + [f"l/{name}/{i}" for name in "abd" for i in range(10000)]})
        before = served_reads()
        self.assertEqual(kvctl("ls", "l/").splitlines(), names)
        self.assertIn(served_reads() - before, range(1, 40))
        for more in "", "&limit=1", "&limit=2&snapshot=new&versions=true", "&keys_only=true":
            pages = list(self.pages("prefix=l/&delimiter=/" + more))
            self.assertEqual([row[0] for page in pages for row in page["result"]], ["l/", "l/a", "l/c"])
            self.assertEqual([name for page in pages for name in page["prefixes"]], ["l/a/", "l/b/", "l/d/", "l/é/"])
        self.assertEqual(self.expect(200, "GET", "/v1/keys?prefix=l/é/".replace("é", quote("é")) + "&delimiter=x/")["prefixes"], ["l/é/x/"])
        self.assertEqual(json.loads(kvctl("ls", "l/", "--limit=2", "-o", "json")), {"op": "ls", "status": "ok", "result": names[:2], "more": True})
        self.expect(400, "GET", "/v1/keys?delimiter=/&reverse=true")


class LargeDeletes(WebCase):
    cluster = ("--nodes", 1, "--partitions", 2)

    def count(self, prefix: str) -> int:
        return int(kvctl("scan", "--prefix", prefix, "--count-only", "--timeout=60s"))

    def test_a_range_beyond_the_atomic_limit_is_deleted_by_pages(self) -> None:
        fill({key: "v" for key in ["a", "big", "big0"] + [f"big/{i}" for i in range(25000)]})
        client(self.gate.redis, db=1).set("other", 1)
        for query in "", "&atomic=true":
            self.assertIn("atomic=false", self.expect(413, "DELETE", "/v1/keys?prefix=big/" + query)["text"])
        for query in "prefix=&all=true", "prefix=" + "p" * 500, "from=a&to=" + "p" * 500:
            self.assertNotIn("atomic=false", self.expect(413, "DELETE", "/v1/keys?" + query)["text"])
        self.expect(400, "DELETE", "/v1/keys?prefix=&all=true&atomic=false")
        self.expect(400, "DELETE", "/v1/keys?prefix=big/&atomic=no")
        self.expect(400, "DELETE", "/v1/keys?prefix=big/&atomic=false", Idempotency_Key="one")
        for query, deleted in ("prefix=big/", 25000), ("prefix=big/", 0), ("to=big", 1):
            self.assertEqual(self.expect(200, "DELETE", "/v1/keys?atomic=false&" + query)["result"], deleted)
        self.assertEqual((self.count("big"), client(self.gate.redis, db=1).get("other")), (2, b"1"))

    def test_a_failure_says_how_far_it_came(self) -> None:
        fill({f"part/{i:04}": "v" for i in range(3500)})
        path = "/v1/keys?prefix=part/&atomic=false"
        kvctl("freeze", "part/34")
        refused = self.expect(403, "DELETE", path)
        self.assertEqual(("frozen" in refused["text"], refused["deleted"], self.count("part/")), (True, 0, 3500))
        self.assertEqual(self.expect(200, "DELETE", "/v1/keys?from=part/33&to=part/34&atomic=false")["result"], 100)
        kvctl("freeze", "part/34", "--off")
        release = self.hold("part/1500")
        failed = self.expect(409, "DELETE", path)
        release()
        self.assertRegex(failed["text"], f"after {failed['deleted']} keys.*'part/1500' has been locked")
        self.assertEqual((self.count("part/"), kvctl("get", "part/1500")), (3400 - failed["deleted"], "v"))
        self.assertEqual(self.expect(200, "DELETE", path)["result"], 3400 - failed["deleted"])

    def test_it_stops_when_its_caller_has_gone(self) -> None:
        fill({f"gone/{i}": "v" for i in range(10000)})
        connection = self.enterContext(socket.create_connection(place(self.gate.http), PATIENCE_S))
        connection.sendall(b"DELETE /v1/keys?prefix=gone/&atomic=false HTTP/1.1\r\nHost: localhost\r\n\r\n", socket.MSG_MORE)
        connection.shutdown(socket.SHUT_WR)  # The request arrives together with its end.
        response = http.client.HTTPResponse(connection)
        response.begin()
        self.assertEqual((response.status, json.loads(response.read())["deleted"]), (503, 10000 - self.count("gone/")))


class Mistakes(WebCase):
    def test_an_idempotency_key_has_its_effect_or_is_refused(self) -> None:
        refused = [("POST", "pipe", {"op": "incr", "key": "once"}), ("POST", "call", {"tag": "{t}", "procedure": "p", "wait_ms": 1}),
                   ("POST", "locks", {"keys": ["l"], "ttl": 600}), ("POST", "leases", {"ttl": 600}),
                   ("POST", "turns", {"ops": [["get", "once"]]}), ("PUT", "tags/%7Bt%7D?to=1", None), ("DELETE", "programs/p", None),
                   ("DELETE", "keys?prefix=once&atomic=false", None)]
        add = ("POST", "/v1/txn", {"ops": [["incr", "once"]]})
        for total, header in enumerate(("Idempotency_Key", "X_Idempotency_Key"), 1):
            for method, path, body in refused:
                for key in "one", "":
                    self.assertIn("Idempotency-Key", self.expect(400, method, "/v1/" + path, body, **{header: key})["text"], path)
            for key in "", '""':
                self.assertIn("empty", self.expect(400, *add, **{header: key})["text"])
            for _ in range(2):
                self.assertEqual(self.expect(200, *add, **{header: header})["rows"], [["once", str(total)]])
            for path, body in ("pipe", {"op": "get", "key": "once"}), ("txn", {"ops": [["get", "once"]]}), ("where", {"key": "once"}):
                self.assertEqual(self.send("POST", "/v1/" + path, body, **{header: "one"}).getresponse().status, 200)
            token = self.expect(201, "POST", "/v1/locks", {"key": "l", "ttl": 600, "wait_ms": 60000})["lock_token"]
            self.expect(200, "DELETE", f"/v1/locks/{token}", **{header: "one"})
        self.expect(400, *add, Idempotency_Key="a", X_Idempotency_Key="b")
        self.assertEqual(self.expect(200, *add, Idempotency_Key="a", X_Idempotency_Key="a")["rows"], [["once", "3"]])

    def test_a_malformed_header_is_refused(self) -> None:
        for header in "Kv_Queue", "Kv_Turn":
            self.assertIn(header[3:], self.expect(400, "POST", "/v1/txn", {"ops": [["put", "k", ""]]}, **{header: "soon"})["text"])
        self.expect(200, "POST", "/v1/txn", {"ops": [["put", "k", ""]]}, Kv_Queue="Infinity")
        self.assertIn("Kv-Would-Wait", self.expect(400, "POST", "/v1/locks", {"keys": ["k"]}, Kv_Would_Wait="0")["text"])

    def test_only_its_own_word_deletes_all_keys(self) -> None:
        for path in "/v1/txn", "/v1/pipe":
            kvctl("put", "k", 1)
            refusal, answer = (json.loads(self.send("POST", path, {"op": "txn", "ops": [step]}).getresponse().read())
                               for step in (["delete-range", "", ""], ["delete-all"]))
            self.assertIn("write delete-all", refusal["text"])
            self.assertNotEqual(answer["rows"][0][1], "0")
            self.assertEqual(kvctl("scan"), "")


class Restored(WebCase):
    def test_the_gateway_says_that_it_needs_a_restart(self) -> None:
        gate, log = self.logging_gate()
        self.expect(201, "PUT", "/v1/keys/k", 1, gate=gate)
        kvctl("backup", "-q", self.work + "/all.kvb")
        kvctl("cluster", "stop")
        self.assertNotIn("restart", log())
        directory = next(path for path, _, files in os.walk(os.environ["KV_CLUSTER"]) if "IDENTITY" in files)
        shutil.rmtree(directory)
        subprocess.run([program("kvd"), "restore", "--config", os.environ["KV_CLUSTER"] + "/cluster.yaml", "--node=1", "--dir", directory,
                        self.work + "/all.kvb"], check=True)
        kvctl("cluster", "start", "--timeout=60s")
        until(lambda: "restart this gateway" in log())


class FirstTag(WebCase):
    begins_without_tags = True

    def test_the_refusal_names_the_command_that_enables_tags(self) -> None:
        path = "/v1/tags/%7Bacme%7D?to=2"
        text = self.expect(403, "PUT", path)["text"]
        self.assertNotIn("kv_", text)
        kvctl(*text.split("'")[1].split()[1:], "--timeout=60s")
        until(lambda: self.send("PUT", path).getresponse().status == 200)


class ManyReceipts(WebCase):
    def test_receipts_are_accounted_for_and_cost_others_nothing(self):
        fill({f"{RECEIPTS}\0{i:032x}": "r" * 59 for i in range(45000)})
        fill({"\0a": "1", "a": "1", "b": "1"})
        sums = {row["name"]: (row["keys"], row["bytes"]) for row in json.loads(kvctl("du", "-o", "json"))["result"]}
        self.assertEqual(sums[RECEIPTS], (45000, 45000 * 101))
        self.assertEqual(client(self.gate.redis).dbsize(), 3)
        self.assertEqual(kvctl("ls", "--encoding=hex").split(), ["0061", "61", "62"])
        stream = self.watch("list=true")
        self.assertLess(len(list(itertools.takewhile(lambda line: b"listed" not in line, stream))), 20)
        for query in "snapshot=new", "snapshot=new&all=true", "snapshot=new&reverse=true", "count=true":
            for key in "\0a", "c", None:
                guard = {"guards": [["range", "", "", self.expect(200, "GET", "/v1/keys?" + query)["digest"]]]}
                self.expect(200, "POST", "/v1/txn", {"ops": [["put", key, "2"] if key else ["delete", "absent"]]}, Idempotency_Key=repr((query, key)))
                self.assertEqual(self.expect(200, "POST", "/v1/txn", guard)["guards_held"], key is None, (query, key))


class Minority(WebCase):
    cluster = ("--nodes", 3, "--partitions", 3)

    def test_stale_reads_need_no_majority(self):
        keys = [f"k{i}" for i in range(12)]
        fill({key: key for key in keys})
        self.expect(200, "PUT", "/v1/keys/k0?ttl=1h", "k0")
        gate = Gate("--timeout=2s", listeners=("http",))
        self.addCleanup(gate.close)

        def mget(**fields):
            answer = json.loads(self.send("POST", "/v1/pipe", {"op": "mget", "keys": keys[1:] + ["k0", "absent"], **fields}, gate=gate).getresponse().read())
            return answer["result"], answer.get("versions")

        kvctl("cluster", "kill", 2)
        kvctl("put", "k1", "k1", "--timeout=60s")
        fresh = mget(versions=True, timeout_ms=60000)
        kvctl("cluster", "kill", 3)
        until(lambda: mget(stale=True, versions=True) == fresh)
        until(lambda: mget(stale=True) == (fresh[0], None))
        self.assertEqual(kvctl("mget", *keys[1:], "--stale", "--timeout=30s").count("k"), 22)
        until(lambda: mget() == (None, None))
