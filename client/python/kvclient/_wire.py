# SPDX-License-Identifier: Apache-2.0
"""How keys, values and errors are written in requests and answers."""

import json
import math
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Any
from urllib.parse import quote, urlencode

from ._errors import Conflict, Denied, Error, InDoubt, Invalid, Lost, ProcedureError, Unavailable
from ._zones import unix_time, with_zone

Data = str | bytes
# A step that sets its key may end with {"ttl": seconds} or {"lease": lease}.
Step = Sequence[Data | int | Mapping[str, Any]]
# A number is a Unix time, and a text is as for kvctl, such as "10m" for that long ago.
Moment = datetime | float | str
Query = Mapping[str, Data | None]

ERRORS: dict[int | str, type[Error]] = {
    401: Denied,
    403: Denied,
    404: Conflict,
    409: Conflict,
    410: Lost,
    412: Conflict,
    500: Conflict,
    503: Unavailable,
    504: InDoubt,
    "IN_PROGRESS": InDoubt,
    "SESSION_ENDED": Lost,
    "NO_ROUTE": Invalid,
}
# With these statuses, a proxy asks for a repeat of a request that it has not forwarded.
PROXY_REFUSALS = (408, 425, 429)


def to_bytes(data: Data) -> bytes:
    try:
        return data.encode() if isinstance(data, str) else bytes(memoryview(data))
    except TypeError:
        raise TypeError(f"a key or value must be str or bytes, not {type(data).__name__}") from None


def to_keys(keys: Iterable[Data]) -> list[bytes]:
    if isinstance(keys, (str, bytes)):
        raise TypeError("this takes a list of keys, not one key")
    return [to_bytes(key) for key in keys]


def from_json(data: str | dict[str, str]) -> bytes:
    return data.encode() if isinstance(data, str) else bytes.fromhex(data["hex"])


def to_json(fields: Mapping[str, object]) -> bytes:
    given = {name: value for name, value in fields.items() if value is not None}
    return json.dumps(given, default=lambda data: {"hex": to_bytes(data).hex()}).encode()


def milliseconds(seconds: float | None) -> int | None:
    return None if seconds is None else math.ceil(1000 * seconds)


def moment(time: Moment | None) -> str | None:
    if time is None or isinstance(time, str):
        return time and with_zone(time)
    return f"@{unix_time(time) if isinstance(time, datetime) else time:.6f}"


def flag(value: bool) -> str | None:
    return "true" if value else None


def target(path: str, key: bytes, query: Query) -> str:
    given = {name: to_bytes(value) for name, value in query.items() if value is not None}
    return path + quote(key, safe="") + ("?" + urlencode(given, quote_via=quote) if given else "")


def error_of(status: int, body: bytes) -> Error:
    if status in PROXY_REFUSALS:
        return Unavailable(f"HTTP_{status}", repr(body[:200]))
    try:
        fields = json.loads(body)
        code, text = fields["error"], fields.get("why") or fields["text"]
    except (ValueError, LookupError, TypeError):  # A proxy may have forwarded the request first.
        return (InDoubt if status >= 500 else Invalid)(f"HTTP_{status}", repr(body[:200]))
    if fields.get("procedure_error"):
        return ProcedureError("PROCEDURE_ERROR", str(text))
    error = ERRORS.get(code, ERRORS.get(status, Invalid))(code, str(text))
    if isinstance(error, Conflict) and fields.get("why_is_json"):
        error.value = json.loads(text)
    return error


def met_lock(error: Error) -> bool:
    """A read that has waited for a lock is UNAVAILABLE, and only its text names the lock."""
    phrases = ("has been locked for", "reserved by a waiting lock")
    return error.code == "LOCKED" or any(phrase in error.text for phrase in phrases)


def check_json_keys(value: object) -> None:
    """Refuse the keys that `json.dumps` turns into strings. The value must have no cycle."""
    left = [value]
    while left:
        item = left.pop()
        if isinstance(item, dict):
            for key in item:
                if not isinstance(key, str):
                    raise TypeError(f"JSON has only strings as keys; convert {key!r} with str()")
            left.extend(item.values())
        elif isinstance(item, (list, tuple)):
            left.extend(item)
