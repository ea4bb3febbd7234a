# SPDX-License-Identifier: Apache-2.0
"""The client for asyncio. Threads run the calls of a Client, so both follow the same rules."""

import asyncio
import contextvars
import functools
import itertools
import os
import sys
import threading
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from typing import Any, Concatenate, ParamSpec, Self, TypeVar

from ._client import Client
from ._errors import Unavailable
from ._holds import Hold, Leadership, Lock, lane_of
from ._transact import Transaction
from ._waits import TASK_STOP, TICK_S
from ._wire import Data

P = ParamSpec("P")
T = TypeVar("T")

# A listing hands over so many entries at a time.
BATCH_ROWS = 1000


class Threads:
    """Each operation and lane has a pool, so that none queues behind those that wait for it."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._processes: dict[int, dict[str, ThreadPoolExecutor]] = {}

    @property
    def _pools(self) -> dict[str, ThreadPoolExecutor]:
        """A forked child has none of its parent's threads."""
        return self._processes.setdefault(os.getpid(), {})

    def pool(self, name: str) -> ThreadPoolExecutor:
        """The pool without a name is for long waits, and has a thread for each."""
        if name not in self._pools:
            self._pools[name] = ThreadPoolExecutor(self._size if name else sys.maxsize, "kvclient")
        return self._pools[name]

    def close(self) -> None:
        while self._pools:
            self._pools.popitem()[1].shutdown(wait=False)

    async def run(
        self,
        pool: str,
        function: Callable[[], T],
        timeout: float | None = None,
        stop: threading.Event | None = None,
    ) -> T:
        stop = stop or threading.Event()
        context = contextvars.copy_context()
        context.run(TASK_STOP.set, stop)
        job = self.pool(pool).submit(lambda: context.run(function))
        outcome = asyncio.wrap_future(job)
        try:
            if not (await asyncio.wait([outcome], timeout=timeout))[0]:
                stop.set()
                if job.cancel():
                    raise Unavailable("ABORTED", "timed out behind earlier calls of this client")
            return await outcome
        except asyncio.CancelledError:
            stop.set()
            outcome.cancel()
            job.add_done_callback(release_unwanted)
            raise


def release_unwanted(job: Future[Any]) -> None:
    if not job.cancelled() and not job.exception() and isinstance(job.result(), Hold):
        threading.Thread(target=job.result().release, name="kvclient release").start()


def awaited(
    method: Callable[Concatenate[Any, P], T], waits: bool = False
) -> Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]:
    async def run(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> T:
        given: dict[str, Any] = dict(kwargs)
        lane = lane_of(given.get("lock"), given.get("lease") or given.get("leader"))
        pool = "" if waits or given.get("wait") else f"{method.__qualname__} {lane}"
        threads: Threads = self._threads
        return await threads.run(
            pool, lambda: method(self._inner, *args, **kwargs), given.get("timeout")
        )

    functools.update_wrapper(run, method)
    return run


def iterated(
    method: Callable[Concatenate[Any, P], Generator[T, None, None]], rows: int
) -> Callable[Concatenate[Any, P], AsyncGenerator[T, None]]:
    async def run(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> AsyncGenerator[T, None]:
        source = method(self._inner, *args, **kwargs)
        stop, running = threading.Event(), threading.Lock()

        def take() -> list[T]:
            with running:
                return list(itertools.islice(source, rows))

        def close() -> None:
            with running:
                source.close()

        try:
            while batch := await self._threads.run("", take, stop=stop):
                for element in batch:
                    yield element
        finally:
            await self._threads.run("", close)

    functools.update_wrapper(run, method)
    return run


class AsyncTransaction:
    """A Transaction whose reads are awaited. `put` and `delete` are not."""

    def __init__(self, inner: Transaction, threads: Threads) -> None:
        self._inner, self._threads = inner, threads
        self.put, self.delete = inner.put, inner.delete

    get = awaited(Transaction.get)
    mget = awaited(Transaction.mget)
    items = awaited(Transaction.items)


class AsyncClient:
    """A Client for asyncio, with the same arguments. Cancelling a task stops its call.

    A write that is cancelled may still be executed.
    """

    def __init__(self, gateways: str | Sequence[str], **options: Any) -> None:
        self._inner = Client(gateways, **options)
        self._threads = Threads(self._inner._http.connections)

    async def close(self) -> None:
        """Close the idle connections. Locks and leases must be released separately."""
        self._threads.close()
        self._inner.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    get = awaited(Client.get)
    mget = awaited(Client.mget)
    put = awaited(Client.put)
    mput = awaited(Client.mput)
    delete = awaited(Client.delete)
    incr = awaited(Client.incr)
    create = awaited(Client.create)
    move = awaited(Client.move)
    where = awaited(Client.where)
    txn = awaited(Client.txn)
    call = awaited(Client.call)
    lease = awaited(Client.lease)
    lock = awaited(Client.lock, waits=True)
    elect = awaited(Client.elect, waits=True)
    items = iterated(Client.items, BATCH_ROWS)
    history = iterated(Client.history, BATCH_ROWS)
    watch = iterated(Client.watch, 1)

    async def transact(
        self,
        function: Callable[[AsyncTransaction], Awaitable[T]],
        *,
        prefix: Data = "",
        lock: Lock | None = None,
        leader: Leadership | None = None,
        timeout: float | None = None,
    ) -> T:
        """Run an async function, and commit its writes; repeat on a conflict."""
        loop = asyncio.get_running_loop()

        async def attempt(tx: Transaction) -> T:
            threads = Threads(1)  # Its reads run one after the other anyway.
            try:
                return await function(AsyncTransaction(tx, threads))
            finally:
                threads.close()

        def on_loop(tx: Transaction) -> T:
            task = asyncio.run_coroutine_threadsafe(attempt(tx), loop)
            try:
                while not task.cancelled() and not wait([task], TICK_S).done:
                    tx._plan.call.check("the transaction's function has not returned")
                return task.result()
            finally:
                task.cancel()

        def run() -> T:
            return self._inner.transact(
                on_loop, prefix=prefix, lock=lock, leader=leader, timeout=timeout
            )

        return await self._threads.run(f"transact {lane_of(lock, leader)}", run, timeout)
