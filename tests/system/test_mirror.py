"""A mirror makes an exact copy, shows only whole transactions, and destroys no data by a slip."""
# Tests X20 of sessions.md.
import base64
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import re
import select
import shutil
import signal
import subprocess
import tempfile
import time
import unittest
from collections.abc import Callable, Iterator
from typing import Any

import redis

from local_kvctl import PATIENCE_S, at_terminal, must, run

NUMBERS = itertools.count()
RESERVED = b"\0kvgate\0"
RECORD = RESERVED + b"cursor\0mirror"


def setUpModule() -> None:
    os.chdir(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    os.environ["PATH"] = os.environ["KV_BIN"] + ":" + os.environ["PATH"]
    os.environ["KVD_OPTIONS"] = "--unsafe-no-sync"


def until(condition: Callable[[], Any]) -> None:
    end = time.monotonic() + 2 * PATIENCE_S
    while not condition():
        if time.monotonic() >= end:
            raise TimeoutError("the condition did not come true")
        time.sleep(0.05)


class Cluster:
    """A local cluster of one node. Calling it runs kvctl there, and returns the output."""

    def __init__(self, case: unittest.TestCase, options: str = "", **variables: str) -> None:
        self.dir = f"cluster-{next(NUMBERS)}"
        case.addCleanup(run, f"kvctl cluster destroy --dir {self.dir}")
        self.start(options if "--nodes" in options else f"--nodes 1 {options}", **variables)

    def __str__(self) -> str:
        return self.dir

    def __call__(self, line: str) -> str:
        return str(must(f"kvctl {line}", KV_CLUSTER=self.dir))

    def start(self, options: str = "", **variables: str) -> None:
        self.gate = json.loads(must(f"kvctl cluster start --dir {self} --timeout {PATIENCE_S}s -o json {options}", **variables))["gate"]

    def redis(self, database: int = 0) -> Any:
        host, port = self.gate["redis"].split("//")[-1].rsplit(":", 1)
        return redis.Redis(host, int(port), db=database, socket_timeout=PATIENCE_S)

    def pipe(self, requests: list[dict[str, Any]]) -> None:
        pathlib.Path("requests").write_text("".join(json.dumps(request) + "\n" for request in requests))
        self(f"pipe --strict --timeout {PATIENCE_S}s <requests >/dev/null")

    def state(self) -> str:
        rows = json.loads(run("kvctl mirror -o json", KV_CLUSTER=self.dir).stdout)["result"]
        return str(rows[0]["state"]) if rows else ""

    def has(self, key: str) -> bool:
        return bool(run(f"kvctl get {key}", KV_CLUSTER=self.dir).returncode == 0)


class Case(unittest.TestCase):
    def pair(self, kept: str = "''", options: str = "", have_tags: bool = True) -> tuple[Cluster, Cluster]:
        held = {} if have_tags else {"KV_LEVEL_MAX": "49"}
        source, target = Cluster(self, f"--partitions 2 {options}", **held), Cluster(self, f"--partitions 3 {options}", **held)
        if held:
            source("upgrade")
            target("upgrade")
        source(f"keep-history {kept} --for 1h")
        return source, target

    def exits(self, code: int, cluster: Cluster, line: str, *parts: str) -> str:
        done = run(f"kvctl {line}", KV_CLUSTER=cluster.dir)
        self.assertEqual(done.returncode, code, done)
        for part in parts:
            self.assertIn(part, done.stderr)
        return str(done.stderr)

    @contextlib.contextmanager
    def following(self, source: Cluster, target: Cluster, *options: str) -> Iterator["subprocess.Popen[bytes]"]:
        with open("messages", "w") as messages, subprocess.Popen(
                ["kvctl", "--cluster", target.dir, "mirror", source.dir, *options], stdin=subprocess.DEVNULL, stderr=messages) as process:
            try:
                yield process
            finally:
                process.kill()

    def await_message(self, part: str) -> None:
        until(lambda: part in pathlib.Path("messages").read_text())


class Copies(Case):
    def write_all_kinds(self, source: Cluster, name: str) -> None:
        source(f"mput {name}/plain 1 {name}/empty '' {name}/gone 1 {name}/leased old {name}/moved 1")
        source(f"put {name}/ttl 1 --ttl 1h")
        source(f"put {name}/leased new --lease $(kvctl session open --ttl 1h -q)")
        source(f"move {name}/moved --to 2")
        source(f"delete --prefix {name}/gone --atomic")
        source.redis().set(f"{name}/date", 1)
        source.redis().pexpireat(f"{name}/date", 4102444800000)
        source.redis().rpush(f"{name}/list", *(f"{i:0100}" for i in range(1000)))
        source.redis(3).set(f"{name}/third", 1)
        self.assertIn((RESERVED + b"P").hex(), source(f"scan --keys-only --encoding hex --prefix {(RESERVED + b'P').hex()}"))

    def check_all_kinds(self, target: Cluster, name: str) -> None:
        keys = target(f"scan --keys-only --prefix {name}/").split()
        self.assertEqual(keys, [f"{name}/{key}" for key in ("date", "empty", "list", "moved", "plain", "ttl")])
        self.assertEqual(target.redis().execute_command("PEXPIRETIME", f"{name}/date"), 4102444800000)
        self.assertTrue(3000 < target.redis().ttl(f"{name}/ttl") < 3610)
        self.assertEqual(target.redis().ttl(f"{name}/plain"), -1)
        self.assertEqual(target.redis().lrange(f"{name}/list", 0, -1), [b"%0100d" % i for i in range(1000)])
        self.assertEqual(target.redis(3).get(f"{name}/third"), b"1")

    def test_the_first_copy_and_the_replay_both_keep_every_kind_of_key(self) -> None:
        source, target = self.pair()
        self.write_all_kinds(source, "copied")
        target("mput copied/stale 1 copied/moved 2 replayed/gone 1")
        target("put copied/plain 1 --ttl 1h")
        target("move copied/stale copied/moved replayed/gone --to 3")
        target("freeze copied/")
        self.exits(0, target, f"mirror {source} --once --yes", "deleted 2")
        self.write_all_kinds(source, "replayed")
        target(f"mirror {source} --once")
        for name in "copied", "replayed":
            self.check_all_kinds(target, name)
        self.exits(7, target, "put other 1", "frozen")
        self.assertNotIn("kvgate\\u0000M", target("export"))
        self.assertNotIn("whole", target("scan --encoding escape") + target("export"))
        self.assertEqual(target.redis().dbsize(), 12)

    def test_a_prefix_takes_its_redis_data_and_leaves_the_other_keys_alone(self) -> None:
        source, target = self.pair()
        for name in "a/copied", "b/copied":
            self.write_all_kinds(source, name)
        target("put b/own 1")
        target.redis(3).set("b/own", 1)
        target(f"mirror {source} --prefix a/ --once")
        for name in "a/replayed", "b/replayed":
            self.write_all_kinds(source, name)
        target(f"mirror {source} --prefix a/ --once")
        for name in "a/copied", "a/replayed":
            self.check_all_kinds(target, name)
        self.assertEqual(target("incr b/own"), "2")
        self.assertEqual(target("scan --keys-only --prefix b/"), "b/own")
        self.assertEqual(target.redis(3).keys("b/*"), [b"b/own"])

    def unbalanced_states(self, program: str) -> int:
        """Apply a backlog of transfers, and add up each state that the target's own history has."""
        source, target = self.pair()
        target("keep-history '' --for 1h")
        target(f"mirror {source} --once")
        source.pipe([{"op": "txn", "ops": [["incr", f"a{i % 50}", -2], ["incr", f"b{i % 49}", 1], ["incr", f"c{i % 47}", 1]]} for i in range(3000)])
        must(f"{program} --cluster {target} mirror {source} --once")
        self.assertEqual(target("scan"), source("scan"))
        state: dict[str, int] = {}
        sums: dict[str, int] = {}
        for moment, _, key, value in (line.split("\t") for line in target("history --prefix ''").splitlines()):
            state[key] = int(value)
            sums[moment] = sum(state.values())
        self.assertGreater(len(sums), 3)
        return sum(total != 0 for total in sums.values())

    def test_every_state_of_the_copy_has_whole_transactions(self) -> None:
        self.assertEqual(self.unbalanced_states("kvctl"), 0)

    def test_a_batch_that_ends_within_a_transaction_is_found(self) -> None:
        self.assertGreater(self.unbalanced_states("kvctl-planted"), 0)

    def test_a_copy_with_a_part_of_a_transaction_is_not_promoted_and_resumes(self) -> None:
        source, target = self.pair()
        source.pipe([{"op": "mput", "pairs": {f"k{i + j:05}": "v" for j in range(1000)}} for i in range(0, 18000, 1000)])
        target(f"mirror {source} --once")
        last = [line.split()[0] for line in source("where k179{00..99}").splitlines() if line.endswith("2")][-1]
        token = target(f"lock {last} --ttl 1h -q")
        source("delete --prefix k --atomic")
        with self.following(source, target):
            self.await_message("waiting for the target")
            self.assertEqual(target.state(), "partial")
            self.exits(4, target, "promote", "not whole")
        target(f"unlock {token}")
        target(f"mirror {source} --once")
        self.assertEqual((target.state(), target("scan --count-only")), ("whole", "0"))

    def test_an_interrupted_first_copy_goes_on_without_a_question(self) -> None:
        source, target = self.pair()
        source.pipe([{"op": "put", "key": f"k{i:04}", "value": "v"} for i in range(5000)])
        token = target("lock k0000 --ttl 1h -q")
        with self.following(source, target) as process:
            self.await_message("waiting for the target")
            process.send_signal(signal.SIGINT)
            self.assertEqual(process.wait(PATIENCE_S), 130)
        self.assertEqual(target.state(), "copying")
        self.exits(9, target, "mirror")
        self.exits(4, target, "promote", "not whole")
        target(f"unlock {token}")
        source("delete k4999")
        self.assertNotIn("added 4999", self.exits(0, target, f"mirror {source} --once", "of about 4999 keys"))
        self.assertEqual(target("export"), source("export"))


class Refusals(Case):
    def test_swapped_clusters_lose_no_key(self) -> None:
        source, target = self.pair()
        source("mput a 1 b 1 c 1")
        target("keep-history '' --for 1h")
        self.exits(4, source, f"mirror {target}", f"TARGET {source}", f"SOURCE {target}", "--yes")
        with at_terminal(["kvctl", "--cluster", source.dir, "mirror", target.dir]) as (process, terminal):
            said = b""
            while b"[y/N]" not in said:
                self.assertTrue(select.select([terminal], [], [], PATIENCE_S)[0], said)
                said += terminal.read(4096)
            terminal.write(b"n\n")
            self.assertEqual(process.wait(PATIENCE_S), 4)
        self.assertRegex(said.decode(), f"(?s)TARGET {source}.*SOURCE {target}.*deletes 3 keys")
        self.exits(2, source, f"mirror {source} --yes", "same cluster")
        self.exits(2, target, f"mirror {source} --prefix '' --yes")
        target(f"mirror {source} --once")
        self.exits(4, source, f"mirror {target} --yes --again", "swapped")
        self.exits(4, target, f"mirror {source} --prefix a --yes", "nest")
        self.exits(3, source, "promote")
        self.exits(3, source, "mirror")
        source("put d 1")
        self.assertEqual(source("scan --count-only"), "4")

    def test_only_again_replaces_a_promoted_copy_or_that_of_another_source(self) -> None:
        source, target = self.pair()
        other = Cluster(self)
        other("keep-history '' --for 1h")
        target(f"mirror {source} --once")
        self.exits(4, target, f"mirror {other} --yes", "--again")
        target("promote")
        target("put own 1")
        self.exits(4, target, f"mirror {source} --yes", "promoted")
        self.exits(4, target, f"mirror {source} --again", "--yes")
        target("freeze '' --yes")
        target("promote")
        self.exits(7, target, "put own 2")
        self.assertEqual(target("get own"), "1")
        target(f"mirror {other} --again --yes --once")
        self.assertFalse(target.has("own"))

    def test_a_shorter_freeze_refuses_a_mirror_before_it_changes_anything(self) -> None:
        source, target = self.pair()
        target("freeze a")
        self.exits(7, target, f"mirror {source} --prefix a/ --once", "kvctl freeze")
        self.assertEqual(target("freeze"), "a\tfrozen")

    def test_a_standby_in_its_first_copy_is_no_source(self) -> None:
        source, middle = self.pair()
        last = Cluster(self)
        for cluster in source, last:
            cluster("put key 1")
        middle("keep-history '' --for 1h")
        token = middle("lock key --ttl 1h -q")
        self.exits(5, middle, f"mirror {source} --once --timeout 2s")
        self.exits(4, last, f"mirror {middle} --once --yes", "not whole")
        middle(f"unlock {token}")
        middle(f"mirror {source} --once")
        last(f"mirror {middle} --once --yes")
        self.assertEqual(last("get key"), "1")

    def test_a_lost_history_leaves_the_copy_whole(self) -> None:
        source, target = self.pair()
        target(f"mirror {source} --once")
        source("put missed 1")
        source("keep-history '' --forget")
        self.exits(8, target, f"mirror {source}", "--again")
        self.assertIsNone(json.loads(target("mirror -o json --lag 1h"))["result"][0]["covers_ms"])
        source("keep-history '' --off --yes")
        self.exits(8, target, f"mirror {source}", "keep-history ''")
        self.exits(7, target, f"mirror {source} --again", "keep-history ''")
        self.assertEqual(target.state(), "whole")
        source("keep-history '' --for 1h")
        target(f"mirror {source} --again --once")
        self.assertTrue(target.has("missed"))

    def test_a_prefix_needs_only_a_history_that_covers_what_it_copies(self) -> None:
        source, target = self.pair(kept="t/")
        self.exits(7, target, f"mirror {source}", "DISCARDS")
        self.assertNotIn("DISCARDS", self.exits(7, target, f"mirror {source} --prefix u/", "keep-history 'u/'"))
        source.redis(2).mset({f"{name}/{i}": 1 for name in "az" for i in range(1100)})
        for name in "t/a/", "t/b/":
            target(f"mirror {source} --prefix {name} --once")
            source(f"put {name}key 1")
            target(f"mirror {source} --prefix {name} --once")
            self.assertTrue(target.has(f"{name}key"))
        source.redis(3).set("t/a/third", 1)
        self.exits(7, target, f"mirror {source} --prefix t/a/ --once", "DISCARDS")
        with self.following(source, target, "--prefix", "t/b/") as process:
            source("put t/b/next 1")
            until(lambda: target.has("t/b/next"))
            source.redis().rpush("t/b/list", *(f"{i:0100}" for i in range(1000)))
            self.assertEqual(process.wait(PATIENCE_S), 7)
        self.assertFalse(target.has("t/b/list"))

    @unittest.skipIf(os.environ.get("KV_TRANSPORT") == "zeromq", "libzmq has no TLS")
    def test_only_admins_mirror_and_different_users_get_a_warning(self) -> None:
        source, target = self.pair(options="--secure")
        source("put key 1")
        self.assertNotIn("different users", self.exits(0, target, f"mirror {source} --once"))
        for cluster, role in (source, "reader"), (target, "writer"):
            cluster(f"user add ann --role {role}")
            cluster("keygen user ann")
        self.exits(7, target, f"mirror {source} --once --source-identity {source}/keys/user-ann.pem", "admin")
        self.exits(7, target, f"mirror {source} --once --identity {target}/keys/user-admin.pem", "--source-identity")
        self.exits(7, target, f"promote --identity {target}/keys/user-ann.pem")
        self.exits(0, target, f"mirror {source} --once --identity {target}/keys/user-admin.pem --source-identity {source}/keys/user-admin.pem"
                   " --no-copy-users", "different users")
        self.assertEqual((target.state(), target("get key")), ("whole", "1"))


class Switches(Case):
    def test_a_standby_that_stops_is_noticed_and_goes_on_by_itself(self) -> None:
        source, target = self.pair()
        with self.following(source, target) as process:
            until(lambda: target.state() == "whole")
            first = json.loads(target("mirror -o json"))["result"][0]["time_us"]
            until(lambda: json.loads(target("mirror -o json"))["result"][0]["time_us"] > first)
            source("cluster stop")
            self.await_message("waiting for the source")
            self.exits(9, target, "mirror --lag 1s", "stopped following")
            source.start()
            target("cluster restart 1")
            source("put later 1")
            until(lambda: target.has("later"))
            target("promote")
            self.assertEqual(process.wait(PATIENCE_S), 4)
        self.await_message("promoted")
        target("mirror --lag 1ms")

    def test_one_of_two_mirrors_exits(self) -> None:
        source, target = self.pair()
        with self.following(source, target) as first:
            until(lambda: target.state() == "whole")
            with self.following(source, target) as second:
                until(lambda: first.poll() or second.poll())
                source("put key 1")
                until(lambda: target.has("key"))
                self.assertCountEqual([first.poll(), second.poll()], [None, 4])

    def test_a_thawed_copy_is_not_overwritten_when_the_source_returns(self) -> None:
        source, target = self.pair()
        with self.following(source, target) as process:
            until(lambda: target.state() == "whole")
            source("cluster stop")
            self.await_message("waiting for the source")
            target("freeze '' --off")
            target("put key own")
            source.start()
            source("put key old")
            self.assertEqual(process.wait(PATIENCE_S), 4)
        self.exits(4, target, f"mirror {source} --yes", "thawed")
        self.assertEqual(target("get key"), "own")

    def test_a_batch_that_waits_at_the_target_is_not_written_after_a_thaw(self) -> None:
        source, target = self.pair()
        target(f"mirror {source} --once")
        token = target("lock key --ttl 1h -q")
        source("put key old")
        with self.following(source, target) as process:
            self.await_message("waiting for the target: LOCKED")
            target("freeze '' --off")
            self.assertEqual(process.wait(PATIENCE_S), 4)
        target(f"put key own --token {token}")
        target(f"unlock {token}")
        self.assertEqual(target("get key"), "own")

    def test_a_thaw_changes_the_position_that_every_batch_guards(self) -> None:
        source, target = self.pair()
        target(f"mirror {source} --once")
        get_position = "get --encoding hex " + b"\0kvgate\0M".hex()
        before = target(get_position)
        target("freeze '' --off")
        self.assertNotEqual(target(get_position), before)
        self.assertEqual(target.state(), "thawed")

    def test_a_thaw_fences_the_mirror_before_any_client_can_write(self) -> None:
        source, target = self.pair()
        target(f"mirror {source} --once")
        token = target(f"lock --encoding hex {(RESERVED + b'M').hex()} --ttl 1h -q")
        self.assertNotEqual(run("kvctl freeze '' --off --timeout 2s", KV_CLUSTER=target.dir).returncode, 0)
        self.exits(7, target, "put key own", "frozen")
        target(f"unlock {token}")
        target("freeze '' --yes")
        self.assertTrue(bytes.fromhex(target(f"get --encoding hex {(RESERVED + b'M').hex()}")).endswith(b"thawed"))

    def test_a_shorter_freeze_does_not_keep_a_mirror_from_being_thawed(self) -> None:
        source, target = self.pair()
        target(f"mirror {source} --prefix a/ --once")
        target("freeze '' --yes")
        self.assertNotIn("could not", self.exits(0, target, "freeze a/ --off"))
        target("freeze '' --off")
        target("put a/key own")
        self.exits(4, target, f"mirror {source} --prefix a/ --once", "thawed")

    def test_a_promotion_tells_of_keys_that_stay_frozen(self) -> None:
        source, target = self.pair()
        target("freeze b/")
        target(f"mirror {source} --once")
        self.exits(0, target, "promote", "another freeze")
        target(f"mirror {source} --prefix a/ --once")
        self.exits(4, target, "promote", "--prefix")
        self.assertNotIn("another freeze", self.exits(0, target, "promote --prefix a/"))
        target(f"mirror {source} --once --again")
        self.exits(4, target, "promote --prefix a/", "promoted earlier")

    def full_standby(self, reserve_times_free: float) -> Cluster:
        """Return a standby that has `key`, and whose reserve is larger than its disk's free space."""
        source, target = self.pair()
        source("put key 1")
        target(f"mirror {source} --once")
        target("cluster stop")
        target.start(KVD_OPTIONS=f"--unsafe-no-sync --reserve-mib {int(reserve_times_free * shutil.disk_usage('.').free) >> 20}")
        until(lambda: json.loads(run("kvctl status -o json", KV_CLUSTER=target.dir).stdout)["nodes"][0].get("no_space"))
        return target

    def test_a_promotion_on_a_full_disk_names_a_way_out(self) -> None:
        # With a third of the reserve free, only deletes and changes of the cluster map pass.
        target = self.full_standby(3)
        self.exits(8, target, "promote", "kvctl freeze '' --off")
        self.exits(0, target, "freeze '' --off", "its copy was whole")
        self.assertEqual(target.state(), "")
        target("delete key")
        self.exits(8, target, "put key 2")

    def test_a_promotion_works_on_a_disk_that_has_just_filled_up(self) -> None:
        target = self.full_standby(1.4)
        target("promote")
        target("delete key")

    def test_tokens_after_a_promotion_exceed_those_of_a_source_whose_clock_is_ahead(self) -> None:
        shim = pathlib.Path(os.environ["KV_BIN"], "libclock_shim.so")
        if not shim.exists():
            self.skipTest("a build with a sanitizer cannot preload a library")
        target = Cluster(self)
        pathlib.Path("clock").write_bytes((5).to_bytes(8, "little"))
        source = Cluster(self, LD_PRELOAD=str(shim), CLOCK_SHIM=os.path.abspath("clock"))
        source("keep-history '' --for 1h")
        target(f"mirror {source} --once")
        before = source("lock key -q")
        target(f"mirror {source} --once")
        target("promote")
        self.assertGreater(int(target("lock key -q").split(".")[0]), int(before.split(".")[0]))

    def test_a_planned_switch_lets_waiting_calls_finish(self) -> None:
        source, target = self.pair()
        must(f"install -D -t {source}/procedures $KV_BIN/procedures/examples.so")
        source("procedures use examples --yes")
        target(f"mirror {source} --once")
        with subprocess.Popen(["kvctl", "--cluster", source.dir, "call", "{jobs}", "take", "--wait", "6s"], stderr=subprocess.DEVNULL) as call:
            until(lambda: '"calls"' in source("status -o json --timeout 30s"))
            source("freeze '' --yes")
            self.exits(5, target, f"mirror {source} --once --timeout 1s", "procedure calls")
            self.assertEqual(call.wait(PATIENCE_S), 4)
        target(f"mirror {source} --once")


class Logins(Case):
    def post(self, cluster: Cluster, user: str, path: str, body: object, key: str = "") -> tuple[bool, Any]:
        """Return whether the request was a repeat, and its answer."""
        host, port = cluster.gate["http"].split("//")[-1].rsplit(":", 1)
        headers = {"Content-Type": "application/json", "Authorization": "Basic " + base64.b64encode(f"{user}:secret".encode()).decode()}
        with contextlib.closing(http.client.HTTPConnection(host, int(port), timeout=PATIENCE_S)) as connection:
            connection.request("POST", path, json.dumps(body), {**headers, **({"Idempotency-Key": key} if key else {})})
            response = connection.getresponse()
            answer = json.load(response)
        self.assertEqual(response.status, 200, answer)
        return "Idempotent-Replayed" in response.headers, answer

    def logs_in(self, cluster: Cluster, user: str, password: str) -> bool:
        try:
            return bool(cluster.redis().execute_command("AUTH", user, password))
        except (redis.AuthenticationError, redis.ResponseError) as error:
            self.assertIn("invalid username-password pair", str(error))
            return False


class Receipts(Logins):
    PROGRAM = """
    function pay(a) local sum = (kv.get("paid") or 0) + 1; kv.put("paid", sum); return sum end
    function show(key) return kv.get(key) end
    function rest() return kv.wait("never") end
    """

    def setUp(self) -> None:
        self.source, self.target = self.pair(have_tags=False)
        pathlib.Path("p.lua").write_text(self.PROGRAM)
        self.source("procedures load p.lua --yes")
        self.source("user add ann --role writer --password --yes <<<secret")
        self.source("user add bob --role writer --password <<<secret")
        self.target("user add bob --role writer --password --yes <<<secret")  # So it has ann's number.

    def pay(self, cluster: Cluster, user: str, key: str) -> tuple[bool, Any]:
        repeated, answer = self.post(cluster, user, "/v1/call", {"tag": "{a}", "procedure": "p.pay"}, key)
        return repeated, answer.get("result")

    def test_a_call_that_is_repeated_after_a_switch_runs_once_for_its_own_user(self) -> None:
        source, target = self.source, self.target
        self.assertEqual(self.pay(source, "ann", "copied"), (False, "1"))
        for number in range(12):
            self.post(source, "ann", "/v1/call", {"tag": "{a}", "procedure": "p.show", "argument": '"paid"'}, str(number))
        target(f"mirror {source} --once")
        self.assertEqual([self.pay(source, "ann", "replayed"), self.pay(source, "bob", "his")], [(False, "2"), (False, "3")])
        target(f"mirror {source} --once")
        self.assertEqual(self.pay(source, "ann", "lost"), (False, "4"))
        target("promote")
        target("tags enable --yes")  # That has to bring the receipts to their tag.
        self.assertEqual([self.pay(target, *request) for request in (("ann", "copied"), ("ann", "replayed"), ("bob", "his"), ("bob", "copied"))],
                         [(True, "1"), (True, "2"), (True, "3"), (False, "4")])
        for line in "history --prefix 7b", "scan --all":
            shown = source(f"{line} --encoding hex")
            self.assertEqual((b"{a}paid".hex() in shown, "005702322e" in shown), (True, False), line)

        target("keep-history '' --for 1h")  # The failback takes back the lost call, with its receipt.
        source(f"mirror {target} --once --yes")
        source("promote")
        self.assertEqual([self.pay(source, "bob", "copied"), self.pay(source, "ann", "lost")], [(True, "4"), (False, "5")])

    def test_a_tenant_keeps_its_receipts_if_its_user_is_added_after_the_move(self) -> None:
        source, target = self.source, self.target
        target("procedures load p.lua --yes")
        self.assertEqual(self.pay(source, "ann", "first"), (False, "1"))
        target(f"mirror {source} --prefix '{{a}}' --once")
        self.assertNotIn("ann", target("user list"))
        target("promote --prefix '{a}'")
        for name in "eve", "ann":
            target(f"user add {name} --role writer --password <<<secret")
        self.assertEqual([self.pay(target, "ann", "first"), self.pay(target, "eve", "first")], [(True, "1"), (False, "2")])

    def test_an_erased_tenant_is_in_no_stored_answer_and_a_late_repeat_runs_nothing(self) -> None:
        source, target = self.source, self.target
        target("tags enable --yes")
        secret = "Zq7-private"
        source(f"put '{{a}}/card' '\"{secret}\"'")
        write = {"ops": [["get", "{a}/card"], ["incr", "{a}/n"]]}
        requests = [("/v1/call", {"tag": "{a}", "procedure": "p.show", "argument": '"/card"'}, "call"),
                    ("/v1/call", {"tag": "{b}", "procedure": "p.show", "argument": '"{a}/card"', "borrow_read": ["{a}/card"]}, "borrow"),
                    ("/v1/txn", write, "write"), (f"/v1/txn?once={'7' * 32}.1", write, "")]
        for request in requests:
            self.assertIn(secret, str(self.post(source, "ann", *request)))
        target(f"mirror {source} --once")
        source("delete --prefix '{a}/n'")  # That erases no tenant.
        self.assertIn(secret, str(self.post(source, "ann", *requests[0])))
        ann = redis.Redis(port=int(source.gate["redis"].rsplit(":", 1)[1]), host="127.0.0.1", username="ann", password="secret")
        self.addCleanup(ann.close)
        ann.connection_pool.get_connection("kv.call").send_command("kv.call", "{a}", "p.rest", "", "WAIT", 8000)  # It holds its session's floor.
        self.assertIn(secret.encode(), ann.execute_command("kv.call", "{a}", "p.show", '"/card"'))
        for line in "freeze '{b}'", "freeze '{a}/' --allow-deletes", "delete --prefix '{a}/'", "freeze '{a}/' --off", "freeze '{b}' --off":
            source(line)
        target(f"mirror {source} --once")
        target("promote")
        source("keep-history '' --off --yes")

        def is_erased(cluster: Cluster) -> bool:
            cluster("backup erased.kvb")
            backup = pathlib.Path("erased.kvb").read_bytes()
            return secret.encode() not in backup and secret.encode().hex().encode() not in backup

        for cluster in source, target:
            until(lambda: is_erased(cluster))
            for request in requests:
                repeated, answer = self.post(cluster, "ann", *request)
                self.assertEqual((repeated, secret in str(answer)), (True, False), request)
            self.assertEqual(cluster("scan --prefix '{a}/'"), "")


class Protections(Logins):
    """Each row of the table in docs/operations/mirror-safety.md, beside those that Surprises and Receipts test."""

    def rights(self, cluster: Cluster) -> dict[str, Any]:
        return {row["name"]: (row["role"], row["prefixes"], row["calls"]) for row in json.loads(cluster("user list -o json"))["users"]}

    @unittest.skipIf(os.environ.get("KV_TRANSPORT") == "zeromq", "libzmq has no TLS")
    def test_a_secured_source_goes_to_an_open_target_only_when_told(self) -> None:
        source, target = Cluster(self, "--secure"), Cluster(self)
        source("keep-history '' --for 1h")
        source("put a/secret 1")
        copy = f"mirror {source} --source-identity={source}/keys/user-admin.pem"
        for options in "--once", "--once --prefix a/", "--restore":
            self.exits(7, target, f"{copy} {options}", "--no-secure")
        self.assertEqual((target("scan"), target("freeze -q")), ("", ""))
        target(f"{copy} --once --no-secure")
        self.exits(7, target, f"{copy} --once", "--no-secure")
        self.assertTrue(target.has("a/secret"))

    def test_a_write_that_is_repeated_after_a_tenants_switch_runs_once(self) -> None:
        for kept in "''", "a/":
            source, target = self.pair(kept)
            for cluster in source, target:
                for line in "ann --prefix a/", "all", "other --prefix b/":
                    cluster(f"user add {line} --role writer --password --yes <<<secret")
            source("put b/card Zq7-private")

            def pay(cluster: Cluster, user: str, number: int, slot: bool) -> tuple[bool, Any]:
                path, key = (f"/v1/txn?once={'7' * 32}.{number}", "") if slot else ("/v1/txn", f"k{number}")
                repeated, answer = self.post(cluster, user, path, {"ops": [["incr", "a/paid"]] + [["get", "b/card"]] * (user == "all")}, key)
                return repeated, answer.get("rows")

            requests = list(itertools.product(("ann", "all"), (False, True)))
            self.post(source, "other", "/v1/txn", {"ops": [["incr", "b/paid"]]}, "foreign")
            own = (target, "all", "/v1/txn", {"ops": [["incr", "c/paid"]]}, "own")
            self.post(*own)
            for number in 1, 2:  # The first copy brings the first ones.
                answers = [pay(source, user, number, slot)[1] for user, slot in requests]
                if number == 2:
                    source("freeze a/")
                target(f"mirror {source} --prefix a/ --once")
            target("promote --prefix a/")
            self.assertEqual([pay(target, user, 2, slot) for user, slot in requests],
                             [(True, answers[0]), (True, answers[1]), (True, None), (True, None)], kept)
            self.assertEqual([pay(target, user, 1, False)[0] for user in ("ann", "all")] + [self.post(*own)[0]], [True] * 3, kept)
            self.assertEqual(target("get a/paid"), "8")
            target("backup switched.kvb")
            backup = pathlib.Path("switched.kvb").read_bytes()
            self.assertEqual([part in backup for part in (RESERVED + b"Iann", RESERVED + b"Iother", b"Zq7", b"Zq7".hex().encode())],
                             [True, False, False, False])

            # The next tenant's copy has older numbers of the same slot.
            pay(target, "all", 3, True)
            source("keep-history c/ --for 1h" if kept == "a/" else "put c/key 1")
            target(f"mirror {source} --prefix c/ --once --yes")
            self.assertTrue(pay(target, "all", 3, True)[0], kept)

    def test_a_tenants_users_lose_what_they_have_lost_at_the_source(self) -> None:
        source, target = self.pair()
        for cluster in source, target:
            for line in "ann --prefix {a} --password", "shared --prefix {a} --prefix b/ --password", "less --prefix {a} --call p.*", "left --prefix {a}":
                cluster(f"user add {line} --role writer --yes <<<old")
            cluster("user add more --role reader --prefix {a}x")
        target(f"mirror {source} --prefix {{a}} --once")
        for line in ("password ann", "password shared", "add less --role reader --prefix {a} --call p.show", "add left --role writer --prefix b/",
                     "add more --role writer --prefix {a}", "add new --role writer --prefix {a}"):
            source(f"user {line} <<<new")
        target(f"mirror {source} --prefix {{a}} --once")
        target("promote --prefix {a}")
        self.assertEqual([self.logs_in(target, *login) for login in (("ann", "old"), ("ann", "new"), ("shared", "old"))], [False, True, True])
        self.assertEqual(self.rights(target), {
            "admin": ("admin", [], []), "ann": ("writer", ["{a}"], []), "shared": ("writer", ["{a}", "b/"], []),
            "less": ("reader", ["{a}"], ["p.show"]), "more": ("reader", ["{a}x"], [])})

    def test_a_tenants_first_copy_and_its_way_back_leave_the_targets_own_things(self) -> None:
        source, target = self.pair("a/")
        for value in "v1", "v2":
            source(f"put a/key {value}")
        for cluster, prefix in (source, "b/"), (target, "a/"):
            cluster("user add app --role writer --prefix a/ --password --yes <<<old")
            cluster(f"user add namesake --role writer --prefix {prefix}")
        target("user password app <<<new")
        target("keep-history other/ --for 1h")
        source("freeze a/")
        target(f"mirror {source} --prefix a/ --once")
        target("promote --prefix a/")
        self.assertEqual([self.logs_in(target, "app", password) for password in ("old", "new")], [False, True])
        self.assertIn("namesake", self.rights(target))
        target("keep-history a/ --for 1h")
        source(f"mirror {target} --prefix a/ --once --yes")
        self.assertIn("v1", source("history -q a/key"))

    def test_a_gateway_keeps_its_role_or_reaches_nothing(self) -> None:
        source, target = self.pair()
        old = Cluster(self, KV_LEVEL_MAX="51")
        for cluster in target, old:
            cluster("user add edge --role admin")
        source("user add guest --role reader --prefix a/")
        until(lambda: run("kvctl user add edge --role gateway --anonymous guest", KV_CLUSTER=source.dir).returncode == 0)
        until(lambda: run("kvctl user add own --role gateway", KV_CLUSTER=target.dir).returncode == 0)
        command = "user add 'edge' --role gateway --anonymous 'guest'"
        self.assertNotIn("edge", self.exits(0, target, f"mirror {source} --once --prefix a/") + self.exits(0, target, "promote --prefix a/"))
        target(f"mirror {source} --once --no-copy-users")
        self.exits(0, target, "mirror --lag 1h", command)
        for cluster in target, old:
            cluster(f"mirror {source} --once")
        self.assertIn("edge may serve guest", target("user list"))
        self.assertNotIn("edge", self.exits(0, target, "promote"))
        self.assertEqual(self.rights(old)["edge"][0], "reader")
        self.exits(0, old, "promote", command)

    def test_a_standby_has_the_sources_freezes_and_its_own(self) -> None:
        for prefix in "", "--prefix a/":
            source, target = self.pair()
            source("put a/held/key 1")
            for line in "a/held/", "a/eased/", "a/thawed/", "a/strict/ --allow-deletes", "b/":
                source(f"freeze {line}")
            for line in "a/own/", "a/strict/":
                target(f"freeze {line}")
            target(f"mirror {source} --once {prefix}")
            for line in "a/eased/ --allow-deletes", "a/thawed/ --off", "a/" if prefix else "'' --yes":
                source(f"freeze {line}")
            target(f"mirror {source} --once {prefix}")
            target(f"promote {prefix}")
            self.exits(7, target, "delete a/held/key", "frozen")
            self.assertEqual(target("freeze").split(), ["a/eased/", "allows-deletes", "a/held/", "frozen", "a/own/", "frozen", "a/strict/", "frozen"]
                             + ([] if prefix else ["b/", "frozen"]))


class SlowProtections(Logins):
    """These rows of that table wait for a running mirror, or need three clusters."""

    def test_a_running_mirror_of_a_narrow_history_brings_receipts(self) -> None:
        source, target = self.pair("a/")
        write = ("/v1/txn", {"ops": [["incr", "a/paid"]]}, "key")
        for cluster in source, target:
            cluster("user add ann --prefix a/ --role writer --password --yes <<<secret")
        with self.following(source, target, "--prefix", "a/"):
            until(lambda: target.state() == "whole")
            self.post(source, "ann", *write)
            written_us = time.time() * 1e6
            until(lambda: json.loads(target("mirror -o json"))["result"][0]["time_us"] > written_us)
        target("promote --prefix a/")
        self.assertEqual((self.post(target, "ann", *write)[0], target("get a/paid")), (True, "1"))

    @unittest.skipIf(os.environ.get("KV_TRANSPORT") == "zeromq", "libzmq has no TLS")
    def test_a_replaced_password_that_must_not_be_copied_ends(self) -> None:
        secured, plain, target = Cluster(self, "--secure"), Cluster(self), Cluster(self, "--secure")
        target("user add own --role admin")
        for source, prefix in (secured, "--prefix a/"), (secured, ""), (plain, ""):
            source("keep-history '' --for 1h")
            for cluster in source, target:
                cluster("user add ann --role reader --prefix a/ --password --yes <<<old")
            source("user password ann --yes <<<new")
            self.exits(0, target, f"mirror {source} --once --again --yes {prefix}", "password of the user 'ann'")
            target(f"promote {prefix}")
            self.assertEqual([self.logs_in(target, "ann", password) for password in ("old", "new")], [False, False])

    def erase(self, source: Cluster, target: Cluster) -> None:
        source("put a/secret Zq7")
        until(lambda: target.has("a/secret"))
        source("delete a/secret")
        source("keep-history '' --forget")

    def test_a_value_that_the_source_has_erased_leaves_the_standbys_history(self) -> None:
        source, target = self.pair()
        target("keep-history '' --for 1h")
        with self.following(source, target):
            self.erase(source, target)
            self.await_message("discarded the history")
            self.assertNotIn("Zq7", target("history -q a/secret"))
            source("put kept 1")
            until(lambda: target.has("kept"))
        target(f"mirror {source} --once")
        self.assertIn("kept", target("history -q --prefix ''"))

        source("put a/secret Zq7")  # This time, the mirror is stopped.
        target(f"mirror {source} --once")
        source("delete a/secret")
        source("keep-history '' --off --yes")
        source("keep-history '' --for 1h")
        target(f"mirror {source} --once --again --yes")
        self.assertNotIn("Zq7", target("history -q a/secret"))

    def restored(self, source: Cluster) -> Cluster:
        source(f"backup {source}.kvb")
        copy = Cluster(self)
        must(f"kvctl cluster destroy --dir {copy} && kvctl restore {source}.kvb --dir {copy} --nodes 1 --timeout {PATIENCE_S}s && rm {source}.kvb")
        return copy

    def test_a_first_copy_discards_a_restored_history_that_the_source_has_discarded(self) -> None:
        source = Cluster(self)
        source("keep-history '' --for 1h")
        # Each standby is the next source, whose history has then begun at another cluster.
        for erasure in ["--off --yes", "--for 1h"], ["--forget"], ["--for 2h"]:
            source("put secret Zq7")
            source("delete secret")
            target = self.restored(source)
            for options in erasure:
                source(f"keep-history '' {options}")
            target(f"mirror {source} --once --yes {'' if '--off --yes' in erasure else '--again'}")
            target("promote")
            self.assertEqual("Zq7" in target("history -q secret"), erasure == ["--for 2h"], erasure)
            source = target

    def test_only_the_source_or_its_successor_discards_a_history(self) -> None:
        (source, target), stranger = self.pair(), Cluster(self)
        for cluster in target, stranger:
            cluster("keep-history '' --for 1h")
        target("put own Zq7")
        source("keep-history '' --forget")
        for cluster in source, stranger, source:
            target(f"mirror {cluster} --once --again --yes")
            self.assertIn("Zq7", target("history -q own"))
        successor = self.restored(source)
        successor("keep-history '' --forget")
        self.exits(0, target, f"mirror {successor} --once --again --yes", "discarded the history")

    def test_an_erasure_spares_the_history_of_other_tenants(self) -> None:
        source, target = self.pair()
        target("keep-history '' --for 1h")
        target("put b/key 1")
        with self.following(source, target, "--prefix", "a/"):
            until(lambda: target.state() == "whole")
            self.erase(source, target)
            self.await_message("different users or settings")
            until(lambda: json.loads(target("mirror -o json"))["result"][0]["mend"])
        self.assertIn("b/key", target("history -q --prefix b/"))
        self.exits(0, target, "promote --prefix a/", "kvctl keep-history --forget -- ''")
        target("keep-history --forget -- ''")
        self.assertNotIn("keep-history", self.exits(0, target, "promote --prefix a/"))


class Surprises(Case):
    def mends(self, target: Cluster) -> list[str]:
        row = json.loads(run("kvctl mirror -o json", KV_CLUSTER=target.dir).stdout)["result"][0]
        self.assertEqual(row["differences"], len(row["mend"]))
        return [difference["command"] for difference in row["mend"]]

    def later(self, seconds: int) -> dict[str, str]:
        """Return the variables with which a program's clock is ahead."""
        shim = pathlib.Path(os.environ["KV_BIN"], "libclock_shim.so")
        if not shim.exists():
            self.skipTest("a build with a sanitizer cannot preload a library")
        pathlib.Path("clock").write_bytes(seconds.to_bytes(8, "little"))
        return {"LD_PRELOAD": str(shim), "CLOCK_SHIM": os.path.abspath("clock")}

    def findings(self, cluster: Cluster, **variables: str) -> dict[str, str]:
        """Return the doctor's verdict on each finding of the status about a mirror."""
        status = json.loads(must(f"kvctl status -o json --timeout {PATIENCE_S}s", KV_CLUSTER=cluster.dir, **variables))
        doctor = json.loads(run(f"kvctl doctor -o json --timeout {PATIENCE_S}s", KV_CLUSTER=cluster.dir, **variables).stdout)["result"]
        verdicts = {row.get("kind"): row["verdict"] for row in doctor}
        return {row["kind"]: verdicts[row["kind"]] for row in status["findings"] if "mirror" in row["kind"]}

    def test_changed_users_and_settings_are_shown_and_mended_after_the_loss_of_the_source(self) -> None:
        source, target = self.pair(have_tags=False)
        for cluster in source, target:
            must(f"install -D -t {cluster}/procedures $KV_BIN/procedures/examples.so")
            for name in "ann", "bob", "eve":
                cluster(f"user add {name} --role writer --password --yes <<<old")
            cluster("freeze thawed/")
        with self.following(source, target, "--no-copy-users"):
            until(lambda: target.state() == "whole")
            self.assertEqual((self.mends(target), self.findings(target)), ([], {}))
            source("user add ann --role writer --password --yes <<<secret")
            source("user rotate bob")
            source("user remove eve")
            source("user add new --role reader --prefix \"it's \\$(touch injected)\"")
            source("procedures use examples --yes")
            source("procedures mode '{a}' verify")
            source("move --tag '{a}' --to 2")
            source("freeze thawed/ --off")
            source("freeze full/ --allow-deletes")
            source("freeze '' --yes")
            until(lambda: "full/" in target("freeze") and any("move" in command for command in self.mends(target)))
            self.await_message("different users or settings")
        source("cluster stop")
        target("freeze full/ --off")
        target("freeze own/")
        self.assertEqual(self.findings(target), {"mirror_differs": "note"})
        commands = self.mends(target)
        self.assertEqual([command.removeprefix("kvctl ") for command in commands], [
            "user add 'new' --role reader --prefix $'it\\x27s $(touch injected)'",
            "user add 'ann' --role writer --password", "tags enable --yes", "procedures use 'examples'", "procedures mode '{a}' verify",
            "move --tag '{a}' --to 2", "freeze --allow-deletes -- 'full/'", "freeze --off -- 'own/'"])
        self.exits(0, target, "mirror --lag 1h", *commands)
        self.assertNotIn("argon", target("scan --all --encoding escape"))
        self.assertNotIn("settings", target("export"))
        self.exits(0, target, "promote", *commands)
        for command in commands:
            must(f"{command} <<<secret", KV_CLUSTER=target.dir)
        self.assertNotIn("differ", self.exits(0, target, "promote"))
        self.assertFalse(os.path.exists("injected"))

    def test_users_that_differ_are_reported_after_a_promotion_until_mended_or_dismissed(self) -> None:
        source, target = self.pair()
        for cluster in source, target:
            for name in "ann", "bob", "eve":
                cluster(f"user add {name} --role writer")
            cluster("user add dan --role writer --password --yes <<<old")
        target("user add own --role reader")
        source("user add dan --role reader --password --yes <<<new")
        target("user add ann --role writer --prefix a/")
        target(f"mirror {source} --once --no-copy-users")
        self.exits(3, target, "mirror --dismiss", "promoted or thawed")
        target("promote")
        self.assertEqual(self.findings(target), {"mirror_differs": "note"})
        dan = "kvctl user add 'dan' --role reader"
        self.assertEqual(self.mends(target), ["kvctl user add 'ann' --role writer --all-keys", dan, "kvctl user remove 'own'", f"{dan} --password"])
        target("user add dan --role reader --password --yes <<<new")
        for line in "remove eve", "add eve --role writer", "rotate bob --password --yes <<<new", "add new --role reader", "add ann --role reader --all-keys":
            target(f"user {line}")
        self.assertEqual(self.mends(target), ["kvctl user remove 'own'"])
        target("mirror --dismiss")
        self.assertEqual(self.findings(target), {})

    @unittest.skipIf(os.environ.get("KV_TRANSPORT") == "zeromq", "libzmq has no TLS")
    def test_a_mirror_repeats_revocations_but_not_that_of_its_own_user(self) -> None:
        source, target = self.pair(options="--secure")
        for name, role in ("bob", "reader"), ("eve", "admin"), ("copier", "admin"):
            for cluster in source, target:
                cluster(f"user add {name} --role {role}")
            target(f"keygen user {name}")
        target("user add own --role reader")
        identity = f"--identity={target}/keys/user-%s.pem"
        with self.following(source, target, "--revoke", identity % "copier", f"--source-identity={source}/keys/user-admin.pem"):
            until(lambda: target.state() == "whole")
            for line in "remove copier", "rotate bob", "remove eve":
                source(f"user {line}")
            until(lambda: "'eve'" in pathlib.Path("messages").read_text() and len(self.mends(target)) == 2)
            source("put later 1")
            until(lambda: target.has("later"))
        for name in "bob", "eve":
            self.exits(7, target, f"get later {identity % name}")
        self.assertEqual(self.mends(target), ["kvctl user remove 'copier'", "kvctl user remove 'own'"])

    @unittest.skipIf(os.environ.get("KV_TRANSPORT") == "zeromq", "libzmq has no TLS")
    def test_copied_users_have_the_sources_rights_passwords_and_revocations(self) -> None:
        source, target = self.pair(options="--secure")
        for line in "leaked --role reader --password --yes <<<old", "wide --role writer", "chief --role admin", "back --role reader":
            source(f"user add {line}")
            target(f"user add {line}")
        for name in "chief", "wide", "back":
            target(f"keygen user {name}")
        for line in "add own --role admin", "add copier --role admin", "remove back":
            target(f"user {line}")
        for name in "copier", "back":
            target(f"keygen user {name}")
        for line in ("password leaked --yes <<<new", "add wide --role writer --prefix a/", "add chief --role reader", "rotate back",
                     "add new --role writer --password --yes <<<secret", "add gone --role reader"):
            source(f"user {line}")
        target("keygen user gone")
        source("user remove gone")
        identity = f"--identity={target}/keys/user-%s.pem"
        copy = f"mirror {source} --once --copy-users {identity % 'copier'} --source-identity={source}/keys/user-admin.pem"
        self.exits(2, target, copy + " --prefix a/", "omit it")
        said = self.exits(0, target, copy)
        self.assertLess(said.index("removed the user 'own'"), said.index("password of the user 'leaked'"))
        self.assertEqual(self.mends(target), ["kvctl user remove 'copier'"])
        self.assertNotIn("the user '", self.exits(0, target, copy))
        self.exits(3, target, f"get a/key {identity % 'wide'}")
        for name, line in ("wide", "get other"), ("chief", "user add mole --role admin"), ("back", "get a/key"):
            self.exits(7, target, f"{line} {identity % name}")
        target("user add gone --role reader")
        self.exits(7, target, f"get a/key {identity % 'gone'}")
        source("user add copier --role reader --password --yes <<<weak")
        source("user password new --yes <<<newer")
        said = self.exits(0, target, copy, "the mirror's own user, who is no admin at the source")
        self.assertNotRegex(said, "copied the password|secure the source")
        file = pathlib.Path(f"{source}/cluster.yaml")
        file.write_text(file.read_text().replace("security: keys", "security: both"))
        until(lambda: "secure the source, or omit --copy-users" in run(f"kvctl {copy}", KV_CLUSTER=target.dir).stderr)
        for line in "add mole --role admin", "remove wide":
            source(f"user {line}")
        self.exits(0, target, copy.replace(" --copy-users", ""), "only removals", "removed the user 'wide'")
        self.assertNotIn("mole", target("user list"))

    def test_a_standby_that_anybody_can_read_gets_no_password_of_a_secured_source(self) -> None:
        source, target = Cluster(self, "--secure"), Cluster(self)
        source("keep-history '' --for 1h")
        source("user add ann --role reader --password <<<secret")
        target("user add ann --role reader --password --yes <<<outdated")
        copy = f"mirror {source} --once --no-secure --source-identity={source}/keys/user-admin.pem"
        self.exits(0, target, copy, "could be read at the target by anybody")
        self.exits(0, target, copy + " --copy-users", "removed the differing password of")
        self.assertEqual([row["password"] for row in json.loads(target("user list -o json"))["users"] if row["name"] == "ann"], [False])

    def test_a_mirror_of_all_keys_copies_users_and_keeps_those_of_the_standby(self) -> None:
        source, target = self.pair()

        def users() -> dict[str, Any]:
            return {row["name"]: (row["role"], row["password"]) for row in json.loads(target("user list -o json"))["users"]}

        for line in "add eve --role reader", "add ann --role reader --password --yes <<<secret":
            source(f"user {line}")
        for line in "add own --role admin", "add eve --role writer":
            target(f"user {line}")
        before = users()
        source("user remove eve")
        target(f"mirror {source} --restore")
        self.assertEqual(users(), before)
        self.exits(0, target, f"mirror {source} --once --again --no-copy-users", "removed the user 'eve'")
        self.assertEqual(set(users()), {"admin", "own"})
        self.exits(0, target, f"mirror {source} --once", "--no-copy-users")
        self.assertEqual(users(), {"admin": ("admin", False), "own": ("admin", False), "ann": ("reader", True)})
        source("user remove ann")
        target(f"mirror {source} --once")
        self.assertEqual(set(users()), {"admin", "own"})
        target(f"mirror {source} --once --copy-users")
        self.assertEqual(set(users()), {"admin"})

    def test_a_full_table_of_users_delays_no_removal_and_no_password(self) -> None:
        source, target = self.pair()
        for cluster in source, target:
            cluster("user add bob --role reader --password --yes <<<old")
        source("user password bob --yes <<<new")
        rights = "--role reader " + " ".join(f"--prefix {i:x}{'p' * 479}" for i in range(16))
        source(f"user add late-and-large {rights} --password --yes <<<secret")
        for number in itertools.count():
            if (done := run(f"kvctl user add own{number} {rights}", KV_CLUSTER=target.dir)).returncode != 0:
                break
        self.assertIn("the user table is full", done.stderr)
        self.exits(0, target, f"mirror {source} --once --copy-users",
                   "removed the user 'own0'", "copied the password of the user 'bob'", "copied the password of the user 'late-and-large'")

    def test_a_demoted_admin_whose_rights_do_not_fit_is_no_admin_and_is_named(self) -> None:
        source, target = self.pair()
        rights = "--role reader " + " ".join(f"--prefix {i:x}{'p' * 479}" for i in range(16))
        for cluster, password in (source, "new"), (target, "old"):
            cluster("user add root --role admin")
            cluster(f"user add bob --role reader --password --yes <<<{password}")
        source("user add gone --role reader")
        source("user remove gone")
        target("user add eve --role admin")
        with concurrent.futures.ThreadPoolExecutor(32) as threads:  # Removed names take room for good.
            list(threads.map(target, [f"user add r{i:063} --role reader" for i in range(130)]))
            list(threads.map(target, [f"user remove r{i:063}" for i in range(130)]))
            list(threads.map(source, [f"user add large{i} {rights}" for i in range(96)]))
        for number in itertools.count(96):
            if run(f"kvctl user add large{number} {rights}", KV_CLUSTER=source.dir).returncode != 0:
                break
        source(f"user remove large{number - 1}")
        source(f"user add eve {rights}")
        self.exits(8, target, f"mirror {source} --once --copy-users",
                   "copied the password of the user 'bob'", "removed the user 'gone'", "the user table is full", "make room for '")
        self.assertNotRegex(target("user list"), r"eve\s+admin")

    def test_a_promotion_lists_users_without_their_password_and_copying_replaces_the_last_admin(self) -> None:
        east, west = self.pair()
        west("keep-history '' --for 1h")
        for cluster in east, west:
            cluster("user add bob --role reader --password --yes <<<old")
        west(f"mirror {east} --once")
        east("user rotate bob --password --yes <<<new")
        west(f"mirror {east} --once --revoke")
        west("promote")
        self.assertEqual(self.mends(west), ["kvctl user add 'bob' --role reader --password"])
        for line in "password bob --yes <<<newer", "add chief --role admin", "remove admin":
            west(f"user {line}")
        self.assertEqual(self.findings(west), {})
        east(f"mirror {west} --once --copy-users --yes")
        self.assertEqual(self.mends(east), [])

    def test_revoking_spares_the_last_admin_other_tenants_and_what_was_only_repeated(self) -> None:
        east, west = self.pair()
        west("keep-history '' --for 1h")
        for cluster in east, west:
            for line in "bob", "inside --prefix a/", "shared --prefix a/ --prefix b/":
                cluster(f"user add {line} --role reader")
        for line in "remove inside", "remove shared", "rotate admin":
            east(f"user {line}")

        def revoked(target: Cluster, line: str) -> list[str]:
            return re.findall(r"the user '(\w+)'", self.exits(0, target, f"mirror {line} --once --revoke"))

        self.assertEqual(revoked(west, f"{east} --prefix a/"), ["inside"])
        west("promote --prefix a/")
        self.assertEqual(revoked(west, f"{east} --again"), ["shared"])
        for cluster in east, west:
            cluster("user rotate bob")
        self.assertEqual(revoked(west, f"{east}"), [])
        west("promote")
        self.assertEqual(revoked(east, f"{west}"), [])
        east("user add inside --role reader")  # It was added after the removal, and so stays.
        west("user add chief --role admin")
        west("user remove admin")
        self.assertEqual(revoked(east, f"{west}"), [])
        east("user add chief --role admin")
        self.assertEqual(revoked(east, f"{west}"), ["admin"])

    def test_a_password_differs_until_the_standby_has_changed_it_after_the_source(self) -> None:
        source, target = self.pair()
        steps = [(source, True), (target, False), (target, False), (source, True), (source, True), (target, False)]
        for number, (cluster, differs) in enumerate(steps):
            cluster(f"user add ann --role reader --password --yes <<<p{number}")
            target(f"mirror {source} --once --no-copy-users")
            self.assertEqual(any("--password" in command for command in self.mends(target)), differs, number)

    def test_a_mirror_of_a_prefix_compares_only_what_concerns_it(self) -> None:
        source, target = self.pair(have_tags=False)
        for line in "user add all --role reader", "user add b --role reader --prefix b/", "freeze b/", "freeze a/", "tags enable":
            source(line)
        source("user add a --role reader --prefix a/ --prefix c/")
        target(f"mirror {source} --prefix a/ --once")
        self.assertEqual(self.mends(target), ["kvctl user add 'a' --role reader --prefix 'a/'"])

    def test_a_failback_lists_what_has_changed_and_not_what_was_only_repeated(self) -> None:
        east, west = self.pair()
        west("keep-history '' --for 1h")
        west(f"mirror {east} --once --no-copy-users")
        for cluster in east, west:
            for name in "ann", "bob", "cat", "dan":
                cluster(f"user add {name} --role writer --password --yes <<<old")
            for name in "cat", "dan":
                cluster(f"user rotate {name}")
            if cluster is east:
                east("user add ann --role writer --password --yes <<<newer")
            west(f"mirror {east} --once --no-copy-users")
        self.assertEqual(self.mends(west), [])
        west("promote")
        west("user add ann --role writer --password --yes <<<newest")  # Both have now had two passwords.
        west("user rotate dan")
        for revoked in ["dan"], []:
            self.assertEqual(re.findall(r"the user '(\w+)'", self.exits(0, east, f"mirror {west} --once --no-copy-users")), revoked)
            self.assertEqual(self.mends(east), ["kvctl user add 'ann' --role writer --password"])
        for command in self.mends(east):
            must(f"{command} <<<newest", KV_CLUSTER=east.dir)
        east(f"mirror {west} --once --no-copy-users")
        east("promote")
        east("user add bob --role writer --password --yes <<<newest")
        west(f"mirror {east} --once --no-copy-users --again")
        self.assertEqual(self.mends(west), ["kvctl user add 'bob' --role writer --password"])

    def test_a_first_comparison_does_not_trust_equal_numbers_of_changes(self) -> None:
        source, target = self.pair()
        for cluster in source, target:
            for number in range(2):
                cluster(f"user add ann --role writer --password --yes <<<{cluster}-{number}")
        target(f"mirror {source} --once --no-copy-users")
        self.assertEqual(self.mends(target), ["kvctl user add 'ann' --role writer --password"])

    def test_a_first_password_differs_only_from_one_that_the_standby_had_before(self) -> None:
        source, target = self.pair()
        target("user add ann --role writer --password --yes <<<old")
        target(f"mirror {source} --once --no-copy-users")
        source("user add ann --role writer --password --yes <<<new")
        for cluster in source, target:
            cluster("user add bob --role writer --password --yes <<<same")
        target(f"mirror {source} --once --no-copy-users")
        self.assertEqual(self.mends(target), ["kvctl user add 'ann' --role writer --password"])

    def test_the_commands_for_a_prefix_leave_other_tenants_their_rights(self) -> None:
        source, target = self.pair()
        for line in ("app --prefix shop/", "agency --prefix shop/ --prefix acme/", "both --prefix shop/ --prefix acme/a",
                     "role --prefix shop/ --prefix acme/", "short --prefix ac", "all", "login --prefix shop/ --prefix acme/ --password"):
            target(f"user add {line} --role writer --yes <<<own")
        for line in "app --prefix acme/ --password", "both --prefix acme/ --password", "wide --prefix a", "all --prefix acme/", "login --prefix acme/":
            source(f"user add {line} --role writer --yes <<<secret")
        source("user add role --role reader --prefix acme/")
        target(f"mirror {source} --prefix acme/ --once")
        for command in filter(None, self.mends(target)):
            must(f"{command} <<<secret", KV_CLUSTER=target.dir)
        self.assertEqual({row["name"]: (row["role"], sorted(row["prefixes"])) for row in json.loads(target("user list -o json"))["users"]}, {
            "admin": ("admin", []), "all": ("writer", []), "app": ("writer", ["shop/"]), "agency": ("writer", ["shop/"]),
            "both": ("writer", ["acme/", "shop/"]), "role": ("writer", ["acme/", "shop/"]), "short": ("writer", ["ac"]),
            "wide": ("writer", ["acme/"]), "login": ("writer", ["acme/", "shop/"])})
        self.assertEqual(self.mends(target), [None] * 5)
        self.exits(0, target, "mirror --lag 1h", "'all'", "'app'", "'login'", "'role'", "'short'")

    def test_the_commands_for_tags_work_on_a_smaller_standby(self) -> None:
        source, target = Cluster(self, "--partitions 3"), Cluster(self, "--partitions 2")
        source("keep-history '' --for 1h")
        source("move --tag '{t}' --to 3 --yes")
        source("mput " + " ".join(f"'{{t}}{i}' 1" for i in range(20)))
        target(f"mirror {source} --once")
        for command in self.mends(target):
            must(command, KV_CLUSTER=target.dir)
        self.assertEqual(self.mends(target), [])

    @unittest.skipIf(os.environ.get("KV_TRANSPORT") == "zeromq", "libzmq has no TLS")
    def test_a_writer_cannot_forge_or_hide_the_differences(self) -> None:
        source, target = self.pair(options="--secure")
        target(f"mirror {source} --prefix a/ --once")
        for role in "writer", "reader":
            target(f"user add {role} --role {role}")
            target(f"keygen user {role}")
        keys = target(f"scan --keys-only --encoding hex --prefix {RESERVED.hex()}").split()
        keys = [key for key in keys if key.endswith(b"a/".hex())]
        self.assertEqual(len(keys), 2)
        for key in keys:
            for line in f"put {key} 00", f"mput 62 00 {key} 00", f"delete {key}":
                self.exits(7, target, f"{line} --encoding hex --identity {target}/keys/user-writer.pem", "admin role")
        for role in "writer", "reader":
            self.assertNotIn("repeat this", self.exits(7, target, f"freeze a/ --off --identity {target}/keys/user-{role}.pem", "admin role"))
        target(f"delete --encoding hex {RECORD.hex()}{b'a/'.hex()}")  # A writer can delete a range around it.
        self.assertEqual(self.findings(target), {"mirror_differs": "note"})
        self.exits(0, target, "promote --prefix a/", "was deleted")

    def test_the_end_of_a_mirror_says_when_it_last_compared(self) -> None:
        source, target = self.pair()
        with self.following(source, target, "--no-copy-users"):
            until(lambda: target.state() == "whole")
            source("user add ann --role reader")
            added_us = time.time() * 1e6
            until(lambda: json.loads(target("mirror -o json"))["result"][0]["time_us"] > added_us)
        self.assertRegex(self.exits(0, target, "promote"), "user add 'ann'|last compared at")
        target(f"mirror {source} --once --no-copy-users --again")
        self.assertNotIn("last compared", self.exits(0, target, "freeze '' --off", "user add 'ann'"))
        target(f"mirror {source} --once --no-copy-users --again")
        self.assertEqual(json.loads(target("freeze '' --off -o json"))["mend"][0]["command"], "kvctl user add 'ann' --role reader")

    def test_a_promotion_that_is_repeated_much_later_lists_no_differences(self) -> None:
        later = self.later(7200)
        source, target = self.pair()
        target("user add ann --role reader")
        target(f"mirror {source} --once")
        for _ in range(2):
            self.exits(0, target, "promote", "user remove 'ann'")
        done = run("kvctl promote", KV_CLUSTER=target.dir, **later)
        self.assertEqual((done.returncode, "users" in done.stderr), (0, False), done)

    def test_a_restore_keeps_leased_keys_and_a_freeze_but_a_standby_does_not(self) -> None:
        source, target = self.pair()
        source("mput a/leader old a/plain old")
        source("user add revoked --role writer --prefix a/")
        lease = target("session open --ttl 1h -q")
        for key in "a/leader", "a/worker":
            target(f"put {key} live --lease {lease}")
        target("freeze a/ --allow-deletes")
        for _ in range(2):
            self.exits(0, target, f"mirror {source} --prefix a/ --restore --yes", "skipping 'a/leader'", "skipping 'a/worker'")
        self.exits(4, target, f"mirror {source} --prefix a/ --once", "--restore")
        self.assertNotIn("revoked", self.exits(0, target, "promote --prefix a/", "frozen as it was"))
        self.assertEqual(target("scan").split(), ["a/leader", "live", "a/plain", "old", "a/worker", "live"])
        self.assertEqual(target("freeze"), "a/\tallows-deletes")
        self.exits(0, target, f"mirror {source} --prefix a/ --once --again --yes", "deleting 'a/worker'", "will end that freeze")
        self.assertEqual(target("scan"), source("scan"))

    def test_the_replay_of_a_restore_spares_a_leased_key_too(self) -> None:
        source, target = self.pair()
        source("mput leader old late old")
        target("put leader live --lease $(kvctl session open --ttl 1h -q)")
        token = target("lock late --ttl 1h -q")
        with self.following(source, target, "--restore", "--yes") as process:
            self.await_message("waiting for the target")
            source("mput leader newer late newer")
            target(f"unlock {token}")
            self.assertEqual(process.wait(PATIENCE_S), 0)
        self.assertEqual(target("scan").split(), ["late", "newer", "leader", "live"])

    def test_a_running_mirror_outlasts_a_forgotten_history(self) -> None:
        source, target = self.pair()
        pathlib.Path("requests").write_text("".join(
            json.dumps({"op": "txn", "ops": [["incr", f"a{i}", -1], ["incr", f"b{i % 49}", 1]]}) + "\n" for i in range(300)))
        with self.following(source, target) as process:
            until(lambda: target.state() == "whole")
            source("put secret 1")
            source("delete secret")
            with subprocess.Popen(f"while [ ! -e stop ]; do kvctl --cluster {source} pipe <requests >/dev/null; done", shell=True):
                try:
                    for _ in range(3):
                        self.exits(0, source, "keep-history '' --forget", "a running mirror repeats this")
                finally:
                    pathlib.Path("stop").touch()
            self.assertEqual(source("history -q secret"), "")
            source("put last 1")
            until(lambda: process.poll() or target.has("last"))
            self.assertIsNone(process.poll())
        self.assertEqual(target("scan"), source("scan"))

    def test_a_time_before_the_promotion_gets_a_warning(self) -> None:
        source, target = self.pair()
        target("keep-history '' --for 1h")
        source("put a/key 1")
        target("put b/key 1")
        target(f"mirror {source} --prefix a/ --once")
        lines = ["get {}key --at", "scan --prefix {} --at", "export --prefix {} --at", "history --prefix {} --since",
                 "undo --prefix {} --dry-run --since"]
        before = must("date -u +%FT%T.%6NZ")
        self.exits(0, target, f"get a/key --at {before}", "a mirror writes these keys")
        target("promote --prefix a/")
        target("put a/later 1")
        after = target("history a/later").split()[0]
        for line in lines:
            self.exits(0, target, f"{line.format('a/')} {before}", "until their promotion")
            self.assertNotIn("mirror", self.exits(0, target, f"{line.format('a/')} {after}"))
            self.assertNotIn("mirror", self.exits(0, target, f"{line.format('b/')} {before}"))

    def test_status_and_the_doctor_note_a_dead_mirror(self) -> None:
        later = self.later(600)
        source, target = self.pair()
        target(f"mirror {source} --once")
        self.assertEqual(self.findings(target, **later), {"mirror_behind": "note"})
        self.assertNotIn("an outage", run("kvctl doctor; kvctl status", KV_CLUSTER=target.dir, **later).stdout)
        self.assertIsNone(json.loads(must("kvctl mirror --lag 1h -o json", KV_CLUSTER=target.dir, **later))["result"][0]["covers_ms"])
        target("promote")
        target("freeze other/")
        self.assertEqual(self.findings(target, **later), {})

    def test_the_covered_outage_follows_the_size_limit_of_the_history(self) -> None:
        began = time.monotonic()
        source, target = self.pair()
        target(f"mirror {source} --once")
        self.assertIn("covered an outage of about 60 minutes", target(f"status --timeout {PATIENCE_S}s"))
        source("keep-history '' --max-mib 4 --yes")
        source.pipe([{"op": "put", "key": "key", "value": "v" * 100000}] * 10)
        target(f"mirror {source} --once")
        # One partition holds nearly half of its limit, in new and old values.
        covers_ms = json.loads(target("mirror -o json --lag 1h"))["result"][0]["covers_ms"]
        self.assertTrue(0 < covers_ms < 3000 * (time.monotonic() - began), covers_ms)


class Outage(Case):
    def test_the_healthy_partitions_of_a_standby_can_be_thawed_beside_a_dead_one(self) -> None:
        source, target = Cluster(self), Cluster(self, "--nodes 3 --partitions 2 --replicas 1")
        source("keep-history '' --for 1h")
        target(f"mirror {source} --once")

        def home(key: bytes) -> int:
            return int(json.loads(target(f"where --encoding hex {key.hex()} -o json"))["result"][0]["partition"])

        dead = home(RESERVED + b"M")
        key = next(f"k{i}" for i in itertools.count() if home(b"k%d" % i) != dead)
        target(f"cluster kill {json.loads(target(f'status -o json --timeout {PATIENCE_S}s'))['groups'][dead]['leader']}")
        self.exits(5, target, "freeze '' --off", "the freeze stays", "--yes")
        self.exits(7, target, f"put {key} 1", "frozen")
        self.exits(5, target, "freeze '' --off --yes", "one more batch")
        target(f"put {key} 1")
