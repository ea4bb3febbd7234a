# SPDX-License-Identifier: Apache-2.0
"""Reads server-sent events, and resumes after the last whole one at any gateway."""

import json
import threading
import time
from collections.abc import Generator, Iterator
from contextlib import closing, suppress
from http.client import HTTPException, HTTPResponse
from typing import Any, Literal, NamedTuple

from ._errors import Gap, Unavailable
from ._http import Gateways, Request
from ._reads import Entry
from ._send import send
from ._waits import Call, pauses
from ._wire import Query, from_json

# A gateway sends something at least this often.
HEARTBEAT_S = 5


class ChangeTuple(NamedTuple):
    kind: Literal["put", "deleted", "deleted_range"]
    key: bytes
    value: bytes
    end: bytes
    expired: bool


class Change(ChangeTuple):
    """A `deleted_range` reaches from `key` to before `end`; an empty `end` is no bound.

    `version` and `previous` are not part of the tuple, so that it unpacks into five names.
    """

    version: str = ""
    previous: Entry | None = None

    @property
    def time(self) -> float:
        """The Unix time of the change, by its leader's clock."""
        return int(self.version[:16], 16) / 1e6


class Event(NamedTuple):
    """`token` resumes the watch after this event. It is empty until a listing is complete."""

    kind: Literal["reset", "row", "listed", "change", "progress", "silent", "back"]
    changes: list[Change]
    token: str


def version_of(data: Any) -> str:
    return f"{data['version']:016x}{data['version_group']:04x}" if "version" in data else ""


def change_of(data: Any, version: str) -> Change:
    key, value, end = (
        from_json(field or "")
        for field in (data.get("key") or data.get("from"), data.get("value"), data.get("to"))
    )
    kind: Any = "put" if data["event"] == "row" else data["event"]
    change = Change(kind, key, value, end, data.get("expired", False))
    change.version = version
    if previous := data.get("previous"):
        change.previous = Entry(key, from_json(previous["value"]), version_of(previous))
    return change


def messages(response: HTTPResponse) -> Iterator[dict[str, str]]:
    """Yield the fields of each event once its blank line has arrived."""
    fields: dict[str, str] = {}
    with suppress(OSError, HTTPException):
        for line in response:
            if line in (b"\n", b"\r\n"):
                yield fields
                fields = {}
            elif line.endswith(b"\n"):
                name, _, value = line.decode().partition(":")
                fields[name] = value.strip()


def watch(
    gateways: Gateways,
    query: Query,
    token: str,
    timeout: float | None,
    stop: threading.Event | None,
) -> Generator[Event, None, None]:
    call = Call(timeout, stop)
    try:
        with closing(follow(gateways, "/v1/watch", query, token, call)) as events:
            for event in events:
                call.cause = "the watch was running"
                call.check()
                yield event
    except Unavailable:
        if not (stop and stop.is_set()):
            raise


def history(gateways: Gateways, query: Query, call: Call) -> Generator[Change, None, None]:
    with closing(follow(gateways, "/v1/history", query, "", call)) as events:
        for event in events:
            if event.kind == "listed":
                return
            yield from event.changes


def follow(
    gateways: Gateways, path: str, query: Query, token: str, call: Call
) -> Generator[Event, None, None]:
    waits, lists, heard = pauses(), bool(query.get("list")), time.monotonic()
    while True:
        request = Request(
            "GET",
            path,
            query=query,
            kind="stream",
            patience=gateways.patience + HEARTBEAT_S,
            headers={"Last-Event-ID": token} if token else {},
        )
        answer = send(gateways, request, call)
        with closing(answer.connection), answer.response:
            if lists and not token:
                yield Event("reset", [], "")
            for fields in messages(answer.response):
                if "id" not in fields and "data" not in fields:
                    continue
                data = json.loads(fields.get("data", '{"event": "progress"}'))
                kind, token, waits = data["event"], fields.get("id", token), pauses()
                heard = time.monotonic()
                if kind == "gap" and not lists:
                    raise Gap(
                        "GAP", data.get("message", "changes were missed; read the keys again")
                    )
                if kind == "gap":
                    token = ""
                    break
                changes = [data] if kind in ("row", "put", "deleted") else data.get("changes", [])
                kind = "change" if kind in ("put", "deleted", "transaction") else kind
                yield Event(
                    kind, [change_of(change, version_of(data)) for change in changes], token
                )
            else:
                gateways.leave(answer.gateway)
                gateways.warn(
                    heard + HEARTBEAT_S, "WATCH", "no event arrives; a proxy may buffer them"
                )
        call.pause(next(waits))
