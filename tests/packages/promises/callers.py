"""What a caller can rely on, and what it leaves behind."""
import concurrent.futures
import contextlib
import http.client
import json
import os
import socket
import subprocess
import threading

from harness import PATIENCE_S, ROOT, exchange, kill
from rig import Gate, Wire, kvctl, ordered_commands, pack, place, program, until
from scenarios import same

from . import COLUMNS, LINES, PACKAGES, Promise, without
from .fronts import FRONTS, TIMEOUT, refused

CLUSTER = ("--nodes", 3, "--partitions", 4, "--tags")
ONE_AT_A_TIME = threading.Lock()

GONE = Promise("A caller that has gone holds nothing.")
ORDER = Promise("One connection keeps each key's order.")
GUARD = Promise("A guard is never dropped.")
SCRIPT = Promise("A Redis script does not fail for a conflict.")
ELECTION = Promise("An election takes about a second.")
STAYS = Promise("An acknowledged value stays.")
IDENTITY = Promise("An empty identity is never replaced by another.")

ORDER.exempt(["kvctl"], "Each command is a process, which ends with its answer.")
ORDER.exempt(PACKAGES, "Concurrent calls of a package are independent callers.")
GUARD.exempt(["libkv"], "A zero field of a kv_op is an omitted one. system.increments gives kv_tx_use_lock a zero token.")
GUARD.exempt(["redis"], "Its conditions are words of a command, and an empty word is a value.")
SCRIPT.exempt(without("redis"), "Only Redis has such scripts.")
ELECTION.exempt(COLUMNS, "Only nodes elect. system.thin_line times that, and the next write, beside a full line.")
STAYS.exempt(without("kvctl"), "Only kvctl puts a file of procedures in use.")
IDENTITY.exempt(["http_pipe", "zeromq", "redis", *PACKAGES], "They have no identity file. The column http starts their gateway.")


def set_up(case):
    kvctl("procedures", "load", ROOT / "docs/examples/jobs.lua", TIMEOUT)


def lead_all(node):
    for group in range(5):
        until(lambda: subprocess.run([program("kvctl"), "leader", "transfer", str(group), "--to", str(node)], capture_output=True).returncode == 0)


def begin_to_take(stage, tag):
    """Send a waiting call, and return the process that waits for it at the nodes."""
    take = {"tag": tag, "procedure": "jobs.take", "wait_ms": 60000}
    if stage.column == "kvctl":
        stage.process = subprocess.Popen([program("kvctl"), "call", tag, "jobs.take", "--wait=60s"])
        stage.own(stage.process)
        return stage
    if stage.column not in ("libkv", "kvctl_pipe"):
        stage.gate = Gate("--timeout=30s")
        stage.own(stage.gate.process)
    front = FRONTS[stage.column](stage)
    if stage.column in ("libkv", *PACKAGES):
        front.driver.begin("wait_call", key=tag, procedure="jobs.take", wait=60)
    elif stage.column == "kvctl_pipe":
        print(json.dumps({"op": "call", **take}), file=front.process.stdin, flush=True)
    elif stage.column == "zeromq":
        front.socket.send_json({"op": "call", **take})
    elif stage.column == "redis":
        front.wire.send(pack("kv.call", tag, "jobs.take", "", "wait", 60000))
    else:
        connection = stage.enter_context(contextlib.closing(http.client.HTTPConnection(*place(stage.gate.http))))
        path, body = ("/v1/call", take) if stage.column == "http" else ("/v1/pipe", {"op": "call", **take})
        connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
    return front.driver if stage.column == "libkv" else front if stage.column == "kvctl_pipe" else stage.gate


@GONE.holds_in()
def a_killed_taker_gets_no_job_from_a_new_leader(stage):
    tag = "{%s}" % stage.column
    stage.together(lambda: lead_all(1))
    with ONE_AT_A_TIME:
        before = ordered_commands()
        taker = begin_to_take(stage, tag)
        until(lambda: ordered_commands() > before)
    stage.together(lambda: None)
    kill(taker)
    stage.together(lambda: lead_all(2))
    kvctl("call", tag, "jobs.give", 7, TIMEOUT)
    same(kvctl("call", tag, "jobs.take", TIMEOUT, check=False), "7")


def read_after_write(stage, keys):
    """Send a put and a get of each key without waiting, and return what the gets have read."""
    if stage.column == "libkv":
        return stage.front.ask("pipeline", keys=keys, value="new")
    if stage.column == "redis":
        stage.front.wire.send(b"".join(pack("set", key, "new") + pack("get", key) for key in keys))
        return [stage.front.wire.read()[1:].decode() for _ in 2 * keys][1::2]
    if stage.column == "http":
        connection = stage.enter_context(socket.create_connection(place(stage.gate.http)))
        head = "/v1/keys/%s HTTP/1.1\r\nHost: localhost\r\n"
        connection.sendall("".join(f"PUT {head % key}Content-Length: 3\r\n\r\nnewGET {head % key}\r\n" for key in keys).encode())
        answers = stage.enter_context(connection.makefile("rb"))
        return [answers.readline() and answers.read(int(http.client.parse_headers(answers)["Content-Length"])).decode() for _ in 2 * keys][1::2]
    pairs = (({"op": "put", "key": key, "value": "new"}, {"id": key, "op": "get", "key": key}) for key in keys)
    return [answer["result"] for answer in stage.front.send(*(each for pair in pairs for each in pair)) if answer["id"]]


