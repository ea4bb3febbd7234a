# SPDX-License-Identifier: Apache-2.0
"""The two clients, which present the same operations as blocking calls and for asyncio."""

import asyncio
import inspect
import math
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, TypeVar

from ._forms import awaited, held, listed, streamed
from ._holds import Leadership, Lock
from ._operations import Commit, Operations
from ._transact import Transaction
from ._waits import Signal, block
from ._wire import Data

T = TypeVar("T")
Self = TypeVar("Self")  # Python 3.10 has no typing.Self.


class AsyncTransaction:
    """A Transaction whose reads are awaited. `put`, `incr` and `delete` are not."""

    def __init__(self, inner: Transaction) -> None:
        self._inner = inner
        self.put, self.incr, self.delete = inner.put, inner.incr, inner.delete

    get = awaited(Transaction.get)
    mget = awaited(Transaction.mget)
    items = listed(Transaction.items)


class Client(Operations):
    """A client of one cluster, which threads may share.

    `gateways` is a list of URLs, or a string of them with commas. A request moves to the next one
    after a failure or `attempt_timeout`, and no repeat begins after `timeout`. `on_retry` gets the
    error before each repeat. At most `connections` ordinary requests are sent at a time, not
    counting those that have stalled.

    The `timeout` of a method replaces the client's, and also ends an attempt that is under way.
    """

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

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
        return self.transact_detailed(
            function, prefix=prefix, lock=lock, leader=leader, timeout=timeout
        ).value

    def transact_detailed(
        self,
        function: Callable[[Transaction], T],
        *,
        prefix: Data = "",
        lock: Lock | None = None,
        leader: Leadership | None = None,
        timeout: float | None = None,
    ) -> Commit[T]:
        """As `transact`, but also return the commit's timestamp and partitions."""

        async def run(tx: Transaction) -> T:
            value = function(tx)
            if inspect.iscoroutine(value):
                value.close()
                raise TypeError("Client.transact cannot run an async function; use AsyncClient")
            # A generator that still refers to tx has put off some of the transaction's work.
            deferred = inspect.getgeneratorlocals(value) if inspect.isgenerator(value) else {}
            if any(variable is tx for variable in deferred.values()) or inspect.isasyncgen(value):
                raise TypeError("transact cannot run a generator; return a list instead")
            return value

        return block(self._transact(run, function, prefix, lock, leader, timeout))


class AsyncClient:
    """A Client for asyncio, with the same arguments. Cancelling a task stops its call.

    A write that is cancelled may still be executed.
    """

    def __init__(self, gateways: str | Sequence[str], **options: Any) -> None:
        self._inner = Operations(gateways, **options)
        self._inner._blocks = False

    async def __aenter__(self: Self) -> Self:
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
    call_json = awaited(Operations.call_json)
    load_program = awaited(Operations.load_program)
    drop_program = awaited(Operations.drop_program)
    list_programs = awaited(Operations.list_programs)
    show_program = awaited(Operations.show_program)
    lock = held(Operations.lock)
    lease = held(Operations.lease)
    elect = held(Operations.elect)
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
        commit = await self.transact_detailed(
            function, prefix=prefix, lock=lock, leader=leader, timeout=timeout
        )
        return commit.value

    async def transact_detailed(
        self,
        function: Callable[[AsyncTransaction], Awaitable[T]],
        *,
        prefix: Data = "",
        lock: Lock | None = None,
        leader: Leadership | None = None,
        timeout: float | None = None,
    ) -> Commit[T]:
        """As `transact`, but also return the commit's timestamp and partitions."""

        async def run(attempt: Transaction) -> T:
            task, done = asyncio.ensure_future(function(AsyncTransaction(attempt))), Signal()
            task.add_done_callback(lambda _: done.set())
            try:
                while not task.done():
                    attempt._plan.call.check("the transaction's function has not returned")
                    await attempt._plan.call.wait(math.inf, done)
            finally:
                if not task.get_loop().is_closed():
                    task.cancel()
            value = task.result()
            if inspect.iscoroutine(value) or inspect.isasyncgen(value):
                raise TypeError("the function of transact has returned work instead of awaiting it")
            return value

        return await self._inner._transact(run, function, prefix, lock, leader, timeout)
