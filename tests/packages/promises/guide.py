"""What the guide's page of guarantees promises."""
import concurrent.futures
import os
import pathlib
import shutil
import threading

from rig import kvctl, until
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

CLOCKS.exempt(COLUMNS, "Only nodes date commands. The simulators give them wrong clocks, and check the rows above.")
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
