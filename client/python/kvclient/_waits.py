# SPDX-License-Identifier: Apache-2.0
"""Waits for time, for a connection and for bytes, which a deadline or another thread can end."""

import io
import math
import random
import socket
import threading
import time
from collections import deque
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from ._errors import Unavailable

# A wait looks this often whether it should end.
TICK_S = 0.1
PAUSE_S_MIN, PAUSE_S_MAX = 0.02, 1.0

# This stops the call that a thread runs for a task of asyncio.
TASK_STOP: ContextVar[threading.Event | None] = ContextVar("kvclient.stop", default=None)


def pauses(longest: float = PAUSE_S_MAX) -> Iterator[float]:
    pause = PAUSE_S_MIN
    while True:
        yield random.uniform(pause / 2, pause)
        pause = min(2 * pause, longest)


class Call:
    """What the requests of one call share: a deadline, a stop, and a lane of connections."""

    def __init__(
        self, timeout: float | None = None, stop: threading.Event | None = None, lane: str = ""
    ) -> None:
        self.timeout, self.lane = timeout, lane
        self.end = math.inf if timeout is None else time.monotonic() + timeout
        self._stops = [event for event in (stop, TASK_STOP.get()) if event]
        self.cause = ""  # This says why the call has not returned yet.

    @staticmethod
    def for_cleanup(timeout: float | None = None) -> "Call":
        """This call goes on although its task was cancelled."""
        call = Call(timeout)
        call._stops.clear()
        return call

    def left(self) -> float:
        return 0 if any(stop.is_set() for stop in self._stops) else self.end - time.monotonic()

    def check(self, waiting: str = "nothing was sent") -> None:
        if self.left() <= 0:
            raise Unavailable("ABORTED", f"timed out or stopped; {self.cause or waiting}")

    def shorten(self, seconds: float) -> float:
        """The result is above zero, which would make a socket non-blocking."""
        return max(0.001, min(seconds, self.left()))

    def pause(self, seconds: float) -> None:
        """This ends early with the call, which the next request then reports."""
        end = time.monotonic() + seconds
        while (left := min(end - time.monotonic(), self.left())) > 0:
            time.sleep(min(left, TICK_S))


class Lanes:
    """In each lane, the first `width` requests run, and the others wait in their order."""

    def __init__(self) -> None:
        # A signal handler or a finalizer may send a request while its thread holds this.
        self._mutex = threading.RLock()
        self._queues: dict[Hashable, deque[threading.Event]] = {}

    def length(self, lane: Hashable) -> int:
        return len(self._queues.get(lane, ()))

    @contextmanager
    def enter(self, lane: Hashable, width: int, call: Call, end: float) -> Iterator[None]:
        turn = threading.Event()
        with self._mutex:
            queue = self._queues.setdefault(lane, deque())
            queue.append(turn)
            if len(queue) <= width:
                turn.set()
        try:
            while not turn.wait(call.shorten(TICK_S)):
                waiting = "earlier requests of this client hold all its connections"
                call.check(waiting)
                if time.monotonic() >= end:
                    raise Unavailable("QUEUED", waiting)
            yield
        finally:
            with self._mutex:
                queue.remove(turn)
                if len(queue) >= width:
                    queue[width - 1].set()
                elif not queue:
                    self._queues.pop(lane, None)


class Reader(io.RawIOBase):
    """Stands in for a response's socket. `tick` gets the length of a silence, and may raise."""

    def __init__(self, source: socket.socket, call: Call, tick: Callable[[float], None]) -> None:
        self._source, self._call, self._tick = source, call, tick
        # This keeps the socket open after "Connection: close", until the body has been read.
        self._file = source.makefile("rb", buffering=0)

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        began = time.monotonic()
        while True:
            self._tick(time.monotonic() - began)
            self._source.settimeout(self._call.shorten(TICK_S))
            try:
                return self._source.recv_into(buffer)
            except TimeoutError:
                continue

    def close(self) -> None:
        self._file.close()
        super().close()
