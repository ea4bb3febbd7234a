"""What the guide's page of guarantees promises."""
import concurrent.futures
import os
import pathlib
import shutil
import threading
import unittest

from rig import kvctl, program, until
from scenarios import same

from . import COLUMNS, Promise
from .fronts import Failed

CLUSTER = ("--nodes", 3, "--partitions", 2)

LINEARIZABLE = Promise("Commands are linearizable.")
DURABLE = Promise("An acknowledged write is on the disks of a majority.")
ONCE = Promise("A write never executes twice")
SERVES = Promise("A group serves while two of its three replicas can reach each other.")
CLOCKS = Promise("None of this depends on clocks.")
READABLE = Promise("Data stay readable")

READABLE.exempt(COLUMNS, "Only nodes read stored formats. The tests compat.stored.* open those of each release.")


def cluster(*words):
    kvctl("cluster", *words, *["--timeout=60s"] * (words[0] == "restart"))


@LINEARIZABLE.holds_in()
def a_read_sees_each_acknowledged_write_and_never_half_of_a_transaction(stage):
    keys, other = [stage.prefix + name for name in "abcdef"], stage.another_front()
    stage.front.mput(keys, "0")

    def write():
        for number in range(1, 16):
            other.txn([["incr", key, 1] for key in keys])
            acknowledged.append(number)

    acknowledged = [0]
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        writing, seen = thread.submit(write), 0
        while seen < 15:
            if writing.done():
                writing.result()
            least = max(seen, acknowledged[-1])
            values = stage.front.mget(keys)
            seen = int(values[0])
            assert set(values) == {values[0]} and seen >= least, (values, least)


@CLOCKS.holds_in()
def that_also_holds_while_the_leader_has_a_wrong_clock(stage):
    def lead_with_wrong_clock():
        clock = pathlib.Path(stage.case.work) / "clock"
        clock.write_bytes((365 * 86400).to_bytes(8, "little"))
        kvctl("cluster", "restart", 1, "--timeout=60s", env={**os.environ, "LD_PRELOAD": shim, "CLOCK_SHIM": str(clock)})
        stage.case.addCleanup(cluster, "restart", 1)
        kvctl("leader", "transfer", 1, "--to=1", "--timeout=60s")

    if not os.path.exists(shim := program("libclock_shim.so")):
        raise unittest.SkipTest("a build with a sanitizer cannot preload a library")
    stage.together(lead_with_wrong_clock)
    a_read_sees_each_acknowledged_write_and_never_half_of_a_transaction(stage)


@ONCE.holds_in()
@SERVES.holds_in()
def a_counter_counts_each_write_once_while_each_node_dies_in_turn(stage):
    key, done, doubted, ended = stage.prefix + "n", [], [], threading.Event()

    def count():
        while not ended.wait(0.02):
            try:
                done.append(stage.front.incr(key))
            except Failed as failure:
                doubted.extend([failure] * failure.in_doubt)

    def goes_on():
        before = len(done)
        until(lambda: len(done) > before + 1 or counting.done() and counting.result())

    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        counting = thread.submit(count)
        try:
            for node in (1, 2, 3):
                for verb in ("kill", "restart"):
                    goes_on()
                    stage.together(lambda: cluster(verb, node))
        finally:
            ended.set()
    same(done, sorted(set(done)))
    assert len(done) <= int(stage.front.get(key)) <= len(done) + len(doubted), (done, doubted)


@DURABLE.holds_in()
def a_write_outlasts_the_death_of_all_nodes_and_the_loss_of_one_disk(stage):
    def lose_all():
        cluster("kill", 1, 2, 3)
        shutil.rmtree(pathlib.Path(os.environ["KV_CLUSTER"]) / "node-1")
        cluster("restart", 1, 2, 3)

    a, b, c = (stage.prefix + name for name in "abc")
    stage.front.put(a, "1")
    stage.front.txn([["put", b, "2"], ["incr", c, 3]])
    stage.together(lose_all)
    same(stage.another_front().mget([a, b, c]), ["1", "2", "3"])
