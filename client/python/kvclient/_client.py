# SPDX-License-Identifier: Apache-2.0
"""The operations of a client, and its optimistic transactions."""
import json
import math
import ssl
import time
from collections.abc import Callable, Generator, Sequence
from contextlib import suppress
from typing import Any, NamedTuple, Self, TypeVar

from ._errors import Conflict, Error, InDoubt, Lost, ResultsLost, Unavailable
from ._holds import Hold, Leadership, Lease, Lock
from ._http import Answer, Data, Gateways, from_json, pauses, target, to_bytes, to_json
from ._watch import Event, follow

Step = Sequence[Data | int]
T = TypeVar("T")
H = TypeVar("H", bound=Hold)

# A candidate looks this often whether the leader has gone.
ELECTION_POLL_S = 0.25
# Closing a snapshot delays its reader at most so long.
CLOSE_S = 1


class Entry(NamedTuple):
    """`expires` is a Unix time. Only `get` gives it, and only for a key that has one."""
    key: bytes
    value: bytes
    version: str
    expires: float | None = None


class Result:
    """The outcome of `txn`. `held` says whether the guards held."""

    def __init__(self, answer: Any) -> None:
        self.held: bool = answer["guards_held"]
        self._rows = answer.get("rows")

    @property
    def values(self) -> list[bytes | None]:
        """The result of each step of the branch that ran. This may raise ResultsLost."""
        if self._rows is None:
            raise ResultsLost("RESULTS_LOST", "executed once, but the results are lost; read the keys")
        return [None if value is None else from_json(value) for _, value in self._rows]


def milliseconds(seconds: float | None) -> int | None:
    return None if seconds is None else math.ceil(1000 * seconds)


def conditions(version: str | None, absent: bool = False) -> dict[str, str]:
    headers = {} if version is None else {"If-Match": f'"{version}"'}
    return headers | {"If-None-Match": "*"} if absent else headers


def version_of(answer: Answer) -> str:
    return answer.response.getheader("ETag", "").removeprefix("W/").strip('"')


def token_of(hold: Hold | None) -> str | None:
    return hold.token if hold else None


