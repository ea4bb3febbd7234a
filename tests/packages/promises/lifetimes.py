"""How long keys last."""
import json
import time

from harness import exchange
from rig import kvctl, until
from scenarios import same

from . import LINES, PACKAGES, Promise, without
from .fronts import refused

CLUSTER = ("--nodes", 1, "--partitions", 3)
LONG_S = 3600
# Each column writes its keys, and finds them, within this time.
BRIEF_S = 4

ASKED = Promise("A write changes no lifetime that it was not asked to.")
GONE = Promise("A key whose time has passed is gone.")


def lifetimes(stage, names):
    """Give each key's lifetime as "none", "ttl" or "lease"."""
    answers = [json.loads(kvctl("ttl", stage.prefix + name, "-o", "json")) for name in names]
    return ["lease" if answer["session"] else "none" if answer["ttl_ms"] is None else "ttl" for answer in answers]


def end(stage, lease):
    same(exchange(stage.gate.http, "DELETE", "/v1/leases/" + lease)[0], 200)


@ASKED.holds_in()
def a_step_gives_its_ttl_to_its_own_key_only(stage):
    front, (a, b, c, d) = stage.front, (stage.prefix + name for name in "abcd")
    front.put(b, "1")
    front.put(d, "x", ttl=LONG_S)
    same(front.txn([["put", a, "new", {"ttl": LONG_S}], ["incr", b, 1], ["incr", c, 5, {"ttl": LONG_S}], ["append", d, "y"], ["get", d]]),
         [None, "2", "5", None, "xy"])
    same(lifetimes(stage, "abcd"), ["ttl", "none", "ttl", "ttl"])
    front.incr(c)
    front.put(a, "newer", keep_ttl=True) if stage.column != "libkv" else front.txn([["replace", a, "newer"]])
    front.incr(b, ttl=LONG_S)
    front.put(d, "plain")
    same(lifetimes(stage, "abcd"), ["ttl", "ttl", "ttl", "none"])


@ASKED.holds_in(without("redis"))
def a_counter_outlasts_the_leases_of_the_keys_beside_it(stage):
    front, (writer, reader, opens) = stage.front, (stage.prefix + name for name in ("writer", "reader", "opens"))
    first, second = front.lease(), front.lease()
    steps = [["put", writer, "w", {"lease": first}], ["put-if-absent", reader, "r", {"lease": second}], ["incr", opens, 1]]
    same(front.txn(steps), [None, None, "1"])
    end(stage, first)
    until(lambda: stage.rows() == {"reader": "r", "opens": "1"})
    with refused("(?i)lease|session"):
        front.txn([steps[0], steps[2]])
    end(stage, second)
    until(lambda: stage.rows() == {"opens": "1"})


@ASKED.holds_in(without("redis"))
def a_lifetime_for_all_keys_is_refused_beside_a_step_that_keeps_its_own(stage):
    front, (a, b) = stage.front, (stage.prefix + name for name in "ab")
    front.put(b, "1")
    for lifetime in ({"ttl": LONG_S}, {"lease": front.lease()}):
        for step in [["incr", b, 1], ["append", b, "1"]] + [["replace", b, "2"]] * (stage.column == "libkv"):
            with refused(f"{next(iter(lifetime))}="):
                front.txn([["put", a, "new"], step], **lifetime)
    same([stage.rows(), lifetimes(stage, "b")], [{"b": "1"}, ["none"]])
    front.txn([["put", a, "new"], ["put", b, "1"]], ttl=LONG_S)
    same(front.txn([["delete", a], ["get", a], ["incr", b, 1]], **lifetime)[1:], [None, "2"])
    same(lifetimes(stage, "b"), ["lease"])


@ASKED.holds_in(["kvctl", *LINES, "http", *PACKAGES])
def a_key_that_replaces_a_range_may_have_its_own_ttl(stage):
    a, b, count = stage.prefix + "in/a", stage.prefix + "in/b", stage.prefix + "n"
    stage.front.mput([a, b], "old")
    steps = [["delete-range", stage.prefix + "in/", stage.prefix + "in0"], ["put", a, "new", {"ttl": LONG_S}], ["incr", count, 1]]
    same(stage.front.txn(steps)[1:], [None, "1"])
    same([stage.rows(), lifetimes(stage, ["in/a", "n"])], [{"in/a": "new", "n": "1"}, ["ttl", "none"]])


