"""Scenarios of transactions on busy keys, in the form of those in scenarios.py."""
# Tests TU11 of kv_tx_turns.c.
import concurrent.futures
import re
import threading
import time

from scenarios import before, fails, same


def a_slow_transaction_commits_within_ten_attempts_beside_a_steady_writer(stage):
    relay, key, is_over = stage.relay(), stage.prefix + "busy", threading.Event()
    client = stage.client(relay)

    def write():
        count = 0
        while not is_over.wait(0.01):
            stage.txn(["incr", key])
            count += 1
        return count

    relay.on('"put"', *[before(lambda: time.sleep(0.1))] * 10)
    with concurrent.futures.ThreadPoolExecutor(1) as threads:
        writes = threads.submit(write)
        try:
            client.script(lines=[{"op": "add", "keys": [key], "amounts": [1000]}])
        finally:
            is_over.set()
    runs = client.next("runs")
    same([stage.rows(), runs <= 10], [{"busy": str(1000 + writes.result())}, True])
    same(sum("Kv-Turn" in seen.headers for seen in relay.seen), runs - 1)


def a_crowd_in_line_needs_one_more_attempt_each_and_a_reader_takes_no_turn(stage):
    relay, keys = stage.relay(), [stage.prefix + name for name in "ab"]
    client = stage.client(relay)
    client.spawn(lines=[{"op": "script", "lines": [{"op": "add", "keys": keys[:1], "amounts": [1]}]}] * 20)
    runs = [client.next("runs") for _ in range(20)]
    same([stage.rows(), max(runs) <= 4], [{"a": "20"}, True])
    relay.seen.clear()
    same(client.script(lines=[{"op": "get", "key": key} for key in reversed(keys)]), [None, "20"])
    same(relay.count("/v1/turns"), 0)


def the_last_conflict_names_the_key_that_has_changed(stage):
    relay, keys = stage.relay(), [stage.prefix + name for name in "abcde"]
    hasty = stage.client(relay, timeout=0.001)
    relay.on('"put"', before(lambda: stage.txn(["incr", keys[3]])))
    fails(hasty.add(keys=keys, amounts=[1] * 5), "Conflict", "CONFLICT")
    text = hasty.next("text")
    assert re.search(rf"""\(the key b?['"]{re.escape(keys[3])}['"]\).*a guarded [tT]xn""", text), text


QUICK = [
    a_slow_transaction_commits_within_ten_attempts_beside_a_steady_writer,
    a_crowd_in_line_needs_one_more_attempt_each_and_a_reader_takes_no_turn,
    the_last_conflict_names_the_key_that_has_changed,
]
