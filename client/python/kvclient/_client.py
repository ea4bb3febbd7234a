# SPDX-License-Identifier: Apache-2.0
"""The operations of a client."""

import inspect
import math
import ssl
import sys
import threading
import time
from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Self, TypeVar

from ._errors import Conflict, Error, InDoubt, Invalid, Lost, ResultsLost, Unavailable
from ._holds import Hold, Leadership, Lease, Lock, lane_of, token_of
from ._http import Gateways, Request
from ._reads import (
    Entry,
    close_snapshot,
    entries_of_keys,
    entries_of_page,
    read_key,
    read_page,
    reading_steps,
    version_of,
)
from ._send import send
from ._transact import Plan, Transaction
from ._waits import Call, pauses
from ._watch import Change, Event, history, watch
from ._wire import (
    Data,
    Moment,
    Query,
    Step,
    flag,
    from_json,
    milliseconds,
    moment,
    to_bytes,
    to_json,
    to_keys,
)

T = TypeVar("T")
H = TypeVar("H", bound=Hold)
Pairs = Mapping[str, Data] | Mapping[bytes, Data] | Iterable[tuple[Data, Data]]

# A candidate looks this often whether the leader has gone.
ELECTION_POLL_S = 0.25
# A gateway lets one request wait so long for a lock.
LOCK_WAIT_S_MAX = 3600


class Result:
    """The outcome of `txn`. `held` says whether the guards held."""

    def __init__(self, answer: Any) -> None:
        self.held: bool = answer["guards_held"]
        self._rows = answer.get("rows")

    @property
    def values(self) -> list[bytes | None]:
        """The result of each step of the branch that ran. This may raise ResultsLost."""
        if self._rows is None:
            raise ResultsLost(
                "RESULTS_LOST", "executed once, but the results are lost; read the keys"
            )
        return [None if value is None else from_json(value) for _, value in self._rows]


def conditions(version: str | None, absent: bool = False) -> dict[str, str]:
    headers = {} if version is None else {"If-Match": f'"{version}"'}
    return headers | {"If-None-Match": "*"} if absent else headers


def first_key(steps: Sequence[Step]) -> bytes:
    """The gateway says what is wrong with a malformed step."""
    match steps:
        case [[_, str() | bytes() as key, *_], *_]:
            return to_bytes(key)
    return b""


def run_function(function: Callable[[Transaction], T], tx: Transaction) -> T:
    try:
        value = function(tx)
    except Exception:
        # The function may have wrapped the error that asks for another attempt.
        if not (tx._failure and tx._failure.code == "SNAPSHOT_TOO_OLD"):
            raise
    finally:
        tx._end()
    if tx._failure:
        raise tx._failure
    if inspect.iscoroutine(value):
        value.close()
        raise TypeError("Client.transact cannot run an async function; use AsyncClient")
    # A generator that still refers to tx has put off some of the transaction's work.
    deferred = inspect.getgeneratorlocals(value).values() if inspect.isgenerator(value) else ()
    if any(variable is tx for variable in deferred) or inspect.isasyncgen(value):
        raise TypeError("transact cannot run a generator; return a list instead")
    return value


