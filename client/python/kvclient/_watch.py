# SPDX-License-Identifier: Apache-2.0
"""Reads server-sent events, and resumes after the last whole one at any gateway."""
import json
import time
from collections.abc import Generator, Iterator
from contextlib import closing, suppress
from http.client import HTTPException, HTTPResponse
from typing import Any, Literal, NamedTuple

from ._errors import Gap
from ._http import Gateways, from_json, pauses

# A gateway sends something at least this often.
HEARTBEAT_S = 5


class Change(NamedTuple):
    """A `deleted_range` reaches from `key` to before `end`; an empty `end` is no bound."""
    kind: Literal["put", "deleted", "deleted_range"]
    key: bytes
    value: bytes
    end: bytes
    expired: bool


class Event(NamedTuple):
    """`token` resumes the watch after this event. It is empty until a listing is complete."""
    kind: Literal["reset", "row", "listed", "change", "progress", "silent", "back"]
    changes: list[Change]
    token: str


def change_of(data: Any) -> Change:
    key, value, end = (from_json(field or "") for field in (
        data.get("key") or data.get("from"), data.get("value"), data.get("to")))
    kind: Any = "put" if data["event"] == "row" else data["event"]
    return Change(kind, key, value, end, data.get("expired", False))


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


def follow(gateways: Gateways, path: str, token: str, lists: bool) -> Generator[Event, None, None]:
    waits = pauses()
    while True:
        answer = gateways.send("GET", path, kind="stream", patience=gateways.patience + HEARTBEAT_S,
                               headers={"Last-Event-ID": token} if token else {})
        with closing(answer.connection), answer.response:
            if lists and not token:
                yield Event("reset", [], "")
            for fields in messages(answer.response):
                if "id" not in fields and "data" not in fields:
                    continue
                data = json.loads(fields.get("data", '{"event": "progress"}'))
                kind, token, waits = data["event"], fields.get("id", token), pauses()
                if kind == "gap" and not lists:
                    raise Gap("GAP", data.get("message", "changes were missed; read the keys again"))
                if kind == "gap":
                    token = ""
                    break
                changes = [data] if kind in ("row", "put", "deleted") else data.get("changes", [])
                kind = "change" if kind in ("put", "deleted", "transaction") else kind
                yield Event(kind, [change_of(change) for change in changes], token)
            else:
                gateways.leave(answer.gateway)
        time.sleep(next(waits))
