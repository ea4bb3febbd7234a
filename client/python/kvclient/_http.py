# SPDX-License-Identifier: Apache-2.0
"""Sends a request to one gateway after the other, until its outcome is known."""
import base64
import json
import os
import random
import selectors
import ssl
import time
import uuid
from collections import defaultdict, deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from typing import Literal, NamedTuple
from urllib.parse import quote, urlencode, urlsplit

from ._errors import Conflict, Denied, Error, InDoubt, Invalid, Lost, Unavailable

Data = str | bytes

# Repeats end well before the gateways forget an idempotency key, which is after 24 hours.
REPEAT_S_MAX = 12 * 3600
PAUSE_S_MIN, PAUSE_S_MAX = 0.02, 1.0
IDLE_CONNECTIONS_MAX = 16
# A gateway refuses a larger body by closing the connection, which would leave the write in doubt.
BODY_BYTES_MAX = {"PUT": 1 << 20, "POST": 16 << 20}

# These failures are stored under the idempotency key, so they hold for every copy of a request.
STORED_FAILURES = {"EXISTS", "MISMATCH", "NOT_FOUND", "NOT_A_NUMBER", "OVERFLOW"}
ERRORS: dict[int | str, type[Error]] = {
    401: Denied, 403: Denied, 404: Conflict, 409: Conflict, 410: Lost, 412: Conflict, 500: Conflict,
    503: Unavailable, 504: InDoubt, "IN_PROGRESS": InDoubt, "SESSION_ENDED": Lost, "NO_ROUTE": Invalid}


def to_bytes(data: Data) -> bytes:
    try:
        return data.encode() if isinstance(data, str) else bytes(memoryview(data))
    except TypeError:
        raise TypeError(f"a key or value must be str or bytes, not {type(data).__name__}") from None


def from_json(data: str | dict[str, str]) -> bytes:
    return data.encode() if isinstance(data, str) else bytes.fromhex(data["hex"])


def to_json(fields: dict[str, object]) -> bytes:
    given = {name: value for name, value in fields.items() if value is not None}
    return json.dumps(given, default=lambda data: {"hex": to_bytes(data).hex()}).encode()


def target(path: str, key: Data = "", **query: Data | None) -> str:
    given = {name: value for name, value in query.items() if value is not None}
    return path + quote(key, safe="") + ("?" + urlencode(given, quote_via=quote) if given else "")


def pauses(longest: float = PAUSE_S_MAX) -> Iterator[float]:
    pause = PAUSE_S_MIN
    while True:
        yield random.uniform(pause / 2, pause)
        pause = min(2 * pause, longest)


def error_of(status: int, body: bytes) -> Error:
    try:
        fields = json.loads(body)
        code, text = fields["error"], fields.get("why") or fields["text"]
    except (ValueError, LookupError, TypeError):  # A proxy may have forwarded the request first.
        return (InDoubt if status >= 500 else Invalid)(f"HTTP_{status}", repr(body[:200]))
    return ERRORS.get(code, ERRORS.get(status, Invalid))(code, str(text))


class Answer(NamedTuple):
    connection: HTTPConnection
    response: HTTPResponse
    body: bytes
    sent: float  # The monotonic time at which the successful attempt began.
    gateway: int


