# SPDX-License-Identifier: Apache-2.0
"""Locks, leases and leadership, each renewed by a thread of its own."""
import os
import threading
import time
from contextlib import suppress
from typing import Self

from ._errors import Error
from ._http import Data, Gateways

# These are fractions of the TTL, counted from the sending of the last successful renewal. The
# store counts from a later moment, so a holder gives up before anyone else can take its place.
RENEW_AFTER, TRUST_FOR = 1 / 3, 0.9
# A renewal waits for this fraction at one gateway, which leaves time to try two more.
PATIENCE = 1 / 5


class Hold:
    def __init__(self, gateways: Gateways, path: str, token: str, ttl: float, sent: float) -> None:
        self.token = token
        self._gateways, self._path, self._ttl, self._sent = gateways, path + token, ttl, sent
        self._ended, self._process = threading.Event(), os.getpid()
        if self._left(RENEW_AFTER) <= 0:  # A grant that was waited for has an unknown age.
            self._sent = self._send("PUT", ttl)
        threading.Thread(target=self._renew, name="kvclient renewal", daemon=True).start()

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
            self._ended.set()
            with suppress(Error):
                self._send("DELETE", self._left(1))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.release()

    def _left(self, fraction: float) -> float:
        return self._sent + fraction * self._ttl - time.monotonic()

    def _send(self, method: str, timeout: float) -> float:
        patience = min(self._gateways.patience, PATIENCE * self._ttl)
        return self._gateways.send(method, self._path, timeout=timeout, patience=patience).sent

    def _renew(self) -> None:
        with suppress(Error):
            while not self.wait_lost(self._left(RENEW_AFTER)):
                sent = self._send("PUT", self._left(TRUST_FOR))
                if self.held:
                    self._sent = sent
        self._ended.set()


class Lock(Hold):
    """Reserves keys for its holder. `token` is its fencing token."""


class Lease(Hold):
    """Deletes the keys that are bound to it when it ends."""


class Leadership(Lease):
    """The lease of an election's winner. `guard` holds in a transaction until it is deposed."""
    guard: tuple[str, Data, str]
