# SPDX-License-Identifier: Apache-2.0
"""The two clients, which present the same operations as blocking calls and for asyncio."""

import asyncio
import functools
import inspect
import math
import ssl
import sys
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator, Sequence
from contextlib import suppress
from typing import Any, Concatenate, ParamSpec, Self, TypeVar

from ._errors import Error
from ._holds import Leadership, Lock
from ._http import Gateways
from ._operations import Operations
from ._transact import Attempt
from ._waits import Signal, block
from ._wire import Data

P = ParamSpec("P")
T = TypeVar("T")


def blocking(
    method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Any, P], T]:
    def run(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return block(method(self._inner, *args, **kwargs))

    functools.update_wrapper(run, method)
    return run


def awaited(
    method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]:
    async def run(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await method(self._inner, *args, **kwargs)

    functools.update_wrapper(run, method)
    return run


def generated(
    method: Callable[Concatenate[Any, P], AsyncGenerator[list[T], None]],
) -> Callable[Concatenate[Any, P], Generator[T, None, None]]:
    def run(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> Generator[T, None, None]:
        return unbatched(method(self._inner, *args, **kwargs))

    functools.update_wrapper(run, method)
    return run


def unbatched(batches: AsyncGenerator[list[T], None]) -> Generator[T, None, None]:
    hooks = sys.get_asyncgen_hooks()
    sys.set_asyncgen_hooks(None, None)  # Or an event loop of this thread would close it.
    step = batches.asend(None)
    sys.set_asyncgen_hooks(*hooks)
    try:
        with suppress(StopAsyncIteration):
            while True:
                yield from block(step)
                step = batches.asend(None)
    finally:
        block(batches.aclose())


def streamed(
    method: Callable[Concatenate[Any, P], AsyncGenerator[list[T], None]],
) -> Callable[Concatenate[Any, P], AsyncGenerator[T, None]]:
    def run(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> AsyncGenerator[T, None]:
        return Stream(method(self._inner, *args, **kwargs))

    functools.update_wrapper(run, method)
    return run


class Stream(AsyncGenerator[T, None]):
    """Unlike a plain generator, this goes on after a wait for its next element was cancelled."""

    def __init__(self, batches: AsyncGenerator[list[T], None]) -> None:
        self._batches = batches
        self._ready: deque[T] = deque()
        self._step: asyncio.Future[list[T]] | None = None

    def __anext__(self) -> Coroutine[Any, Any, T]:
        return self.asend(None)

    async def asend(self, value: None) -> T:
        while not self._ready:
            step = self._step = self._step or asyncio.ensure_future(anext(self._batches))
            try:
                await asyncio.wait([step])
            except asyncio.CancelledError:
                del self  # The traceback must not keep an abandoned stream open.
                raise
            if step is self._step:
                self._step = None
                self._ready += step.result()
        return self._ready.popleft()

    async def athrow(self, kind: Any, value: Any = None, traceback: Any = None) -> T:
        self._ready.clear()
        if step := self._step:
            self._step = None
            step.cancel()
            await asyncio.gather(step, return_exceptions=True)
        await self._batches.aclose()
        raise value or kind

    def __del__(self) -> None:
        if self._step:
            with suppress(RuntimeError):  # The loop may be closed.
                self._step.get_loop().call_soon_threadsafe(self._step.cancel)


class Transaction:
    """One attempt of `transact`. Its reads see one moment, and its own writes."""

    def __init__(self, inner: Attempt) -> None:
        self._inner = inner

    get = blocking(Attempt.get)
    mget = blocking(Attempt.mget)
    items = blocking(Attempt.items)
    put = blocking(Attempt.put)
    delete = blocking(Attempt.delete)


class AsyncTransaction:
    """A Transaction whose reads are awaited. `put` and `delete` are not."""

    def __init__(self, inner: Attempt) -> None:
        self._inner = inner

    get = awaited(Attempt.get)
    mget = awaited(Attempt.mget)
    items = awaited(Attempt.items)
    put = blocking(Attempt.put)
    delete = blocking(Attempt.delete)


class Base:
    def __init__(
        self,
        gateways: str | Sequence[str],
        *,
        user: str | None = None,
        password: str = "",
        tls: ssl.SSLContext | None = None,
        timeout: float = math.inf,
        attempt_timeout: float = 7,
        on_retry: Callable[[Error], object] | None = None,
        connections: int = 64,
    ) -> None:
        urls = gateways.split(",") if isinstance(gateways, str) else gateways
        login = user and f"{user}:{password}"
        self._http = Gateways(urls, login, tls, timeout, attempt_timeout, on_retry, connections)
        self._inner = Operations(self._http, blocks=isinstance(self, Client))


class Client(Base):
    """A client of one cluster, which threads may share.

    `gateways` is a list of URLs, or a string of them with commas. A request moves to the next one
    after a failure or `attempt_timeout`, and no repeat begins after `timeout`. `on_retry` gets the
    error before each repeat. At most `connections` ordinary requests are sent at a time, not
    counting those that have stalled.

    The `timeout` of a method replaces the client's, and also ends an attempt that is under way.
    """

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    close = blocking(Operations.close)
    shutdown = blocking(Operations.shutdown)
    get = blocking(Operations.get)
    mget = blocking(Operations.mget)
    put = blocking(Operations.put)
    mput = blocking(Operations.mput)
    delete = blocking(Operations.delete)
    incr = blocking(Operations.incr)
    create = blocking(Operations.create)
    move = blocking(Operations.move)
    where = blocking(Operations.where)
    txn = blocking(Operations.txn)
    call = blocking(Operations.call)
    lock = blocking(Operations.lock)
    lease = blocking(Operations.lease)
    elect = blocking(Operations.elect)
    items = generated(Operations.items)
    history = generated(Operations.history)
    watch = generated(Operations.watch)

    def transact(
        self,
        function: Callable[[Transaction], T],
        *,
        prefix: Data = "",
        lock: Lock | None = None,
        leader: Leadership | None = None,
        timeout: float | None = None,
    ) -> T:
        """Run a function that reads within `prefix`, and commit it; repeat on a conflict."""

        async def run(attempt: Attempt) -> T:
            tx = Transaction(attempt)
            value = function(tx)
            if inspect.iscoroutine(value):
                value.close()
                raise TypeError("Client.transact cannot run an async function; use AsyncClient")
            # A generator that still refers to tx has put off some of the transaction's work.
            deferred = inspect.getgeneratorlocals(value) if inspect.isgenerator(value) else {}
            if any(variable is tx for variable in deferred.values()) or inspect.isasyncgen(value):
                raise TypeError("transact cannot run a generator; return a list instead")
            return value

        return block(self._inner.transact(run, prefix, lock, leader, timeout))


class AsyncClient(Base):
    """A Client for asyncio, with the same arguments. Cancelling a task stops its call.

    A write that is cancelled may still be executed.
    """

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    close = awaited(Operations.close)
    shutdown = awaited(Operations.shutdown)
    get = awaited(Operations.get)
    mget = awaited(Operations.mget)
    put = awaited(Operations.put)
    mput = awaited(Operations.mput)
    delete = awaited(Operations.delete)
    incr = awaited(Operations.incr)
    create = awaited(Operations.create)
    move = awaited(Operations.move)
    where = awaited(Operations.where)
    txn = awaited(Operations.txn)
    call = awaited(Operations.call)
    lock = awaited(Operations.lock)
    lease = awaited(Operations.lease)
    elect = awaited(Operations.elect)
    items = streamed(Operations.items)
    history = streamed(Operations.history)
    watch = streamed(Operations.watch)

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

        async def run(attempt: Attempt) -> T:
            task, done = asyncio.ensure_future(function(AsyncTransaction(attempt))), Signal()
            task.add_done_callback(lambda _: done.set())
            try:
                while not task.done():
                    attempt.plan.call.check("the transaction's function has not returned")
                    await attempt.plan.call.wait(math.inf, done)
            finally:
                if not task.get_loop().is_closed():
                    task.cancel()
            value = task.result()
            if inspect.iscoroutine(value) or inspect.isasyncgen(value):
                raise TypeError("the function of transact has returned work instead of awaiting it")
            return value

        return await self._inner.transact(run, prefix, lock, leader, timeout)
