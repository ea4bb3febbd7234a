"""Reads after a scan need no log entry, and a range within a tag needs only that tag's partition."""
import json
import subprocess

from rig import kvctl, program
from web import WebCase


def status():
    return json.loads(kvctl("status", "-o", "json", "--timeout=30s", check=False))


def commands():
    return [group["members"][0]["commands"] for group in status()["groups"]]


def begin(*lines):
    return subprocess.run([program("kvctl"), "begin", "--timeout=30s"], input="\n".join([*lines, "commit"]), capture_output=True, text=True)


class Ranges(WebCase):
    cluster = ("--nodes", 1, "--partitions", 3, "--tags")

    def fill(self, prefix, partition=None):
        if partition:
            kvctl("move", "--tag", prefix, "--to", partition, "--timeout=60s")
        kvctl("mput", f"{prefix}q/1", "one", f"{prefix}q/2", "two", f"{prefix}last", "2")

    def guard(self, prefix):
        return ["range", f"{prefix}q/", f"{prefix}q0", json.loads(kvctl("scan", "--prefix", f"{prefix}q/", "--snapshot", "--limit=9", "-o", "json"))["digest"]]

    def txn(self, body, code=200):
        response = self.send("POST", "/v1/txn", body).getresponse()
        answer = json.load(response)
        self.assertEqual(response.status, code, answer)
        return answer

    def assert_groups(self, expected, work):
        """Only these groups execute a command for each run. A few others may come from clients that have just closed."""
        runs, before = 12, commands()
        for _ in range(runs):
            work()
        self.assertEqual([group for group, count in enumerate(commands()) if count - before[group] >= runs], expected)


class Costs(Ranges):
    def test_reads_after_a_scan_are_not_ordered_with_or_without_a_tag(self):
        for prefix in "{reads}", "reads/":
            self.fill(prefix)
            lines = f"scan {prefix}q/ {prefix}q0", f"get {prefix}last", f"count {prefix}l {prefix}m"
            self.assert_groups([], lambda: self.assertEqual(begin(*lines).stdout.split()[-3:], ["2", "1", "OK"]))
            body = {"guards": [self.guard(prefix), ["eq", f"{prefix}last", "2"], self.guard("{none}")],
                    "ops": [["get", f"{prefix}q/1"]], "else": [["get", f"{prefix}q/2"]]}
            self.assert_groups([], lambda: self.assertEqual(self.txn(body)["rows"][0][1], "one"))
            kvctl("put", f"{prefix}q/3", "three")
            self.assert_groups([], lambda: self.assertEqual(self.txn(body)["rows"][0][1], "two"))

    def test_a_write_in_the_else_branch_is_not_taken_for_a_read(self):
        guard = self.guard("{else}")
        self.fill("{else}")
        self.txn({"guards": [guard], "ops": [["get", "{else}last"]], "else": [["incr", "{else}last", 1]]})
        self.assertEqual(kvctl("get", "{else}last"), "3")

    def test_a_commit_goes_to_the_partitions_of_its_ranges_and_keys(self):
        self.fill("{a}", 1)
        self.fill("{b}", 3)
        for groups, ranges, step in (([1], ["{a}"], ["incr", "{a}last", 1]), ([1, 3], ["{a}"], ["incr", "{b}last", 1]),
                                     ([1, 3], ["{a}"], ["delete-range", "{b}x", "{b}y"]), ([1, 2, 3], ["{a}", "plain"], ["incr", "{a}last", 1])):
            body = {"guards": [*map(self.guard, ranges)], "ops": [step]}
            self.assert_groups(groups, lambda: self.assertTrue(self.txn(body)["guards_held"]))

    def test_a_lock_stops_reads_of_its_range_and_a_range_delete_asks_the_oracle(self):
        self.fill("{locked}", 2)
        self.addCleanup(self.hold("{locked}q/2"))
        self.assertIn("LOCKED", begin("scan {locked}q/ {locked}q0").stderr)
        self.assertIn("LOCKED", begin("scan {locked}a {locked}b", "put {locked}q/2 x").stderr)
        self.assertEqual(begin("scan {locked}q/ {locked}q/2", "delete-range {locked}l {locked}m").returncode, 0)
        self.assert_groups([0, 1, 2, 3], lambda: self.txn({"ops": [["delete-range", "{locked}q/", "{locked}q0"]]}, 409))

    def test_a_read_that_must_not_wait_meets_a_lock_in_any_partition(self):
        self.fill("{here}", 1)
        self.fill("{there}", 3)
        guard = " ".join(self.guard("{here}"))
        for key in "{here}last", "{there}last":
            self.addCleanup(self.hold(key))
            lines = f"if\n{guard}\nthen\nget {key}\n"
            done = subprocess.run([program("kvctl"), "txn", "--no-wait", "--timeout=30s"], input=lines, capture_output=True, text=True)
            self.assertIn(f"LOCKED: '{key}'", done.stderr)

    def test_a_range_of_too_many_keys_is_refused(self):
        self.txn({"ops": [["put", f"{{many}}q/{i}", ""] for i in range(10001)]})
        self.txn({"guards": [self.guard("{many}")], "ops": [["get", "{many}q/1"]]}, 413)
        self.txn({"ops": [["delete-range", "{many}q/", "{many}q0"]]}, 413)


class Outage(Ranges):
    cluster = ("--nodes", 4, "--partitions", 3, "--replicas", 1, "--tags")

    def test_a_tag_needs_no_other_partition_even_if_the_client_missed_its_move(self):
        self.fill("{a}", 1)
        clear = {"ops": [["delete-range", "{a}q/", "{a}q/2"]]}
        self.txn(clear)
        self.fill("{a}", 2)
        kvctl("cluster", "kill", status()["groups"][3]["members"][0]["node"])
        self.assertEqual(self.txn(clear)["rows"][0][1], "1")
        self.assertEqual(begin("scan {a}q/ {a}q0", "get {a}last", "incr {a}last").stdout, "{a}q/2\ttwo\n2\nOK\n")
