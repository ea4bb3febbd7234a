"""Each of kvctl's commands obeys the rules that all commands share.

The rows come from kvctl's own table. A command that uses keys needs an example here.
"""
# Tests KF1 to KF3 of fence.h.
import collections
import itertools
import json
import os
import pathlib
import re
import select
import signal
import subprocess
import time
import timeit
import unittest
import unittest.mock

from local_kvctl import PATIENCE_S, at_terminal, must, run, set_up, start

# `line` follows the command's name. The key $K is "{$T}/k". It was put after $SINCE, and has the
# value 1 unless `absent`. A command that takes no token names the one to use `instead`.
Example = collections.namedtuple("Example", "line absent instead", defaults=(False, None))


def as_input(**fields):
    return "<<<" + json.dumps(json.dumps(fields))


EXAMPLES = {
    "put": [Example("$K 2")],
    "put-if-absent": [Example("$K 2", absent=True)],
    "create": [Example("$K 2", absent=True, instead="put-if-absent")],
    "delete": [Example("$K"), Example("--prefix $K")],
    "cas": [Example("$K 1 2")],
    "incr": [Example("$K")],
    "append": [Example("$K 2")],
    "mput": [Example("$K 2")],
    "txn": [Example('<<<"put $K 2"')],
    "begin": [Example('<<<"put $K 2\ncommit"', instead="kvctl txn"),
              Example('<<<"get $K\nput $K 2\ncommit"', instead="kvctl txn")],
    "import": [Example("- " + as_input(key="$K", value="2"))],
    "pipe": [Example("--strict " + as_input(op="put", key="$K", value="2")),
             Example("--strict " + as_input(op="delete", keys=["$K"]))],
    "call": [Example('"{$T}" sample 1')],
    "undo": [Example('$K --since "$SINCE" --yes')],
    "get": [Example("$K")],
    "mget": [Example("$K")],
    "ttl": [Example("$K")],
    "scan": [Example("--prefix $K")],
    "ls": [Example("$K")],
    "du": [Example("$K")],
    "watch": [Example('$K --ordered --since "$SINCE" --count 1')],
    "export": [Example("--prefix $K")],
    "where": [Example("$K"), Example("--prefix $K")],
    "move": [Example("$K --home --dry-run")],
    "locks": [Example("")],
    "partition history": [Example("")],
    "history": [Example("$K")],
    "keep-history": [Example("")],
    "freeze": [Example("")],
}

# These take keys, but neither print nor change those of a cluster. `trace` runs another row.
ONLY_NAME_KEYS = {"lock", "snapshot open", "service receipt", "service verify", "trace"}
# A call names no key: its procedure chooses them.
NAMES_NO_KEY = {"call"}

# Each step that cannot be undone, with its exit code for "no".
QUESTIONS = {
    "cluster destroy": 1,
    "move --tag {t} --to 1": 130,
    "keep-history h/ --off": 1,
    "keep-history h/ --for 1s": 1,
    "undo h/k": 1,
}

# This many rows overfill a pipe, so their reader has begun once they are written.
PIPE_ROWS = 5000

TABLE = {}
NUMBERS = itertools.count()


def setUpModule():
    set_up("--secure")
    TABLE.update((row["name"], row) for row in map(json.loads, must("command_table").splitlines()))
    must("kvctl procedures new sample && cc -shared -fPIC -o sample.so sample.c && "
         "install -D -t cluster/procedures sample.so && kvctl procedures use sample --yes")
    must("kvctl keep-history '{' --for 1h")
    must("kvctl freeze frozen/")
    must("kvctl user add ann --role writer --prefix ann/ && kvctl keygen user ann")
    with unittest.mock.patch.dict(os.environ, KV_LEVEL_MAX="49"):  # Without tags, `move --tag` has a question to ask.
        start("other")
    must("kvctl upgrade", KV_CLUSTER="other")


def lock(keys):
    return must(f"kvctl lock --ttl 10m {keys}")


class Case:
    """An example with a key of its own."""

    def __init__(self, line, example):
        tag = f"t{next(NUMBERS)}"
        self.line, self.instead, self.key = line, example.instead, f"{{{tag}}}/k"
        self.variables = {"T": tag, "K": self.key}
        self.before = "" if example.absent else f"{self.key}\t1"
        if not example.absent:
            must(f"kvctl put {self.key} 1")
        if "$SINCE" in line:
            self.variables["SINCE"] = must(f"kvctl history {self.key}").split("\t")[0]

    def run(self, options="", token=None):
        job = {"KV_LOCK_TOKEN": token} if token else {}
        return run(f"{self.line} {options}", **self.variables, **job)

    def has_written(self):
        return must('kvctl scan --prefix "{$T}"', **self.variables) != self.before


def cases(*uses, without=(), variants=("", "--no-wait")):
    for name, row in TABLE.items():
        if row["keys"] in uses and name not in without:
            for example, option in itertools.product(EXAMPLES[name], variants):
                if option == "" or option[2:] in row["options"]:
                    yield row, Case(f"kvctl {name} {example.line} {option}", example)