class Client:
    """A client of one cluster, which threads may share.

    `gateways` is a list of URLs, or a string of them with commas. A request moves to the next one
    after a failure or `attempt_timeout`, and no repeat begins after `timeout`. `on_retry` gets the
    error before each repeat.
    """

    def __init__(self, gateways: str | Sequence[str], *, user: str | None = None, password: str = "",
                 tls: ssl.SSLContext | None = None, timeout: float = math.inf,
                 attempt_timeout: float = 7, on_retry: Callable[[Error], object] | None = None) -> None:
        urls = gateways.split(",") if isinstance(gateways, str) else gateways
        self._http = Gateways(urls, user and f"{user}:{password}", tls, timeout, attempt_timeout, on_retry)

    def close(self) -> None:
        """Close the idle connections. Locks and leases must be released separately."""
        self._http.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def get(self, key: Data, *, lock: Lock | None = None, stale: bool = False) -> Entry | None:
        """Read a key, or return None if it does not exist."""
        return self._get(key, lock_token=token_of(lock), stale="true" if stale else None)

    def put(self, key: Data, value: Data, *, ttl: float | None = None, lease: Lease | None = None,
            lock: Lock | None = None, if_version: str | None = None, if_absent: bool = False,
            keep_ttl: bool = False) -> str:
        """Write a key, and return its version. A condition that fails raises Conflict."""
        path = target("/v1/keys/", key, ttl=None if ttl is None else f"{milliseconds(ttl)}ms",
                      lease=token_of(lease), lock_token=token_of(lock), keep_ttl="true" if keep_ttl else None)
        answer = self._http.send("PUT", path, to_bytes(value), kind="write",
                                 headers=conditions(if_version, if_absent))
        return version_of(answer)

    def delete(self, key: Data, *, lock: Lock | None = None, if_version: str | None = None) -> bool:
        """Delete a key, and return whether it existed."""
        try:
            self._http.send("DELETE", target("/v1/keys/", key, lock_token=token_of(lock)),
                            kind="write", headers=conditions(if_version))
        except Conflict as error:
            if error.code != "NOT_FOUND":
                raise
            return False
        return True

    def incr(self, key: Data, by: int = 1) -> int:
        """Add to a number, and return the sum. This may raise ResultsLost."""
        return int(self.txn([("incr", key, by)]).values[0] or b"")

    def items(self, prefix: Data = "", *, page: int = 1000) -> Generator[Entry, None, None]:
        """Yield the keys with a prefix in order, all from one snapshot."""
        rows = self._page(prefix, snapshot="new", limit=str(page))
        try:
            while True:
                for (key, value), version in zip(rows["result"], rows["versions"]):
                    yield Entry(from_json(key), from_json(value), version)
                if not rows["more"]:
                    return
                rows = self._page(prefix, snapshot=rows["snapshot"], limit=str(page), cursor=rows["cursor"])
        finally:
            self._close_snapshot(rows["snapshot"])

    def txn(self, then: Sequence[Step], *, guards: Sequence[Step] = (), otherwise: Sequence[Step] = (),
            ttl: float | None = None, lease: Lease | None = None, lock: Lock | None = None) -> Result:
        """Run `then` if all guards hold, or else `otherwise`. A step is like ("incr", "a", 5)."""
        body = to_json({"guards": guards, "ops": then, "else": otherwise, "ttl_ms": milliseconds(ttl),
                        "lease": token_of(lease), "lock_token": token_of(lock)})
        return Result(json.loads(self._http.send("POST", "/v1/txn", body, kind="write").body))

    def transact(self, function: Callable[["Transaction"], T], *, prefix: Data = "",
                 lock: Lock | None = None, leader: Leadership | None = None) -> T:
        """Run a function on a snapshot of `prefix` and commit its writes; repeat on a conflict."""
        end = time.monotonic() + self._http.timeout
        for pause in pauses():
            tx = Transaction(self, prefix)
            try:
                value = function(tx)
                if tx._commit(lock, leader):
                    return value
            except Lost as error:
                if error.code != "SNAPSHOT_TOO_OLD":
                    raise
            finally:
                self._close_snapshot(tx._snapshot)
            if leader and not self.txn([], guards=[leader.guard]).held:
                leader.release()
                raise Lost("DEPOSED", "this client is no longer the leader; not executed")
            if time.monotonic() + pause >= end:
                break
            time.sleep(pause)
        raise Conflict("CONFLICT", "other clients kept changing what was read; not executed")

    def call(self, tag: str, procedure: str, argument: Data = "", *, wait: float = 0) -> bytes:
        """Call a procedure. A call that may have been executed is not repeated."""
        body = to_json({"tag": tag, "procedure": procedure, "argument": argument, "wait_ms": milliseconds(wait)})
        answer = self._http.send("POST", "/v1/call", body, kind="call", patience=self._http.patience + wait)
        return from_json(json.loads(answer.body)["result"] or "")

    def lock(self, *keys: Data, ttl: float = 10, wait: float = math.inf, shared: bool = False) -> Lock:
        """Lock all keys. Raise Conflict if another holder keeps one for longer than `wait`."""
        end = time.monotonic() + wait
        while True:
            # The wait has turns, because a paused gateway looks like a lock that stays taken.
            turn = max(0, min(end - time.monotonic(), self._http.patience))
            try:
                return self._grant(Lock, ttl, turn, keys=keys, shared=shared, wait_ms=milliseconds(turn))
            except Conflict as error:
                if error.code != "LOCKED" or time.monotonic() >= end:
                    raise

    def lease(self, ttl: float = 10) -> Lease:
        """Open a lease, to which `put` and `txn` can bind keys."""
        return self._grant(Lease, ttl)

    def elect(self, key: Data, name: Data, *, ttl: float = 10) -> Leadership:
        """Wait until this client leads. The key holds `name` for as long as it does."""
        while True:
            if self.get(key) is None:
                leader, won = self._grant(Leadership, ttl), False
                try:
                    with suppress(Conflict, Lost, InDoubt):  # The release undoes a write in doubt.
                        leader.guard = ("version", key, self.put(key, name, lease=leader, if_absent=True))
                        won = leader.held
                finally:
                    if not won:
                        leader.release()
                if won:
                    return leader
            time.sleep(ELECTION_POLL_S)

    def watch(self, prefix: Data = "", *, ordered: bool = False, listing: bool = False,
              after: str = "") -> Generator[Event, None, None]:
        """Yield the changes after the token `after`, or else from the first event on.

        With `listing`, a watch without a token begins with a `reset` and the existing keys, and
        does so again after a gap. Otherwise a gap raises Gap.
        """
        path = target("/v1/watch", prefix=prefix, ordered=json.dumps(ordered), list=json.dumps(listing))
        return follow(self._http, path, after, listing)

    def _get(self, key: Data, **query: str | None) -> Entry | None:
        try:
            answer = self._http.send("GET", target("/v1/keys/", key, **query))
        except Conflict as error:
            if error.code != "NOT_FOUND":
                raise
            return None
        headers = answer.response.headers
        return Entry(to_bytes(key), answer.body, version_of(answer),
                     int(headers["Kv-End"]) / 1000 if "Kv-End" in headers else None)

    def _page(self, prefix: Data, **query: str) -> Any:
        return json.loads(self._http.send("GET", target("/v1/keys", prefix=prefix, **query)).body)

    def _close_snapshot(self, name: str) -> None:
        if name:
            with suppress(Error):  # An idle snapshot closes by itself.
                self._http.send("DELETE", target("/v1/snapshots/", name), timeout=0, patience=CLOSE_S)

    def _grant(self, kind: type[H], ttl: float, wait: float = 0, **fields: object) -> H:
        """A repeat is harmless: nobody renews a grant whose answer was lost, so its TTL ends it."""
        path, field = ("/v1/locks", "lock_token") if kind is Lock else ("/v1/leases", "lease")
        body = to_json({"ttl_ms": milliseconds(ttl), **fields})
        end = time.monotonic() + self._http.timeout
        while True:
            answer = self._http.send("POST", path, body, patience=self._http.patience + wait)
            try:
                return kind(self._http, path + "/", json.loads(answer.body)[field], ttl, answer.sent)
            except (Lost, Unavailable):  # The grant ended before it could be confirmed.
                if time.monotonic() >= end:
                    raise


