"""kvctl du and listings without values agree with what a full scan finds."""
import collections
import json
import os
import pty
import random
import re
import subprocess
import urllib.request

from rig import Case, client, kvctl, program


def ask(*words):
    return json.loads(kvctl(*words, "-o", "json", "--timeout=30s"))


def names_of(answer):
    return [(row["name"], row["keys"], row["bytes"]) for row in answer["result"]]


def summed(rows, prefix, separators=":/"):
    sizes = collections.defaultdict(list)
    for key, value in rows.items():
        if key.startswith(prefix):
            sizes[re.match(f"{re.escape(prefix) or '.'}[^{separators}]*.?", key)[0]].append(len(key) + len(value))
    return sorted(((name, len(of), sum(of)) for name, of in sizes.items()), key=lambda row: (-row[2], row[0]))


class Usage(Case):
    listeners = ("redis", "http")

    def setUp(self):
        kvctl("txn", "-q", "--timeout=30s", input="delete-all", stderr=subprocess.DEVNULL)
        draw = random.Random(1)
        self.rows = {"".join(draw.choices("ab:/.c", k=draw.randint(1, 9))): "v" * draw.randrange(50) for _ in range(5000)}
        kvctl("import", "-", "--format=object", "--timeout=30s", input=json.dumps(self.rows))

    def test_each_next_level_has_the_keys_and_bytes_below_it(self):
        self.addCleanup(self.hold("a"))
        for prefix in ("", "a", "a:", "/b", "none"):
            self.assertEqual(names_of(ask("du", prefix)), summed(self.rows, prefix)[:1000])
        self.assertEqual(names_of(ask("du", "--separators=.")), summed(self.rows, "", ".")[:1000])
        largest = ask("du", "--limit=7")
        self.assertEqual(names_of(largest), summed(self.rows, "")[:7])
        self.assertEqual((largest["more"], largest["keys"], largest["bytes"]),
                         (True, len(self.rows), sum(len(key + value) for key, value in self.rows.items())))
        self.assertEqual(kvctl("du", "-q", "--limit=1"), "{2}\t{1}\t{0}".format(*summed(self.rows, "")[0]))

    def test_a_redis_collection_counts_under_its_name_in_its_database(self):
        address = self.another_gate("--timeout=30s", "--paging=on", listeners=("redis",)).redis
        client(address).rpush("work:queue", *[b"x" * 1000] * 2000)
        client(address, db=3).rpush("work:queue", *[b"x" * 1000] * 1000)
        for prefix in ("", "wo"):
            self.assertEqual([(row["name"], row["database"], row["keys"], row["bytes"] // 100000) for row in ask("du", prefix)["result"][:2]],
                             [("work:", 0, 1, 20), ("work:", 3, 1, 10)])
        self.assertEqual(ask("du")["keys"], len(self.rows) + 2)

    def test_only_a_terminal_gets_a_progress_bar(self):
        terminal, follower = pty.openpty()
        subprocess.run([program("kvctl"), "du", "--timeout=30s"], stdout=subprocess.DEVNULL, stderr=follower, check=True)
        self.assertRegex(os.read(terminal, 4096), rb"du: \d+ rows.* \[[# ]{20}\] \d+ %")
        done = subprocess.run([program("kvctl"), "du", "--limit=9999", "--timeout=30s"], capture_output=True, text=True)
        self.assertRegex(done.stderr, r"^kvctl: du: \d+ bytes in \d+ keys\n$")

    def test_a_listing_without_values_has_the_same_keys_and_guards(self):
        client(self.gate.redis, db=3).set("reserved", 1)
        for words in ((), ("--reverse",), ("--snapshot",), ("--stale", "--prefix=a"), ("--all",)):
            full, bare = (ask("scan", "--limit=9999", *words, *more) for more in ((), ("--keys-only",)))
            self.assertEqual(bare["result"], [row[:1] for row in full["result"]])
            self.assertEqual([bare.get(name) for name in ("digest", "versions")], [full.get(name) for name in ("digest", "versions")])
        first = sorted(self.rows)[:3]
        done = subprocess.run([program("kvctl"), "scan", "--keys-only", "--limit=3", "--timeout=30s"], capture_output=True, text=True)
        self.assertEqual(done.stdout.splitlines(), first)
        self.assertIn("kvctl scan --keys-only", done.stderr)
        self.assertEqual(json.loads(kvctl("pipe", "--timeout=30s", input='{"op":"scan","keys_only":true,"limit":3}'))["result"], [[key] for key in first])

    def test_http_pages_through_keys_without_values(self):
        for query, bound, order in (("", "from", 1), ("&versions=true", "from", 1), ("&reverse=true", "to", -1)):
            rows, page = [], {"more": True, "next": ""}
            while page["more"]:
                page = json.load(urllib.request.urlopen(f"{self.gate.http}/v1/keys?keys_only=true{query}&{bound}={page['next']}"))
                rows += page["result"]
            self.assertEqual(rows, [[key] for key in sorted(self.rows)[::order]])

    def test_values_that_are_left_out_do_not_fill_a_page(self):
        kvctl("import", "-", "--format=object", "--timeout=30s", input=json.dumps({f"large{n}": "v" * 900000 for n in range(9)}))
        page = json.load(urllib.request.urlopen(f"{self.gate.http}/v1/keys?keys_only=true&prefix=large"))
        self.assertEqual((len(page["result"]), page["more"]), (9, False))
