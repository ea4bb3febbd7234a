# SPDX-License-Identifier: Apache-2.0
"""Reads server-sent events, and resumes after the last whole one at any gateway."""

import json
import time
from collections import deque
from contextlib import suppress
from typing import Any, Literal, NamedTuple

from ._connection import Exchange
from ._errors import Gap, Unavailable
from ._http import Answer, Gateways, Request
from ._reads import Entry
from ._send import send
from ._waits import Call, pauses
from ._wire import Query, from_json

# A gateway sends something at least this often.
HEARTBEAT_S = 5

# A listing that breaks off begins again, but not for ever.
LISTINGS_MAX = 3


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


class Messages:
    """Gives the fields of each event once its blank line has arrived."""

    def __init__(self, response: Exchange) -> None:
        self._response = response
        self._lines: deque[bytearray] = deque([bytearray()])  # The last one is incomplete.
        self.reason = "its connection ended"

    async def read(self) -> dict[str, str] | None:
        """Return None if the connection has ended."""
        fields: dict[str, str] = {}
        while await self._has_line():
            if line := self._lines.popleft().decode().strip("\r"):
                name, _, value = line.partition(":")
                fields[name] = value.strip()
                self.reason = fields.get("reason", self.reason)
            elif "id" in fields or "data" in fields:
                return fields
        return None

    async def _has_line(self) -> bool:
        with suppress(OSError):
            while len(self._lines) == 1 and (piece := await self._response.read()):
                first, *others = bytearray(piece).split(b"\n")
                self._lines[0] += first
                self._lines += others
        return len(self._lines) > 1


class Watch:
    def __init__(self, gateways: Gateways, path: str, query: Query, token: str, call: Call) -> None:
        self._gateways, self._token, self._call = gateways, token, call
        self._request = Request("GET", path, query=query, kind="stream")
        self._request.patience = gateways.patience + HEARTBEAT_S
        self._lists = bool(query.get("list"))
        self._waits, self._heard = pauses(), time.monotonic()
        self._answer: Answer | None = None
        self._broken = 0  # This many listings in a row have broken off.

    def close(self) -> None:
        if self._answer:
            self._gateways.process.streams.discard(self._answer.response)
            self._answer.response.close()
            self._answer = None

    async def read(self) -> Event:
        while True:
            if not self._answer:
                self._request.headers = {"Last-Event-ID": self._token} if self._token else {}
                self._answer = await send(self._gateways, self._request, self._call)
                self._gateways.process.streams.add(self._answer.response)
                self._messages, self._has_rows = Messages(self._answer.response), False
                if self._lists and not self._token:
                    return Event("reset", [], "")
            if not (fields := await self._messages.read()):
                self._gateways.leave(self._answer.gateway)
                text = "no event arrives; a proxy may buffer them"
                self._gateways.warn(self._heard + HEARTBEAT_S, "WATCH", text)
                self._note_break()
            elif event := self._take(fields):
                return event
            self.close()
            await self._call.pause(next(self._waits))

    def _note_break(self) -> None:
        self._broken += self._has_rows and not self._token
        if self._broken >= LISTINGS_MAX:
            raise Unavailable(
                "UNAVAILABLE",
                f"the listing broke off {LISTINGS_MAX} times; read its rows faster, or check the "
                f"gateways and any proxy; the last cause: {self._messages.reason}",
            )

    def _take(self, fields: dict[str, str]) -> Event | None:
        """Return None if the keys must be listed again."""
        self._call.cause = "the watch was running"
        self._call.check()
        data = json.loads(fields.get("data", '{"event": "progress"}'))
        kind, self._token = data["event"], fields.get("id", self._token)
        self._waits, self._heard = pauses(), time.monotonic()
        self._has_rows |= kind == "row"
        self._broken = 0 if kind == "listed" else self._broken
        if kind == "gap" and not self._lists:
            raise Gap("GAP", data.get("message", "changes were missed; read the keys again"))
        if kind == "gap":
            self._token = ""
            return None
        changes = [data] if kind in ("row", "put", "deleted") else data.get("changes", [])
        kind = "change" if kind in ("put", "deleted", "transaction") else kind
        return Event(kind, [change_of(change, version_of(data)) for change in changes], self._token)
