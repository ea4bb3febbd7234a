# SPDX-License-Identifier: Apache-2.0
"""The one place in which a call waits, and so the only difference between the two clients.

All logic is written once, as coroutines. For AsyncClient, `Call.wait` suspends its task. For
Client it blocks its thread instead, so the coroutine never suspends and needs no event loop.
"""

import asyncio
import atexit
import functools
import math
import os
import random
import select
import socket
import sys
import threading
import time
import weakref
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import TypeVar, cast

from ._errors import Unavailable

T = TypeVar("T")

# A wait that cannot be woken checks this often whether it should end.
TICK_S = 0.1
PAUSE_S_MIN, PAUSE_S_MAX = 0.02, 1.0
# A clean-up delays its caller, or the program's exit, for at most this long.
CLEAN_UP_S = 1


def pauses(longest: float = PAUSE_S_MAX) -> Iterator[float]:
    pause = PAUSE_S_MIN
    while True:
        yield random.uniform(pause / 2, pause)
        pause = min(2 * pause, longest)


def block(work: Awaitable[T]) -> T:
    """Run a coroutine whose calls block."""
    try:
        next(work.__await__())
    except StopIteration as end:
        return cast(T, end.value)
    except RuntimeError as error:  # A user's function may raise what a coroutine must not.
        if error.args == ("coroutine raised StopIteration",) and error.__cause__:
            raise error.__cause__ from None
        raise
    raise AssertionError("a blocking call was suspended")


def is_ready(source: socket.socket, writes: bool, seconds: float) -> bool:
    if not hasattr(select, "poll"):
        readers, writers = ([], [source]) if writes else ([source], [])
        return any(select.select(readers, writers, writers, seconds))
    poll = select.poll()
    poll.register(source, select.POLLOUT if writes else select.POLLIN)
    return bool(poll.poll(1000 * seconds))


class Signal(threading.Event):
    """An event that also wakes tasks. It does not keep those of a closed loop alive."""

    def __init__(self) -> None:
        super().__init__()
        self.sleepers: set[weakref.ref[asyncio.Future[None]]] = set()

    def set(self) -> None:
        super().set()
        for reference in list(self.sleepers):
            if sleeper := reference():
                with suppress(RuntimeError):
                    sleeper.get_loop().call_soon_threadsafe(wake, sleeper)


def wake(sleeper: asyncio.Future[None]) -> None:
    if not sleeper.done():
        sleeper.set_result(None)


class Call:
    """What the requests of one call share: a deadline, its stops, and a lane of connections."""

    def __init__(
        self,
        timeout: float | None = None,
        stop: threading.Event | None = None,
        lane: str = "",
        *,
        blocks: bool = True,
        shutdown: Signal | None = None,
    ) -> None:
        self.timeout, self.stop, self.lane = timeout, stop, lane
        self.blocks, self._shutdown = blocks, shutdown
        self.end = math.inf if timeout is None else time.monotonic() + timeout
        self.cause = ""  # This says why the call has not returned yet.

    def left(self) -> float:
        if (self.stop and self.stop.is_set()) or (self._shutdown and self._shutdown.is_set()):
            return 0
        return self.end - time.monotonic()

    def check(self, waiting: str = "nothing was sent") -> None:
        if self.left() <= 0:
            is_shut = self._shutdown and self._shutdown.is_set()
            why = "the client was shut down" if is_shut else "timed out or stopped"
            raise Unavailable("ABORTED", f"{why}; {self.cause or waiting}")

    async def pause(self, seconds: float, signal: Signal | None = None) -> None:
        """This ends early with the signal or the call, which the next request then reports."""
        end = time.monotonic() + seconds
        while (left := min(end - time.monotonic(), self.left())) > 0:
            if signal and signal.is_set():
                return
            await self.wait(left, signal)

    async def wait(
        self, seconds: float, source: Signal | socket.socket | None, writes: bool = False
    ) -> None:
        """Wait for a signal or a socket. This may return before either is ready."""
        seconds = max(0, min(seconds, self.left(), TICK_S if self.blocks or self.stop else 3600))
        if not self.blocks:
            await self._suspend(seconds, source, writes)
        elif isinstance(source, Signal):
            source.wait(seconds)
        elif source:
            is_ready(source, writes, seconds)
        else:
            time.sleep(seconds)

    async def _suspend(
        self, seconds: float, source: Signal | socket.socket | None, writes: bool
    ) -> None:
        loop = asyncio.get_running_loop()
        sleeper: asyncio.Future[None] = loop.create_future()
        descriptor = None
        if source and not isinstance(source, Signal):
            try:
                (loop.add_writer if writes else loop.add_reader)(source.fileno(), wake, sleeper)
                descriptor = source.fileno()
            except NotImplementedError:  # The default loop of Windows cannot watch a socket.
                source = watch_in_thread(source, writes, min(seconds, TICK_S))
        signals = [each for each in (source, self._shutdown) if isinstance(each, Signal)]
        timer, reference = loop.call_later(seconds, wake, sleeper), weakref.ref(sleeper)
        try:
            for signal in signals:
                signal.sleepers.add(reference)
                if signal.is_set():
                    wake(sleeper)
            await sleeper
        finally:
            timer.cancel()
            for signal in signals:
                signal.sleepers.discard(reference)
            if descriptor is not None:
                (loop.remove_writer if writes else loop.remove_reader)(descriptor)

    async def clean_up(self, function: Callable[[], object]) -> None:
        """Run a blocking function to its end, also if this call has ended or is cancelled."""
        done = in_thread(function)
        if not isinstance(sys.exc_info()[1], (GeneratorExit, asyncio.CancelledError)):
            await self.pause(CLEAN_UP_S, done)


@functools.cache
def watchers_of(process: int) -> ThreadPoolExecutor:
    """A thread starts only if none is idle, so the connections that wait bound their number."""
    return ThreadPoolExecutor(sys.maxsize, "kvclient")


def watch_in_thread(source: socket.socket, writes: bool, seconds: float) -> Signal:
    """The result is set when the socket is ready, or the time has passed."""

    def watch() -> None:
        with suppress(OSError, ValueError):  # A cancelled task may have closed the socket.
            is_ready(source, writes, seconds)

    done = Signal()
    try:
        watchers_of(os.getpid()).submit(watch).add_done_callback(lambda _: done.set())
    except RuntimeError:  # A pool takes no work once the main thread has ended.
        return in_thread(watch)
    return done


# The jobs of in_thread that have not ended, each with its process.
unfinished: dict[Signal, int] = {}


def in_thread(function: Callable[..., object], *arguments: object) -> Signal:
    """The result is set when the function has returned."""

    def run() -> None:
        try:
            function(*arguments)
        finally:
            del unfinished[done]
            done.set()

    done = Signal()
    unfinished[done] = os.getpid()
    with suppress(RuntimeError):  # No thread can start while the interpreter exits.
        if not sys.is_finalizing():
            threading.Thread(target=run, name="kvclient", daemon=True).start()
            return done
    run()
    return done


@atexit.register
def finish_clean_ups() -> None:
    end = time.monotonic() + CLEAN_UP_S
    for done, process in unfinished.copy().items():
        if process == os.getpid():
            done.wait(end - time.monotonic())