@ORDER.holds_in(["libkv", *LINES, "http", "redis"])
def a_get_sees_the_put_that_was_sent_before_it(stage):
    same(read_after_write(stage, [f"{stage.prefix}{number}" for number in range(40)]), ["new"] * 40)


@GUARD.holds_in(without("libkv", "redis"))
def a_write_whose_guard_is_nothing_changes_nothing(stage):
    front, key = stage.front, stage.prefix + "key"
    put, txn = {"key": key, "value": "new"}, {"ops": [["put", key, "new"]]}
    front.put(key, "old")
    if stage.column in PACKAGES:
        slips = [("put", {**put, "if_version": None}), ("delete", {"key": key, "if_version": None}),
                 ("txn", {"then": txn["ops"], "guards": None})]
        if stage.column == "go":
            # Its version is a string, and an empty one is a condition that fails. Its driver passes nil for a hold of this name.
            slips = [("put", {**put, hold: "none"}) for hold in ("lock", "lease")] + [("delete", {"key": key, "lock": "none"})]
            slips += [("txn", {"then": txn["ops"], hold: "none"}) for hold in ("lock", "lease", "leader")]
        for op, fields in slips:
            with refused("None|undefined|null|nil"):
                front.ask(op, **fields)
    elif stage.column == "kvctl":
        for option in ("--token", "--lease"):
            with refused(option):
                front.run("put", key, "new", option, "")
        for words in (["put", key, "new"], ["delete", "--prefix", key]):
            same(subprocess.run([program("kvctl"), *words], env={**os.environ, "KV_LOCK_TOKEN": ""}, capture_output=True).returncode, 2)
    else:
        for field in ("guards", "lock_token", "lease", "session"):
            for nothing in (None, ""):
                with refused(field):
                    front.ask("txn", **txn, **{field: nothing})
    if stage.column == "kvctl_pipe":
        answer = kvctl("pipe", "--no-strict", input=json.dumps({"op": "put", **put, "lease": None}))
        same(json.loads(answer)["status"], "failed")
    if stage.column == "http":
        for parameter in ("lock_token", "lease"):
            with refused("lock token or lease"):
                front.request("PUT", "/v1/key", "new", key=key, **{parameter: ""})
        for header, status in (("If-Match", 412), ("If-None-Match", 400)):
            same(exchange(stage.gate.http, "PUT", "/v1/keys/" + key, "new", {header: ""})[0], status)
    same(front.get(key), "old")


@SCRIPT.holds_in(["redis"])
def a_script_commits_although_its_keys_depend_on_a_busy_one(stage):
    scripts = ("local n = redis.call('get', KEYS[1]) for i = 1, 60 do redis.call('set', KEYS[1] .. n .. ':' .. i, 1) end",
               "redis.call('set', KEYS[1] .. 'count', #redis.call('keys', KEYS[1] .. '-*'))")
    key, rival, ended = stage.prefix + "n", Wire(stage.case.started["redis"]), threading.Event()

    def write():
        while not ended.is_set():
            rival("set", f"{key}-{int(rival('incr', key)[1:])}", 1)

    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        writing = thread.submit(write)
        try:
            until(lambda: stage.front.get(key))
            for script in scripts * 6:
                stage.front.ask("eval", script, 1, key)
        finally:
            ended.set()
    writing.result()


@STAYS.holds_in(["kvctl"])
def a_procedure_with_a_static_counter_is_not_put_in_use(stage):
    source = """#include "kv_procedure.h"
        static void count(kv_call *call) { static int runs; kv_call_put(call, "runs", kv_call_decimal(call, ++runs)); }
        KV_PROCEDURES({"count", count});"""
    built = stage.case.work + "/counter.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-I", ROOT / "partition/calls", "-o", built, "-x", "c", "-"], input=source, text=True, check=True)
    subprocess.run(["install", "-D", "-t", os.environ["KV_CLUSTER"] + "/procedures", built], check=True)
    with refused("static variable 'runs'"):
        stage.front.run("procedures", "use", "counter")


@IDENTITY.holds_in(["libkv", "kvctl", "kvctl_pipe", "http"])
def a_program_with_an_empty_identity_does_not_run(stage):
    kvgate = [program("kvgate"), "--http", "127.0.0.1:0"]
    commands = {"libkv": [stage.command, [program("kvbench"), "run", "-n", "2"]],
                "kvctl": [[program("kvctl"), "get", "key"], [program("kvctl"), "cluster", "start", "--dir", stage.case.work + "/never"]],
                "kvctl_pipe": [[program("kvctl"), "pipe"]], "http": [kvgate]}[stage.column]
    runs = [(command, {"KV_IDENTITY": ""}) for command in commands]
    runs += [([*command, "--identity="], {}) for command in {"kvctl": commands[:1], "http": [kvgate, [program("kvd"), "--dev"]]}.get(stage.column, [])]
    for command, variables in runs:
        done = subprocess.run(command, env={**os.environ, **variables}, input="", capture_output=True, text=True, timeout=PATIENCE_S)
        same((done.returncode != 0, "empty" in done.stderr), (True, True))
