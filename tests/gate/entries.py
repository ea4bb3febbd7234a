"""Counts the commands that a piece of work has ordered, whatever the machine's speed."""
import math
import time

from rig import TIMED, ordered_commands

TICK_S = 0.1  # ENGINE_TIME_US


def assert_entries(work, least, below, partitions):
    """A partition in which a key may expire also orders ticks. Unless TIMED, the limit grows by those."""
    began, before = time.monotonic(), ordered_commands()
    work()
    count = ordered_commands() - before
    ticks = 0 if TIMED else partitions * math.ceil((time.monotonic() - began) / TICK_S)
    assert least <= count < below + ticks, f"{count} commands were ordered, not {least} to {below - 1} and up to {ticks} ticks"
