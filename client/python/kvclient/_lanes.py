# SPDX-License-Identifier: Apache-2.0
"""In each lane, the first `width` requests run, and the others wait in their order.

In an elastic lane, a stalled request frees its place and keeps its connection. So a burst in which
nothing is answered delays later calls by STALL_S for every `width` requests.

Users can set only `connections`. These are the widths of the lanes:

* Ordinary requests have `connections`, and those for one key or set of keys a quarter of that.
* The reruns of `transact` after a second conflict have a quarter.
* The repeats after an attempt of SLOW_S (_send.py) have another `connections`.
* The waiters for locks have another `connections` in all, and a quarter of that for each lock.
  A waiter beyond the total polls every LOCK_POLL_S.
"""

import asyncio
import math
import os
import threading
import time
from collections import OrderedDict
from collections.abc import Hashable

from ._errors import Unavailable
from ._waits import Call, Signal

# A request that takes this long probably waits for a lock or a failed partition.
STALL_S = 0.25
# Beside such a request, so does one that has taken this many times as long as the last to end.
STALL_FACTOR = 2

# All lanes of all clients share the open files of the process.
all_stalled: set["Place"] = set()


def stalled_max() -> float:
    """The program needs its other files, and renewals need connections."""
    files = os.sysconf("SC_OPEN_MAX") if hasattr(os, "sysconf") else -1
    return files / 2 if files > 0 else math.inf


class Lane:
    def __init__(self, width: int, elastic: bool) -> None:
        self.width, self.elastic = width, elastic
        self.queued: OrderedDict[Place, Signal] = OrderedDict()
        self.timekeeper: Place | None = None  # This queued request wakes up for each stall.
        # These two have the times at which their requests began, oldest first.
        self.running: OrderedDict[Place, float] = OrderedDict()
        self.stalled: OrderedDict[Place, float] = OrderedDict()

    def advance(self, ended_began: float = -math.inf) -> None:
        now = time.monotonic()
        limit = now - STALL_S
        if next(iter(self.stalled.values()), now) <= limit:
            limit = max(limit, now - STALL_FACTOR * (now - ended_began))
        while self.elastic and next(iter(self.running.values()), math.inf) <= limit:
            if len(all_stalled) >= stalled_max():
                break
            place, began = self.running.popitem(last=False)
            self.stalled[place] = began
            all_stalled.add(place)
        while self.queued and len(self.running) < self.width:
            place, turn = self.queued.popitem(last=False)
            self.running[place] = now
            turn.set()
        if self.elastic and self.queued and self.timekeeper not in self.queued:
            self.timekeeper = next(reversed(self.queued))
            self.queued[self.timekeeper].set()

    def advance_for(self, place: "Place") -> float:
        """Return how long this request may sleep."""
        self.advance()
        if place not in self.queued:
            return 0
        if place is not self.timekeeper:
            return math.inf
        left = next(iter(self.running.values())) + STALL_S - time.monotonic()
        return left if left > 0 else STALL_S


class Lanes:
    def __init__(self) -> None:
        # A signal handler or a finalizer may send a request while its thread holds this.
        self.mutex = threading.RLock()
        self.by_name: dict[Hashable, Lane] = {}


class Place:
    """One request's place in a lane. It must be left, also if `enter` fails."""

    def __init__(self, lanes: Lanes, name: Hashable, call: Call) -> None:
        self._lanes, self._call = lanes, call
        # The tasks of a stopped loop never leave their places, so each loop has its own lanes.
        self._name = name, call.blocks or id(asyncio.get_running_loop())

    async def enter(self, width: int, end: float, elastic: bool = False) -> None:
        with self._lanes.mutex:
            lane = self._lanes.by_name.setdefault(self._name, Lane(width, elastic))
            if len(lane.running) < width:
                lane.running[self] = time.monotonic()
                return
            turn = lane.queued[self] = Signal()
        while self in lane.queued and self._call.left() > 0 and time.monotonic() < end:
            with self._lanes.mutex:
                turn.clear()
                seconds = lane.advance_for(self)
            await self._call.pause(min(seconds, end - time.monotonic()), turn)
        waiting = "earlier requests of this client hold all its connections"
        self._call.check(waiting)
        if self in lane.queued:
            raise Unavailable("QUEUED", waiting)

    def leave(self) -> None:
        with self._lanes.mutex:
            all_stalled.discard(self)
            if lane := self._lanes.by_name.get(self._name):
                lane.queued.pop(self, None)
                lane.stalled.pop(self, None)
                lane.advance(lane.running.pop(self, -math.inf))
                if not lane.running and not lane.stalled:
                    self._lanes.by_name.pop(self._name, None)