class Gateways:
    def __init__(self, urls: Sequence[str], login: str | None, tls: ssl.SSLContext | None,
                 timeout: float, patience: float, on_retry: Callable[[Error], object] | None):
        self.urls = [urlsplit(url.strip()) for url in urls]
        schemes = ("https",) if tls else ("http", "https")
        if not urls or any(u.scheme not in schemes or not u.hostname or u.username for u in self.urls):
            raise ValueError("a gateway is https://HOST:PORT, or without TLS http://HOST:PORT")
        self.tls, self.timeout, self.patience, self.on_retry = tls, timeout, min(patience, REPEAT_S_MAX), on_retry
        self.login = {"Authorization": "Basic " + base64.b64encode(login.encode()).decode()} if login else {}
        self.current = 0
        # The process id keeps a forked child away from its parent's connections.
        self.idle: dict[tuple[int, int], deque[HTTPConnection]] = defaultdict(deque)

    def close(self) -> None:
        for connections in list(self.idle.values()):
            with suppress(IndexError):
                while True:
                    connections.pop().close()

    def leave(self, gateway: int) -> None:
        if self.current == gateway:
            self.current = (gateway + 1) % len(self.urls)

    def connect(self, gateway: int, patience: float) -> HTTPConnection:
        with suppress(IndexError):
            while True:
                connection = self.idle[os.getpid(), gateway].pop()
                with selectors.DefaultSelector() as selector:
                    selector.register(connection.sock, selectors.EVENT_READ)
                    if not selector.select(0):  # An idle connection is readable once it is closed.
                        connection.sock.settimeout(patience)
                        return connection
                connection.close()
        url = self.urls[gateway]
        connection = (HTTPSConnection(url.netloc, timeout=patience, context=self.tls)
                      if url.scheme == "https" else HTTPConnection(url.netloc, timeout=patience))
        connection.connect()
        return connection

    def attempt(self, gateway: int, method: str, path: str, body: bytes | None,
                headers: dict[str, str], patience: float, stream: bool) -> Answer:
        sent, url, idle = time.monotonic(), self.urls[gateway], self.idle[os.getpid(), gateway]
        try:
            connection = self.connect(gateway, patience)
        except OSError as error:
            untrusted = isinstance(error, ssl.SSLCertVerificationError)
            raise Unavailable("CERTIFICATE" if untrusted else "NETWORK", f"{url.netloc}: {error}")
        try:
            with suppress(ConnectionError, ssl.SSLEOFError):  # A refusal may precede the body's end.
                connection.request(method, url.path.rstrip("/") + path, body, headers)
            response = connection.getresponse()
            if stream and response.status == 200:
                return Answer(connection, response, b"", sent, gateway)
            answer = Answer(connection, response, response.read(), sent, gateway)
        except BaseException as error:  # After Ctrl-C too, because closing withdraws a lock request.
            connection.close()
            if isinstance(error, (OSError, HTTPException)):
                raise InDoubt("NETWORK", f"{url.netloc}: {error!r}")
            raise
        if connection.sock and len(idle) < IDLE_CONNECTIONS_MAX:
            idle.append(connection)
        else:
            connection.close()
        return answer

    def send(self, method: str, path: str, body: bytes | None = None, *,
             kind: Literal["harmless", "write", "call", "stream"] = "harmless",
             headers: dict[str, str] | None = None, timeout: float | None = None,
             patience: float | None = None) -> Answer:
        """Repeat a write under one idempotency key, and a call only while it was not executed."""
        if body and len(body) > BODY_BYTES_MAX[method]:
            raise Invalid("TOO_LARGE", f"the request exceeds {BODY_BYTES_MAX[method]} bytes")
        headers = {"Content-Type": "application/json", **self.login, **(headers or {})}
        patience, timeout = patience or self.patience, self.timeout if timeout is None else timeout
        if kind == "write":
            headers["Idempotency-Key"], timeout = uuid.uuid4().hex, min(timeout, REPEAT_S_MAX)
        end, in_doubt, untrusted = time.monotonic() + timeout, False, set()
        for pause in pauses(min(PAUSE_S_MAX, patience / 2)):
            gateway = self.current
            try:
                answer = self.attempt(gateway, method, path, body, headers, patience, kind == "stream")
            except Error as failure:
                error = failure
            else:
                if answer.response.status < 300:
                    return answer
                error = error_of(answer.response.status, answer.body)
                if (answer.response.status == 412 or error.code in STORED_FAILURES
                        or "Idempotent-Replayed" in answer.response.headers):
                    raise error
            if isinstance(error, InDoubt) and kind in ("harmless", "stream"):
                error = Unavailable(error.code, error.text)
            in_doubt = in_doubt or isinstance(error, InDoubt)
            if error.code == "CERTIFICATE":
                untrusted.add(gateway)
            if isinstance(error, (InDoubt, Unavailable)):
                self.leave(gateway)
            elif kind != "write" or error.code != "LOCKED":
                break
            hopeless = (in_doubt and kind == "call") or len(untrusted) == len(self.urls)
            if hopeless or time.monotonic() + pause >= end:
                break
            if self.on_retry:
                self.on_retry(error)
            time.sleep(pause)
        # A refusal of this copy says nothing about an earlier one.
        raise InDoubt(error.code, error.text) if in_doubt else error
