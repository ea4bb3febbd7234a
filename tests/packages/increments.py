"""Scenarios of tx.incr, in the form of those in scenarios.py."""
import re

from rig import until
from scenarios import before, fails, lose_answer, same


def incr(key, by):
    return {"op": "incr", "key": key, "by": str(by)}


def put(key, value, **lifetime):
    return {"op": "put", "key": key, "value": value, **lifetime}


def an_increment_conflicts_only_if_its_key_is_read(stage):
    relay, (a, b, c) = stage.relay(), (stage.prefix + name for name in "abc")
    client = stage.client(relay)
    rival = before(lambda: stage.txn(["incr", b, 100]))
    for read, result, runs in (({"op": "get", "key": a}, None, 1),
                               ({"op": "mget", "keys": [b, b, c]}, ["103", "103", "0"], 2),
                               ({"op": "items"}, [[b, "103"], [c, "0"]], 2),
                               ({"op": "items", "limit": 1}, [[b, "103"]], 2),
                               ({"op": "items", "limit": 1, "reverse": True}, [[c, "0"]], 2),
                               ({"op": "items", "start": c, "reverse": True}, [[c, "0"]], 1)):
        stage.txn(["delete", b], ["delete", c])
        relay.on('"incr"', rival)
        lines = [incr(b, 5), incr(b, -2), incr(c, 0), read, incr(b, 2**60)]
        same(client.script(lines=lines, prefix=stage.prefix), [None, None, None, result, None])
        same([client.next("runs"), stage.rows()], [runs, {"b": str(2**60 + 103), "c": "0"}])
    relay.on('"incr"', lose_answer)
    same([client.script(lines=[incr(c, 1)]), stage.rows()["c"]], [[None], "1"])


def an_increment_combines_with_other_writes_as_if_each_ran_alone(stage):
    client, keys = stage.client(), [stage.prefix + name for name in "abcdefg"]
    a, b, c, d, e, f, g = keys
    stage.txn(*(step for key in keys for step in (["put", key, "10"], ["expire", key, 600])))
    lines = [incr(a, 1), put(b, "1"), incr(b, 1), put(c, "2", ttl=600), incr(c, 1),
             {"op": "delete", "key": d}, incr(d, 4), incr(e, 1), put(e, "5"),
             incr(f, 1), put(f, "6", keep_ttl=True), incr(g, 1), {"op": "delete", "key": g}]
    values = ["11", "2", "3", "4", "5", "6"]
    same(client.script(lines=[*lines, {"op": "mget", "keys": keys}])[-1], [*values, None])
    same(stage.rows(), dict(zip("abcdef", values)))
    same([key for key in keys[:-1] if client.get(key=key)["expires"]], [a, c, f])


def a_failed_increment_names_its_key_and_changes_nothing(stage):
    relay, (key, other) = stage.relay(), (stage.prefix + name for name in ("total", "other"))
    client = stage.client(relay)

    def check(lines, code):
        rows = stage.rows()
        fails(client.script(lines=[incr(other, 1), *lines], prefix=stage.prefix), "Conflict", code)
        same([key in client.next("text"), stage.rows()], [True, rows])

    cases = [(value, -1, "NOT_A_NUMBER") for value in ("", "01", "-0", "+1", "1\n", str(2**63))]
    for value, by, code in [*cases, (str(2**63 - 1), 1, "OVERFLOW"), (str(-2**63), -1, "OVERFLOW")]:
        check([put(key, value), incr(key, by)], code)
        stage.txn(["put", key, value])
        check([incr(key, by)], code)
        for read in {"op": "get", "key": key}, {"op": "items"}:
            check([incr(key, by), read, put(key, "0")], code)
    check([incr(key, 2**62), incr(key, 2**62)], "OVERFLOW")
    relay.on('"incr"', lose_answer)
    fails(client.script(lines=[incr(other, 1), incr(key, -1)]), "Conflict", "OVERFLOW")
    assert key in client.next("text")


def the_advice_after_endless_conflicts_works(stage):
    relay, (total, new) = stage.relay(), (stage.prefix + name for name in ("total", "new"))
    hasty, client = stage.client(relay, timeout=0.001), stage.client()
    relay.on('"put"', *[before(lambda: stage.txn(["incr", total, 1]))] * 100)
    until(lambda: hasty.add(keys=[total], amounts=[1])["code"] == "CONFLICT" or not hasty.next("text"))
    assert re.search(r"tx\.[iI]ncr.*procedure.*known beforehand, lock", hasty.next("text"))
    lock = client.lock(keys=[total], ttl=600)
    same(client.script(lines=[incr(total, 1)], lock=lock), [None])
    fails(client.script(lines=[incr(total, 1), put(new, "")], lock=lock), "Lost", "LOCK_LOST")
    assert f"does not cover the key '{new}'" in client.next("text")
    client.release(lock=lock)


QUICK = [
    an_increment_conflicts_only_if_its_key_is_read,
    an_increment_combines_with_other_writes_as_if_each_ran_alone,
]
ALL = [
    *QUICK,
    a_failed_increment_names_its_key_and_changes_nothing,
    the_advice_after_endless_conflicts_works,
]