@ASKED.holds_in(["http"])
def a_repeat_and_a_failure_name_the_steps_as_they_were_written(stage):
    def send(steps, **headers):
        return json.loads(exchange(stage.gate.http, "POST", "/v1/txn", json.dumps({"ops": steps}), {"Content-Type": "application/json", **headers})[1])

    a, b = stage.prefix + "a", stage.prefix + "b"
    steps = [["incr", a, {"ttl": "1h"}], ["put", b, "text", {"lease": stage.front.lease()}], ["incr", a, 2]]
    for _ in range(2):
        same(send(steps, **{"Idempotency-Key": stage.prefix})["rows"], [[a, "1"], [b, None], [a, "3"]])
    same(send([*steps, ["incr", b, {"ttl_ms": 5}]])["step"], {"branch": "ops", "index": 3, "key": b})


@ASKED.holds_in(["kvctl", *LINES, "http", "redis", "python", "asyncio", "javascript"])
def a_ttl_of_zero_is_refused(stage):
    key = stage.prefix + "key"
    writes = [lambda: stage.front.put(key, "", ttl=0)]
    if stage.column != "redis":
        writes += [lambda: stage.front.txn([["put", key, ""]], ttl=0), lambda: stage.front.txn([["put", key, "", {"ttl": 0}]])]
    if stage.column in (*LINES, "http"):
        writes += [lambda ttl=ttl: stage.front.ask("txn", ops=[["put", key, ""]], ttl=ttl) for ttl in (0, "0", 0.0)]
    for write in writes:
        with refused("(?i)ttl|expire"):
            write()
    same(stage.rows(), {})


@ASKED.holds_in(["go"])
def a_ttl_without_its_unit_is_refused(stage):
    front, key = stage.front, stage.prefix + "key"
    for ttl in (3600e-9, 2592000e-9, 2591999e-9):
        for write in (lambda: front.put(key, "", ttl=ttl), lambda: front.mput([key], "", ttl=ttl), lambda: front.txn([["put", key, "", {"ttl": ttl}]]),
                      lambda: front.ask("script", lines=[{"op": "put", "key": key, "ttl": ttl}]), lambda: front.ask("lease", ttl=ttl),
                      lambda: front.ask("lock", keys=[key], ttl=ttl)):
            with refused("nanoseconds"):
                write()


def write_brief_keys(stage):
    """Set a TTL in each way. Return the keys, and a time by which all TTLs have passed."""
    front, keys = stage.front, [stage.prefix + name for name in "abcde"]
    stage.together(lambda: None)
    front.put(keys[0], "1", ttl=BRIEF_S)
    front.mput(keys[1:3], "1", ttl=BRIEF_S)
    front.incr(keys[3], ttl=BRIEF_S)
    front.txn([["put", keys[4], "1", {"ttl": BRIEF_S}]])
    return keys, time.time() + BRIEF_S


def await_time(unix_time):
    until(lambda: time.time() > unix_time + 0.5, pause_s=0.05)  # A plain read may see a key for a moment after its time.


def expect_gone(stage, keys):
    same([stage.front.items(stage.prefix), stage.front.get(keys[0]), stage.front.mget(keys)], [[], None, [None] * len(keys)])


@GONE.holds_in()
def no_key_comes_back_after_an_outage_an_import_or_a_restore(stage):
    export, backup = (f"{stage.case.work}/{name}" for name in ("export.jsonl", "backup.kvb"))

    def save_and_pause():
        kvctl("export", export)
        kvctl("backup", backup)
        kvctl("cluster", "pause", 1)

    def restore():
        kvctl("cluster", "destroy")
        kvctl("restore", backup, "--nodes=1", "--timeout=60s")
        stage.case.connect()

    keys, passed = write_brief_keys(stage)
    stage.together(save_and_pause)
    await_time(passed)
    stage.together(lambda: kvctl("cluster", "resume", 1))
    expect_gone(stage, keys)
    stage.together(lambda: kvctl("import", export, "--lease-ttl=1h"))
    expect_gone(stage, keys)
    stage.together(restore)
    stage.front = stage.another_front()
    expect_gone(stage, keys)


@GONE.holds_in()
def a_shared_lock_keeps_no_key_readable(stage):
    keys, passed = write_brief_keys(stage)
    same(exchange(stage.gate.http, "POST", "/v1/locks", json.dumps({"keys": keys, "shared": True, "ttl": 600}))[0], 201)
    await_time(passed)
    expect_gone(stage, keys)