class Rules(unittest.TestCase):
    def exits(self, code, done):
        self.assertEqual(done.returncode, code, done)
        return done

    def test_each_command_on_keys_has_an_example(self):
        self.assertEqual({name for name in TABLE if TABLE[name]["keys"] != "unused"}, set(EXAMPLES))
        take_keys = {name for name in TABLE if {"encoding", "token"} & set(TABLE[name]["options"])}
        self.assertEqual(take_keys - set(EXAMPLES), ONLY_NAME_KEYS)

    def test_a_row_says_whether_its_command_writes_and_has_a_table(self):
        for row, case in cases("written", "read", "listed", variants=[""]):
            with self.subTest(case.line):
                if not row["has_table"]:
                    self.assertIn("has no table", self.exits(2, case.run("-o table")).stderr)
                done = self.exits(0, case.run("-o table" if row["has_table"] else ""))
                self.assertEqual(case.has_written(), row["keys"] == "written")
                has_heading = re.search(r"^[A-Z]{3,}(  |$)", done.stdout, re.M) is not None
                self.assertEqual(has_heading, row["has_table"], done)

    def test_a_job_whose_lock_has_ended_writes_nothing(self):
        for _, case in cases("written"):
            with self.subTest(case.line):
                token = lock(case.key)
                must(f"kvctl unlock {token}")
                self.exits(4, case.run(token=token))
                self.assertFalse(case.has_written())

    def test_a_pipe_still_reads_after_its_lock_has_ended(self):
        must("kvctl put outlived seen")
        token = lock("outlived")
        must(f"kvctl unlock {token}")
        lines = '{"op": "get", "key": "outlived"}\n{"op": "txn", "ops": [["get", "outlived"]]}'
        self.assertEqual(must(f"echo '{lines}' | kvctl pipe", KV_LOCK_TOKEN=token).count("seen"), 2)

    def test_a_holder_can_use_its_keys_or_is_told_how(self):
        for row, case in cases("written", "read", "listed", without=NAMES_NO_KEY):
            with self.subTest(case.line):
                done = self.exits(4 if case.instead else 0, case.run(token=lock(case.key)))
                self.assertIn(case.instead or "", done.stderr)
                self.assertEqual(case.has_written(), row["keys"] == "written" and not case.instead)

    def test_a_job_writes_other_keys_unless_its_command_always_sends_the_token(self):
        token = lock("job")
        for row, case in cases("written"):
            with self.subTest(case.line):
                sends = "token" in row["options"] and "--no-wait" not in case.line
                self.exits(4 if sends else 0, case.run(token=token))
                self.assertEqual(case.has_written(), not sends)

    def test_a_lock_in_the_way_is_named(self):
        for _, case in cases("written", "read", without=NAMES_NO_KEY):
            with self.subTest(case.line):
                token = lock(case.key)
                done = case.run("--timeout 300ms")
                if token not in done.stderr:  # The machine may have stalled.
                    done = case.run()
                self.assertNotEqual(done.returncode, 0)
                self.assertIn(token, done.stderr)

    def test_an_empty_prefix_is_taken_for_a_slip(self):
        more = {"move": "--to 1", "undo": "--since 1s"}
        for name, row in TABLE.items():
            if "prefix" in row["options"] and (row["keys"] == "written" or name in more):
                with self.subTest(name):
                    done = run(f"kvctl {name} --prefix '' --dry-run {more.get(name, '')}")
                    self.assertIn("empty", done.stderr)

    def test_a_typed_command_asks_before_a_step_that_cannot_be_undone(self):
        must("kvctl keep-history h/ --for 1h && kvctl put h/k 1", KV_CLUSTER="other")
        for line, code in QUESTIONS.items():
            words = ["KV_CLUSTER=other", "kvctl", *line.split()]
            with self.subTest(line), at_terminal(words) as (process, terminal):
                said = b""
                while b"[y/N]" not in said:
                    self.assertTrue(select.select([terminal], [], [], PATIENCE_S)[0], said)
                    said += terminal.read(4096)
                terminal.write(b"n\n")
                self.assertEqual(process.wait(PATIENCE_S), code)
        must("echo y | kvctl undo h/k && kvctl keep-history h/ --off --yes", KV_CLUSTER="other")

    def test_a_question_takes_one_line_and_only_yes_agrees(self):
        must("kvctl put {asked} 1")
        pathlib.Path("answers").write_text("yellow\ny\nn\nYes\n")
        codes = must("for _ in 1 2 3 4; do kvctl undo {asked} >&2; echo $?; done <answers")
        self.assertEqual(codes.split(), ["1", "0", "1", "0"])

    def test_an_undo_behind_a_lock_says_that_it_was_interrupted(self):
        must("kvctl put {stopped} 1")
        lock("{stopped}")
        with subprocess.Popen("kvctl undo {stopped} --yes --timeout 1m".split(), text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE) as undo:
            undo.stdout.readline()
            time.sleep(0.2)  # It then most likely pauses between two tries.
            undo.send_signal(signal.SIGTERM)
            self.assertIn("interrupted", undo.communicate(timeout=PATIENCE_S)[1])

    def test_a_delete_searches_all_redis_databases_in_one_round_trip(self):
        def seconds(line):
            return min(timeit.repeat(lambda: must(line, KV_CLUSTER="far"), number=1, repeat=3))

        start("far", "--nodes 3 --partitions 2 --zones a,b,c --delay 50ms")
        self.assertLess(seconds("kvctl delete --prefix a"), 5 * seconds("kvctl scan --prefix a"))
        must("kvctl cluster stop --dir far")

    def test_the_command_for_the_next_page_works(self):
        must("kvctl mput ann/1 1 ann/2 2")
        endpoint = json.loads(must("kvctl status -o json"))["nodes"][0]["endpoint"]
        for name in (name for name in TABLE if "after" in TABLE[name]["options"]):
            with self.subTest(name):
                first = run(f"kvctl {name} --prefix ann/ --limit 1 -o table --endpoints {endpoint} "
                            "--identity cluster/keys/user-ann.pem")
                second = must(first.stderr.partition("go on with: ")[2],
                              KV_CLUSTER="other", KV_IDENTITY="missing.pem")
                self.assertRegex(second, r"^KEY.*\nann/2 .*$")

    def test_a_commands_help_is_about_that_command(self):
        names = "|".join(TABLE)
        for name in TABLE:
            with self.subTest(name):
                text, _, options = must(f"kvctl help {name}").partition("\nOptions:\n")
                options = options.partition("\n\n")[0]
                self.assertNotRegex(options, rf"(  |; )({names})[:,] |\(({names})\)")
                self.assertTrue("deploy" in name or "deploy" not in options)
                for default in re.findall(r"--timeout\s\((\d\w+)\)", text):
                    self.assertRegex(options, f"--timeout .*default: {default}")
        self.assertRegex(must("kvctl help lock"), "--timeout TIME .*default: no limit")

    def test_a_lock_that_ends_during_a_command_stops_its_writes(self):
        for line, key, first, rest in (
                ("pipe --strict", "p", '{"op":"get","key":"p"}',
                 '{"op":"put","key":"p","value":"2"}\n{"op":"create","key":"p"}'),
                ("import - --format json", "i", '{"key":"seen","value":"1"}\n' * PIPE_ROWS,
                 '{"key":"i","value":"2"}'),
                ("begin", "b", "get free", "put b.free 2\ncommit")):
            token = lock(key)
            with self.subTest(line), subprocess.Popen(
                    ["env", f"KV_LOCK_TOKEN={token}", "kvctl", *line.split()], text=True,
                    stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as job:
                print(first, file=job.stdin, flush=True)
                if "import" not in line:
                    self.assertNotIn("failed", job.stdout.readline())
                must(f"kvctl unlock {token}")
                self.assertIn("lock", job.communicate(rest + "\n", PATIENCE_S)[1])
                self.assertEqual(job.returncode, 1 if "pipe" in line else 4)
                self.assertEqual(must(f"kvctl scan --prefix {key}"), "")

    def test_an_import_mixes_other_keys_with_those_of_a_lock_of_several_pages(self):
        older = lock("older{1..1100}")
        must("(echo key,value; printf 'many%d,1\\n' {1..2600}) >many.csv")
        self.assertEqual(must("kvctl lock many{1..2500} -- kvctl import many.csv"),
                         "stored 2600 rows, 0 failed")
        must(f"kvctl unlock {older}")

    def test_a_write_that_cannot_carry_the_token_does_not_wait_for_its_own_lock(self):
        lease = must("kvctl session open --ttl 10m")
        for mode, fields in (("", dict(op="put", key="own", value="1", session=lease)),
                             ("", dict(op="mput", pairs={"own": "1", "own2": "1"})),
                             ("--shared", dict(op="put", key="own", value="1"))):
            with self.subTest(fields):
                answer = self.exits(1, run(f"kvctl lock own {mode} -- kvctl pipe {as_input(**fields)}")).stdout
                self.assertEqual(json.loads(answer)["error"], "LOCKED")
                self.exits(3, run("kvctl get own"))

    def test_a_holder_reads_its_keys_ttl(self):
        must("kvctl put timed 1 --ttl 1h")
        self.assertRegex(must("kvctl lock timed -- kvctl ttl timed"), r"^3\d{6}ms$")
        self.exits(3, run("kvctl lock time -- kvctl ttl time"))

    def test_a_job_may_write_where_its_lock_is_unknown(self):
        for options in "--cluster other", "--identity cluster/keys/user-ann.pem":
            must(f"kvctl lock copy -- kvctl create ann/copy {options}")

    def test_advice_after_a_write_in_doubt_does_not_rely_on_a_read(self):
        lock("doubt1")
        done = self.exits(6, run("kvctl delete doubt1 doubt2"))
        self.assertIn("repeat only a write that is safe to run twice", done.stderr)