class Transaction:
    """One attempt of `transact`. Its reads see a snapshot and its own writes."""

    def __init__(self, client: Client, prefix: Data) -> None:
        self._client, self._prefix, self._snapshot = client, prefix, ""
        self._failure: Error | None = None
        self._guards: dict[bytes, Step] = {}
        self._writes: dict[bytes, bytes | None] = {}

    def get(self, key: Data) -> bytes | None:
        key = to_bytes(key)
        if key in self._writes:
            return self._writes[key]
        try:
            entry = self._client._get(key, snapshot=self._open())
        except Error as error:
            self._failure = error
            raise
        self._guards[key] = ["version", key, entry.version if entry else ""]
        return entry.value if entry else None

    def put(self, key: Data, value: Data) -> None:
        self._writes[to_bytes(key)] = to_bytes(value)

    def delete(self, key: Data) -> None:
        self._writes[to_bytes(key)] = None

    def _commit(self, lock: Lock | None, leader: Leadership | None) -> bool:
        if self._failure:  # The function has caught it, but no guard covers that read.
            raise self._failure
        steps: list[Step] = [["delete", k] if v is None else ["put", k, v] for k, v in self._writes.items()]
        guards = [*self._guards.values(), *([leader.guard] if leader else [])]
        return not (steps or leader) or self._client.txn(steps, guards=guards, lock=lock).held

    def _open(self) -> str:
        if not self._snapshot:
            self._snapshot = self._client._page(self._prefix, snapshot="new", limit="1", keys_only="true")["snapshot"]
        return self._snapshot