class Client:
    """A client of one cluster, which threads may share.

    `gateways` is a list of URLs, or a string of them with commas. A request moves to the next one
    after a failure or `attempt_timeout`, and no repeat begins after `timeout`. `on_retry` gets the
    error before each repeat. At most `connections` ordinary requests are sent at a time.

    The `timeout` of a method replaces the client's, and also ends an attempt that is under way.
    """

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

    def close(self) -> None:
        """Close the idle connections. Locks and leases must be released separately."""
        self._http.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def get(
        self,
        key: Data,
        *,
        lock: Lock | None = None,
        stale: bool = False,
        at: Moment | None = None,
        timeout: float | None = None,
    ) -> Entry | None:
        """Read a key, or return None if it does not exist. `at` needs a kept history."""
        query = {"lock_token": token_of(lock), "stale": flag(stale), "at": moment(at)}
        return read_key(self._http, to_bytes(key), query, Call(timeout, lane=lane_of(lock)))

    def mget(
        self, keys: Iterable[Data], *, lock: Lock | None = None, timeout: float | None = None
    ) -> list[Entry | None]:
        """Read several keys at one moment."""
        steps = reading_steps(to_keys(keys))
        body = to_json({"ops": steps, "lock_token": token_of(lock)})
        request = Request("POST", "/v1/txn", body=body, expects="guards_held")
        request.first_key = first_key(steps)
        call = Call(timeout, lane=lane_of(lock))
        return entries_of_keys(send(self._http, request, call).json()) if steps else []

    def put(
        self,
        key: Data,
        value: Data,
        *,
        ttl: float | None = None,
        lease: Lease | None = None,
        lock: Lock | None = None,
        if_version: str | None = None,
        if_absent: bool = False,
        keep_ttl: bool = False,
        timeout: float | None = None,
    ) -> str:
        """Write a key, and return its version. A condition that fails raises Conflict."""
        query = {
            "ttl": None if ttl is None else f"{milliseconds(ttl)}ms",
            "lease": token_of(lease),
            "lock_token": token_of(lock),
            "keep_ttl": flag(keep_ttl),
        }
        call = Call(timeout, lane=lane_of(lock, lease))
        return self._write(key, to_bytes(value), query, conditions(if_version, if_absent), call)

    def mput(
        self,
        pairs: Pairs,
        *,
        ttl: float | None = None,
        keep_ttl: bool = False,
        lease: Lease | None = None,
        lock: Lock | None = None,
        leader: Leadership | None = None,
        timeout: float | None = None,
    ) -> None:
        """Write all keys or none."""
        rows = pairs.items() if isinstance(pairs, Mapping) else pairs
        steps: list[Step] = [("put", key, value) for key, value in map(to_keys, rows)]
        if steps:
            self.txn(
                steps,
                ttl=ttl,
                keep_ttl=keep_ttl,
                lease=lease,
                lock=lock,
                leader=leader,
                timeout=timeout,
            )

    def delete(
        self,
        key: Data,
        *,
        lock: Lock | None = None,
        if_version: str | None = None,
        timeout: float | None = None,
    ) -> bool:
        """Delete a key, and return whether it existed."""
        call = Call(timeout, lane=lane_of(lock))
        try:
            self._write(key, None, {"lock_token": token_of(lock)}, conditions(if_version), call)
        except Conflict as error:
            if error.code != "NOT_FOUND":
                raise
            return False
        return True

    def incr(self, key: Data, by: int = 1, *, timeout: float | None = None) -> int:
        """Add to a number, and return the sum. This may raise ResultsLost."""
        return int(self.txn([("incr", key, by)], timeout=timeout).values[0] or b"")

    def items(
        self,
        prefix: Data = "",
        *,
        start: Data = "",
        end: Data = "",
        limit: int | None = None,
        reverse: bool = False,
        keys_only: bool = False,
        page: int = 1000,
        at: Moment | None = None,
        timeout: float | None = None,
    ) -> Generator[Entry, None, None]:
        """Yield the keys with a prefix, from `start` to before `end`, all from one snapshot."""
        query: Query = {
            "prefix": prefix,
            "from": start or None,
            "to": end or None,
            "reverse": flag(reverse),
            "keys_only": flag(keys_only),
        }
        call, snapshot, cursor = Call(timeout), "", None
        left = sys.maxsize if limit is None else limit
        try:
            while left:
                place = {"snapshot": snapshot or "new", "cursor": cursor}
                place["at"] = None if snapshot else moment(at)
                rows = read_page(
                    self._http, {**query, **place, "limit": str(min(page, left))}, call
                )
                snapshot, cursor = rows["snapshot"], rows.get("cursor")
                left = left - len(rows["result"]) if cursor else 0
                yield from entries_of_page(rows)
        finally:
            close_snapshot(self._http, snapshot)

    def create(
        self, key: Data, value: Data, partition: int, *, timeout: float | None = None
    ) -> None:
        """Write a new key in this partition. A key that exists raises Conflict."""
        body = to_json({"key": key, "value": value, "on": partition})
        send(
            self._http,
            Request("POST", "/v1/create", body=body, kind="write", expects="op"),
            Call(timeout),
        )

    def move(self, key: Data, partition: int, *, timeout: float | None = None) -> None:
        """Move a key to this partition. A missing key raises Conflict."""
        body = to_json({"key": key, "to": partition})
        send(
            self._http,
            Request("POST", "/v1/move", body=body, kind="write", expects="op"),
            Call(timeout),
        )

    def where(self, key: Data, *, timeout: float | None = None) -> int:
        """Return the partition that has the key, or that a put would give it."""
        request = Request("POST", "/v1/where", body=to_json({"key": key}), expects="partition")
        return int(send(self._http, request, Call(timeout)).json()["result"][0]["partition"])

    def txn(
        self,
        then: Sequence[Step],
        *,
        guards: Sequence[Step] = (),
        otherwise: Sequence[Step] = (),
        ttl: float | None = None,
        keep_ttl: bool = False,
        lease: Lease | None = None,
        lock: Lock | None = None,
        leader: Leadership | None = None,
        timeout: float | None = None,
    ) -> Result:
        """Run `then` if all guards hold, or else `otherwise`. A step is like ("incr", "a", 5)."""
        if leader and otherwise:
            raise Invalid("INVALID", "a deposed leader would run `otherwise`; use transact instead")
        fields = {
            "ops": then,
            "else": otherwise,
            "ttl_ms": milliseconds(ttl),
            "keep_ttl": keep_ttl or None,
            "lease": token_of(lease),
        }
        return self._txn(
            guards, fields, lock, leader, Call(timeout, lane=lane_of(lock, lease or leader))
        )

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
        call, began = Call(timeout, lane=lane_of(lock, leader)), time.monotonic()
        plan = Plan(self._http, call, to_bytes(prefix), token_of(lock))
        conflict = Conflict("CONFLICT", "other clients kept changing what was read; not executed")
        waits = pauses()
        while True:
            tx, has_fallback = Transaction(plan), not plan.wants_snapshot
            try:
                value = run_function(function, tx)
                steps, keeps = tx._steps()
                fields = {"ops": steps, "keep_ttl": keeps or None}
                if not (steps or leader) or self._txn(tx._guards, fields, lock, leader, call).held:
                    return value
            except Lost as error:
                if error.code != "SNAPSHOT_TOO_OLD":
                    raise
                if has_fallback and tx._failure:  # A function that only reads never conflicts.
                    continue
            pause = next(waits)
            if time.monotonic() + pause >= began + self._http.timeout_of(call):
                raise conflict
            call.cause = str(conflict)
            self._http.warn(began, conflict.code, conflict.text)
            call.pause(pause)

    def call(
        self,
        tag: str,
        procedure: str,
        argument: Data = "",
        *,
        wait: float = 0,
        timeout: float | None = None,
    ) -> bytes:
        """Call a procedure. A call that may have been executed is not repeated."""
        body = to_json(
            {
                "tag": tag,
                "procedure": procedure,
                "argument": argument,
                "wait_ms": milliseconds(wait),
            }
        )
        request = Request(
            "POST",
            "/v1/call",
            body=body,
            kind="call",
            expects="result",
            patience=self._http.patience + wait,
            quiet=wait,
        )
        return from_json(send(self._http, request, Call(timeout)).json()["result"] or "")

    def lock(
        self,
        *keys: Data,
        ttl: float = 10,
        wait: float = math.inf,
        shared: bool = False,
        timeout: float | None = None,
        stop: threading.Event | None = None,
    ) -> Lock:
        """Lock all keys. Raise Conflict if another holder keeps one for longer than `wait`."""
        call, end = Call(timeout, stop), time.monotonic() + wait
        fields = {"keys": keys, "shared": shared, "ttl_ms": milliseconds(ttl)}

        def body() -> bytes:
            turn = max(0, request.waits_until - time.monotonic())
            return to_json({**fields, "wait_ms": milliseconds(turn)})

        # The first request does not wait, so that only waiters need connections of their own.
        request = Request("POST", "/v1/locks", body=body, expects="lock_token", lane="grant")
        while True:
            try:
                return self._grant(Lock, request, ttl, call)
            except Error as error:
                if error.code == "QUEUED" and request.waits_until > -math.inf:
                    # Its lock may be free, and those who have the connections may wait for it.
                    request.lane, request.waits_until = "poll", -math.inf
                    continue
                waited = error.code == "QUEUED" and request.lane != "grant"
                if error.code != "LOCKED" and not waited:
                    raise
                if time.monotonic() >= end:
                    raise Conflict("LOCKED", error.text) from None
                call.cause = str(error)
            request.lane = f"wait {keys}"
            request.waits_until = min(end, time.monotonic() + LOCK_WAIT_S_MAX)

    def lease(self, ttl: float = 10, *, timeout: float | None = None) -> Lease:
        """Open a lease, to which `put` and `txn` can bind keys."""
        return self._lease(Lease, ttl, Call(timeout))

    def elect(
        self,
        key: Data,
        name: Data,
        *,
        ttl: float = 10,
        timeout: float | None = None,
        stop: threading.Event | None = None,
    ) -> Leadership:
        """Wait until this client leads. The key holds `name` for as long as it does."""
        call = Call(timeout, stop, "lease")
        while True:
            if present := read_key(self._http, to_bytes(key), {}, call):
                call.cause = f"the leader is {present.value[:100]!r}"
            else:
                leader, won = self._lease(Leadership, ttl, call), False
                try:
                    with suppress(Conflict, Lost, InDoubt):  # The release undoes a write in doubt.
                        query, absent = {"lease": leader.token}, conditions(None, absent=True)
                        version = self._write(key, to_bytes(name), query, absent, call)
                        leader.guard = ("version", key, version)
                        won = leader.held
                finally:
                    if not won:
                        leader.release()
                if won:
                    return leader
            call.pause(ELECTION_POLL_S)

    def watch(
        self,
        prefix: Data = "",
        *,
        ordered: bool = False,
        listing: bool = False,
        after: str = "",
        since: Moment | None = None,
        previous: bool = False,
        timeout: float | None = None,
        stop: threading.Event | None = None,
    ) -> Generator[Event, None, None]:
        """Yield the changes after the token `after`, or else from the first event on, until `stop`.

        With `listing`, a watch without a token begins with a `reset` and the existing keys, and
        does so again after a gap. Otherwise a gap raises Gap. `since` needs `ordered`.
        """
        query: Query = {
            "prefix": prefix,
            "ordered": flag(ordered),
            "list": flag(listing),
            "previous": flag(previous),
            "since": moment(since),
        }
        return watch(self._http, query, after, timeout, stop)

    def history(
        self,
        key: Data,
        *,
        since: Moment | None = None,
        previous: bool = False,
        timeout: float | None = None,
    ) -> Generator[Change, None, None]:
        """Yield the kept changes of a key, oldest first."""
        query = {"key": key, "since": moment(since), "previous": flag(previous)}
        return history(self._http, query, Call(timeout))

    def _write(
        self, key: Data, value: bytes | None, query: Query, headers: dict[str, str], call: Call
    ) -> str:
        method = "DELETE" if value is None else "PUT"
        request = Request(method, "/v1/keys/", to_bytes(key), query, value, headers, kind="write")
        request.takes_slot = True
        return version_of(send(self._http, request, call))

    def _txn(
        self,
        guards: Sequence[Step],
        fields: Mapping[str, Any],
        lock: Lock | None,
        leader: Leadership | None,
        call: Call,
    ) -> Result:
        fence = [leader.guard] if leader else []
        body = to_json(
            {"guards": [*(guards or ()), *fence], **fields, "lock_token": token_of(lock)}
        )
        request = Request(
            "POST", "/v1/txn", body=body, kind="write", expects="guards_held", takes_slot=True
        )
        request.first_key = first_key(fields.get("ops", ()))
        result = Result(send(self._http, request, call).json())
        if leader and not result.held and not self._txn(fence, {}, None, None, call).held:
            leader.release()
            raise Lost("DEPOSED", "this client is no longer the leader; not executed")
        return result

    def _lease(self, kind: type[H], ttl: float, call: Call) -> H:
        body = to_json({"ttl_ms": milliseconds(ttl)})
        request = Request("POST", "/v1/leases", body=body, expects="lease", lane="grant")
        return self._grant(kind, request, ttl, call)

    def _grant(self, kind: type[H], request: Request, ttl: float, call: Call) -> H:
        """A repeat is harmless: nobody renews a grant whose answer was lost, so its TTL ends it."""
        end = math.inf
        while True:
            answer = send(self._http, request, call)
            end = min(end, time.monotonic() + self._http.timeout_of(call))
            token = answer.json()[request.expects]
            try:
                return kind(self._http, request.path + "/", token, ttl, answer.sent, call)
            except (Lost, Unavailable):  # The grant ended before it could be confirmed.
                if time.monotonic() >= end:
                    raise
