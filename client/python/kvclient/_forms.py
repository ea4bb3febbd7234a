# SPDX-License-Identifier: Apache-2.0
"""Gives a method that is written as a coroutine its blocking form, and its form for asyncio.

The blocking form of an object whose `_blocks` is false returns the coroutine instead of running it.
A method that iterates yields batches, which both forms take apart.
"""

import asyncio
import functools
import inspect
import sys
import types
import weakref
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator, Iterable, Iterator
from contextlib import suppress
from typing import Any, Concatenate, Literal, ParamSpec, TypeVar, cast

from ._errors import Unavailable
from ._holds import Hold
from ._waits import block

P = ParamSpec("P")
T = TypeVar("T")
H = TypeVar("H", bound=Hold)


def describe_as(method: Callable[..., Any], form: Any) -> None:
    """A form gets no `__wrapped__`, because mocks follow that to decide whether it is async."""
    functools.update_wrapper(form, method)
    del form.__wrapped__
    form.__signature__ = inspect.signature(method)


def driven(method: Callable[..., Any], drive: Callable[[Any], Any]) -> Callable[..., Any]:
    def run(self: Any, /, *args: Any, **kwargs: Any) -> Any:
        work = method(self, *args, **kwargs)
        return drive(work) if self._blocks else work

    describe_as(method, run)
    return run


def blocking(method: Callable[P, Coroutine[Any, Any, T]]) -> Callable[P, T]:
    return driven(method, block)


def generated(
    method: Callable[P, AsyncGenerator[Iterable[T], None]],
) -> Callable[P, Generator[T, None, None]]:
    return driven(method, unbatched)


async def result_of(outcome: T) -> T:
    """Take what a blocking form has returned."""
    return cast(T, await outcome) if inspect.iscoroutine(outcome) else outcome


def awaited(
    method: Callable[Concatenate[Any, P], T],
) -> Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]:
    async def run(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await result_of(method(self._inner, *args, **kwargs))

    describe_as(method, run)
    return run


class Proxy:
    """Passes for the object that it wraps, so that `inspect` and mocks treat both alike."""

    def __init__(self, work: Any) -> None:
        self._work = work

    def __getattr__(self, name: str) -> Any:
        return getattr(self._work, name)

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return type(self._work)


class Pending(Proxy, Coroutine[Any, Any, T]):
    """A coroutine to which a subclass adds a second way to take its result."""

    _work: Coroutine[Any, Any, T]

    def __await__(self) -> Generator[Any, None, T]:
        return self._work.__await__()

    def __iter__(self) -> Generator[Any, None, T]:
        """Like a real coroutine, it serves only `yield from` in a generator-based coroutine."""
        if not sys._getframe(1).f_code.co_flags & inspect.CO_ITERABLE_COROUTINE:
            raise TypeError("'coroutine' object is not iterable; use 'await' or 'async for'")
        return self.__await__()

    def send(self, value: Any) -> Any:
        return self._work.send(value)

    def throw(self, *error: Any) -> Any:
        return self._work.throw(*error)

    def close(self) -> None:
        self._work.close()


class PendingHold(Pending[H]):
    """`async with` takes the hold, and releases it afterwards."""

    async def __aenter__(self) -> H:
        self._hold = await self._work
        return self._hold

    async def __aexit__(self, *exception: object) -> None:
        await self._hold.__aexit__(*exception)


class PendingList(Pending[list[T]]):
    """`async for` goes through the list."""

    async def __aiter__(self) -> AsyncGenerator[T, None]:
        for element in await self._work:
            yield element


class PendingForm(Proxy):
    """An async method whose coroutine is wrapped in `kind`."""

    def __init__(self, method: Callable[..., Any], kind: Callable[[Any], Any]) -> None:
        super().__init__(awaited(method))
        self._kind, self.__doc__ = kind, method.__doc__

    def __get__(self, instance: object, owner: object = None) -> Any:
        return self._work if instance is None else types.MethodType(self, instance)

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        return self._kind(self._work(*args, **kwargs))


def held(
    method: Callable[Concatenate[Any, P], H],
) -> Callable[Concatenate[Any, P], PendingHold[H]]:
    return PendingForm(method, PendingHold)


def listed(
    method: Callable[Concatenate[Any, P], list[T]],
) -> Callable[Concatenate[Any, P], PendingList[T]]:
    return PendingForm(method, PendingList)


def streamed(
    method: Callable[Concatenate[Any, P], Generator[T, None, None]],
) -> Callable[Concatenate[Any, P], AsyncGenerator[T, None]]:
    def run(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> AsyncGenerator[T, None]:
        return Stream(cast(Any, method(self._inner, *args, **kwargs)))

    describe_as(method, run)
    return run


def unbatched(batches: AsyncGenerator[Iterable[T], None]) -> Generator[T, None, None]:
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


class Stream(AsyncGenerator[T, None]):
    """Unlike a plain generator, this goes on after a wait for its next element was cancelled.

    It ends only if the task that has made it turns out to be the one that was cancelled.
    """

    def __init__(self, batches: AsyncGenerator[Iterable[T], None]) -> None:
        self._batches = batches
        self._ready: Iterator[T] = iter(())
        self._step: asyncio.Future[Iterable[T]] | None = None
        self._phase: Literal["read", "left", "ended"] = "read"
        self._closing: asyncio.Future[None] | None = None
        self._disown: Callable[[], object] = lambda: None
        with suppress(RuntimeError):  # No loop may be running.
            if owner := asyncio.current_task():
                callback = functools.partial(Stream._on_owner_done, weakref.ref(self))
                owner.add_done_callback(callback)
                self._disown = functools.partial(owner.remove_done_callback, callback)

    @staticmethod
    def _on_owner_done(reference: "weakref.ref[Stream[Any]]", owner: asyncio.Task[Any]) -> None:
        if (self := reference()) and self._phase == "left" and owner.cancelled():
            self._phase = "ended"
            self._closing = asyncio.ensure_future(self.aclose())

    def __anext__(self) -> Coroutine[Any, Any, T]:
        return self.asend(None)

    async def asend(self, value: None) -> T:
        if self._phase == "ended":
            raise Unavailable("ABORTED", "the task that began this iteration was cancelled")
        self._phase = "read"
        while True:
            for element in self._ready:
                return element
            step = self._step = self._step or asyncio.ensure_future(anext(self._batches))
            try:
                await asyncio.wait([step])
            except asyncio.CancelledError:
                self._phase = "left"
                del self  # The traceback must not keep an abandoned stream open.
                raise
            if step is self._step:
                self._step = None
                self._ready = iter(step.result())

    async def athrow(self, kind: Any, value: Any = None, traceback: Any = None) -> T:
        self._ready = iter(())
        if step := self._step:
            self._step = None
            step.cancel()
            await asyncio.gather(step, return_exceptions=True)
        await self._batches.aclose()
        raise value or kind

    def __del__(self) -> None:
        self._disown()
        if self._step:
            with suppress(RuntimeError):  # The loop may be closed.
                self._step.get_loop().call_soon_threadsafe(self._step.cancel)
