# SPDX-License-Identifier: Apache-2.0
"""Locks, leases and leadership, each renewed by a thread of its own.

That holds for AsyncClient too, so that a busy event loop loses nothing.
"""

import math
import os
import threading
import time
from typing import TypeVar

from ._errors import Denied, Error, Lost
from ._http import Gateways, Request, log
from ._send import send
from ._waits import Call, Signal, block, in_thread, pauses
from ._wire import Data

Self = TypeVar("Self")  # Python 3.10 has no typing.Self.

# These are fractions of the TTL, counted from the sending of the last successful renewal. The
# store counts from a later moment, so a holder gives up before anyone else can take its place.
RENEW_AFTER, TRUST_FOR = 1 / 3, 0.9
# A renewal waits for this fraction at one gateway, which leaves time to try two more.
PATIENCE = 1 / 5


class Hold:
    def __init__(self, gateways: Gateways, path: str, token: str, ttl: float, sent: float) -> None:
        self.token = token
        self._gateways, self._path, self._ttl, self._sent = gateways, path + token, ttl, sent
        self._ended, self._process = Signal(), os.getpid()
        self._released = self._was_lost = False
        gateways.process.releases.add(self._shut_down)

    async def _confirm(self, call: Call) -> None:
        if self._left(RENEW_AFTER) <= 0:  # A grant that was waited for has an unknown age.
            self._sent = await self._send("PUT", self._ttl, call)

    def _start(self, call: Call) -> None:
        """Nothing may wait between this and the return to the caller, who could leave meanwhile."""
        call.check("it was granted too late, and is released")
        threading.Thread(target=self._renew, name="kvclient renewal", daemon=True).start()

    def _abandon(self) -> None:
        """End one that no caller has got, and that may have just been granted or renewed."""
        self._sent = time.monotonic()
        self.release()

    def _shut_down(self) -> None:
        """The holder may still be at work, so it must learn of this as of a loss."""
        self._was_lost = self._was_lost or not self._released
        self.release()

    @property
    def held(self) -> bool:
        """Whether it is certainly still held. Once this is false, it stays false."""
        if self._process != os.getpid():  # A forked child neither renews nor ends it.
            return False
        if self._left(TRUST_FOR) <= 0:
            self._ended.set()
        return not self._ended.is_set()

    def wait_lost(self, timeout: float = float("inf")) -> bool:
        """Wait until it is lost or released. Return false if the timeout passes first."""
        end = time.monotonic() + timeout
        while self.held and time.monotonic() < end:
            self._ended.wait(min(self._left(TRUST_FOR), end - time.monotonic()))
        return not self.held

    def release(self) -> None:
        """End it. If no gateway answers, its TTL ends it."""
        if self._process == os.getpid():
            is_first, call = not self._released, Call()
            self._released = self._released or self.held
            self._was_lost = self._was_lost or not self._released
            self._ended.set()
            try:
                block(self._send("DELETE", self._left(1), call))
            except Error as error:  # After a repeat, the first attempt may have ended it.
                self._was_lost |= isinstance(error, Lost) and is_first and not call.cause
            self._gateways.process.releases.discard(self._shut_down)

    async def await_lost(self) -> None:
        """This is `wait_lost` for asyncio."""
        while self.held:
            await Call(blocks=False).wait(self._left(TRUST_FOR), self._ended)

    async def arelease(self) -> None:
        """This is `release` for asyncio."""
        await Call(blocks=False).pause(math.inf, in_thread(self.release))

    async def __aenter__(self: Self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.arelease()

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.release()

    def _left(self, fraction: float) -> float:
        return self._sent + fraction * self._ttl - time.monotonic()

    async def _send(self, method: str, timeout: float, call: Call) -> float:
        patience = min(self._gateways.patience, PATIENCE * self._ttl)
        request = Request(method, self._path, timeout=timeout, patience=patience, lane="upkeep")
        return (await send(self._gateways, request, call)).sent

    def _renew(self) -> None:
        cause, waits = "", pauses(PATIENCE * self._ttl)
        while not self.wait_lost(next(waits) if cause else self._left(RENEW_AFTER)):
            try:
                left = self._left(TRUST_FOR)
                call = Call(left, self._ended)
                call.cause = cause  # The last renewal may get too little time to learn it again.
                sent = block(self._send("PUT", left, call))
                if self.held:
                    self._sent, cause = sent, ""
            except Error as error:
                cause = str(error)
                if isinstance(error, (Lost, Denied)):  # Any other error may be a proxy's.
                    self._ended.set()
        if not self._released:
            self._gateways.process.releases.discard(self._shut_down)
            log.warning(
                "kvclient: %s is lost, and so are the keys of a lease; take a new one: %s",
                self._path.removeprefix("/v1/"),
                cause or "no renewal succeeded in time",
            )


class Lock(Hold):
    """Reserves keys for its holder. `token` is its fencing token.

    Its `with` block raises Lost if the lock ended first, unless the block raises another error.
    """

    async def __aexit__(self, *exception: object) -> None:
        await self.arelease()
        self._require_kept(exception[0])

    def __exit__(self, *exception: object) -> None:
        self.release()
        self._require_kept(exception[0])

    def _require_kept(self, raised: object) -> None:
        if self._was_lost and not raised:
            raise Lost(
                "LOCK_LOST",
                "the lock ended before its block, so another holder may have run meanwhile; "
                "check what the block has done without a fence",
            )


class Lease(Hold):
    """Deletes the keys that are bound to it when it ends."""


class Leadership(Lease):
    """The lease of an election's winner. `guard` holds in a transaction until it is deposed."""

    guard: tuple[str, Data, str]
    _has_resigned = False

    def release(self) -> None:
        """End it. Requests that it fences from now on raise Lost."""
        self._has_resigned = self._process == os.getpid()
        super().release()


def token_of(hold: Hold | None) -> str | None:
    return hold.token if hold else None


def lane_of(lock: Hold | None, lease: Hold | None = None) -> str:
    """A holder's requests have their own connections, because the others may wait for it."""
    return "lock" if lock else "lease" if lease else ""
