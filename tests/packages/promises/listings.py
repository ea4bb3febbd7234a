"""Listings, and deletions by prefix."""
import concurrent.futures
import contextlib
import itertools
import json
import subprocess
import threading

from harness import exchange
from rig import Wire, kvctl, program
from scenarios import before, events, same

from . import LINES, PACKAGES, Promise, without
from .fronts import TIMEOUT, refused

# One node would read all partitions in one step.
CLUSTER = ("--nodes", 3, "--partitions", 2, "--zones", "a,b,c", "--delay", "4ms")
# More than one page lies between the two ends, and so do the gateway's own keys in a listing of everything.
ROWS = 1500
LISTINGS = 4

MOMENT = Promise("One listing shows one moment.")
SUCCEEDS = Promise("A listing succeeds beside writers.")
ENDS = Promise("A listing does not begin again for ever.")
PREFIX = Promise("A deletion by prefix leaves no key that was meant.")


def set_up(case):
    rows = [f"moving/m/{i:04}" for i in range(ROWS)]
    kvctl("mput", *(word for key in [*rows, "moving/a/0"] for word in (key, "x")), TIMEOUT)
    case.renames = itertools.count()


def rename(case, stop):
    """One key keeps jumping from one end of the range to the other, under ever new names."""
    with subprocess.Popen([program("kvctl"), "pipe", TIMEOUT], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as pipe:
        while not stop.is_set():
            number = next(case.renames)
            old, new = (f"moving/{'az'[each % 2]}/{each}" for each in (number, number + 1))
            print(json.dumps({"op": "txn", "ops": [["delete", old], ["put", new, "x"]]}), file=pipe.stdin, flush=True)
            same(json.loads(pipe.stdout.readline())["status"], "ok")


@contextlib.contextmanager
def beside_renames(stage):
    stop = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as threads:
        writers = []
        stage.together(lambda: writers.append(threads.submit(rename, stage.case, stop)))
        try:
            yield
            stage.together(lambda: None)
        finally:
            stop.set()
        for writer in writers:
            writer.result()


@MOMENT.holds_in()
def a_key_that_is_renamed_is_listed_once(stage):
    with beside_renames(stage):
        same([len(stage.front.items("moving/")) for _ in range(LISTINGS)], [ROWS + 1] * LISTINGS)


@MOMENT.holds_in(PACKAGES)
def a_later_page_is_of_the_first_moment_and_the_snapshot_is_closed(stage):
    relay, keys = stage.relay(), [f"{stage.prefix}{i:04}" for i in range(1001)]
    stage.txn(*(["put", key, "old"] for key in keys))
    relay.on("cursor=", before(lambda: stage.txn(["put", keys[-1], "new"])))
    same([(entry["key"], entry["value"]) for entry in stage.client(relay).items(prefix=stage.prefix)], [(key, "old") for key in keys])
    same([relay.script, relay.seen[-1].line.split("/")[:3]], [[], ["DELETE ", "v1", "snapshots"]])


@MOMENT.holds_in(["kvctl", "http", "redis"])
def counts_and_levels_have_that_key_once(stage):
    front = stage.front

    def listing(**query):
        return json.loads(front.request("GET", "/v1/keys", prefix="moving/", **query))

    counts = {"kvctl": [lambda: front.run("scan", "--prefix=moving/", "--count-only")["result"],
                        lambda: front.run("du", "moving/")["keys"],
                        lambda: len(front.run("ls", "moving/", "--separators=:")["result"])],
              "http": [lambda: listing(count=True)["result"], lambda: len(listing(delimiter=":", limit=2 * ROWS)["result"])],
              "redis": [lambda: int(front.ask("dbsize"))]}[stage.column]
    wanted = [count() for count in counts]
    assert stage.column == "redis" or set(wanted) == {ROWS + 1}, wanted
    with beside_renames(stage):
        for _ in range(LISTINGS):
            same([count() for count in counts], wanted)


@MOMENT.holds_in(LINES)
def a_scan_around_the_gateways_keys_keeps_its_place_among_writes(stage):
    stage.together(lambda: stage.case.enterContext(in_database(stage, 1, "elsewhere")))
    key = "zz/" + stage.prefix
    answers = stage.front.send({"op": "put", "key": key, "value": "before"}, {"id": 1, "op": "scan", "limit": 100000},
                               {"op": "put", "key": key, "value": "after"})
    scan, = (answer for answer in answers if answer["id"] == 1)
    same((dict(scan["result"])[key], sorted(scan)), ("before", sorted(stage.front.ask("scan", limit=1))))


@MOMENT.holds_in(["kvctl", "http"])
def a_loose_listing_has_each_key_that_stays(stage):
    with beside_renames(stage):
        if stage.column == "kvctl":
            names = stage.front.run("ls", "moving/", "--separators=:", "--no-snapshot")["result"]
        else:
            page = stage.front.request("GET", "/v1/keys", prefix="moving/", limit=2 * ROWS, snapshot="none", versions=True)
            names = [key for key, _ in json.loads(page)["result"]]
    same(sum("/m/" in name for name in names), ROWS)


@SUCCEEDS.holds_in()
def listings_of_a_busy_range_and_of_a_quiet_one_succeed(stage):
    """tests/gate/test_listings.py shows that many of them hold little while they wait, and has the crowds and the long distances."""
    stage.front.put(stage.prefix + "quiet", "1")
    with beside_renames(stage):
        for _ in range(LISTINGS):
            assert len(stage.front.items("moving/a/")) <= 1
            same(stage.front.items(stage.prefix), [(stage.prefix + "quiet", "1")])


ENDS.exempt(without(*PACKAGES), "Only a package lists again by itself when a listing breaks off.")


@ENDS.holds_in(PACKAGES)
def a_watch_whose_listing_keeps_breaking_off_fails_with_the_cause(stage):
    relay = stage.relay()
    row = 'data: {"event": "row", "key": "a", "value": ""}\n\n'
    relay.on("/v1/watch", events(row), events(row), events(row + 'id: t1\ndata: {"event": "listed"}\n\nid: \ndata: {"event": "gap"}\n\n'),
             events(row), events("\n"), events(row), events(row + "reason: SNAPSHOT_TOO_OLD: it is lost\n\n"))
    client = stage.client(relay)
    client.watch(prefix="", listing=True)
    wanted = [*3 * ["reset", "row"], "listed", "reset", "row", "reset", *2 * ["reset", "row"], "Unavailable"]
    same([client.next("event")["event"] for _ in wanted], wanted)


PREFIX.exempt(without("kvctl", "http"), "It deletes a range by its bounds, or not at all, and takes no prefix.")


@contextlib.contextmanager
def in_database(stage, database, key):
    """Yield a function that tells whether the key is still in that Redis database."""
    wire = Wire(stage.gate.redis)
    with wire.socket, wire.file:
        same([wire("select", database), wire("set", key, "1")], [b"+OK"] * 2)
        yield lambda: wire("exists", key) == b":1"


def delete_prefix(stage, prefix, is_atomic, *choices):
    if stage.column == "kvctl":
        options = ["--" + name.replace("_", "-") for name in (*choices, *["atomic"] * is_atomic)]
        return stage.front.run("delete", "--prefix", prefix, *options)["deleted"]
    return json.loads(stage.front.request("DELETE", "/v1/keys", prefix=prefix, atomic=str(is_atomic), **dict.fromkeys(choices, True)))["result"]


@PREFIX.holds_in(["kvctl", "http"])
def a_pattern_is_refused(stage):
    for is_atomic in True, False:
        stage.front.mput([stage.prefix + "a", stage.prefix + "*a"], "1")
        with refused("not a pattern.*literal"):
            delete_prefix(stage, stage.prefix + "*", is_atomic)
        same((delete_prefix(stage, stage.prefix + "*", is_atomic, "literal"), stage.rows()), (1, {"a": "1"}))


@PREFIX.holds_in(["kvctl", "http"])
def keys_in_other_redis_databases_need_a_choice(stage):
    for is_atomic in True, False:
        with in_database(stage, 15, stage.prefix + "b") as exists:
            stage.front.put(stage.prefix + "a", "1")
            with refused("Redis database 15.*with.databases.*skip.databases"):
                delete_prefix(stage, stage.prefix, is_atomic)
            same((delete_prefix(stage, stage.prefix, is_atomic, "skip_databases"), exists()), (1, True))
            stage.front.put(stage.prefix + "a", "1")
            same((delete_prefix(stage, stage.prefix, is_atomic, "with_databases"), exists(), stage.rows()), (2, False, {}))


@PREFIX.holds_in(["http"])
def a_repeated_deletion_of_all_databases_gets_its_first_answer(stage):
    with in_database(stage, 2, stage.prefix + "b"):
        path = f"/v1/keys?prefix={stage.prefix}&with_databases=true"
        answers = [exchange(stage.gate.http, "DELETE", path, headers={"Idempotency-Key": "all-databases"}) for _ in range(2)]
    same([json.loads(body)["result"] for _, body, _ in answers], [1, 1])
