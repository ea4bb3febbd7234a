# SPDX-License-Identifier: Apache-2.0
"""The gateways of a client, its connections to them, and one attempt of a request."""

import base64
import json
import logging
import math
import os
import selectors
import socket
import ssl
import threading
import time
from collections import defaultdict, deque
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, wait
from contextlib import suppress
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from typing import Any, Literal, NamedTuple, cast
from urllib.parse import urlsplit

from ._errors import Error, InDoubt, Unavailable
from ._waits import TICK_S, Call, Lanes, Reader
from ._wire import Query

log = logging.getLogger("kvclient")

# Repeats end well before the gateways forget a receipt, which is after 24 hours.
REPEAT_S_MAX = 12 * 3600
# A request that takes this long is logged, but each cause only once in the second time.
WARN_AFTER_S, WARN_EVERY_S = 2, 30
# The kernel tests an idle connection after this time, so a waiter notices one that was cut.
KEEPALIVE_S = 15
# An attempt that takes this long probably waits for a lock or a failed partition.
STALL_S = 1


@dataclass
class Request:
    """A write is repeated under one receipt, and a call only while it was not executed."""

    method: str
    path: str
    key: bytes = b""
    query: Query = field(default_factory=dict)
    body: bytes | Callable[[], bytes] | None = None
    headers: Mapping[str, str] = field(default_factory=dict)
    kind: Literal["harmless", "write", "call", "stream"] = "harmless"
    expects: str = ""  # A gateway's JSON answer has this field.
    lane: str | None = None  # This replaces the lane of the call.
    first_key: bytes = b""  # A transaction queues with the other requests for this key.
    gives_way_until: float = -math.inf  # Until then, a stalled attempt ends if others are queued.
    takes_slot: bool = False
    yields_to_locks: bool = False
    timeout: float | None = None  # This and `patience` replace those of the client.
    patience: float | None = None
    quiet: float = 0  # A silence of this length is expected, and not logged.
    waits_until: float = -math.inf  # Until then, a gateway that is ready may stay silent.


class Answer(NamedTuple):
    connection: HTTPConnection
    response: HTTPResponse
    body: bytes
    sent: float  # The monotonic time at which the successful attempt began.
    gateway: int

    def json(self) -> Any:
        return json.loads(self.body)


class Process:
    """What a forked child must not share with its parent."""

    def __init__(self) -> None:
        self.idle: dict[int, deque[HTTPConnection]] = defaultdict(deque)
        self.lanes = Lanes()
        self.slots: list[tuple[str, int]] = []  # The free ones, with their next numbers.


class Gateways:
    def __init__(
        self,
        urls: Sequence[str],
        login: str | None,
        tls: ssl.SSLContext | None,
        timeout: float,
        patience: float,
        on_retry: Callable[[Error], object] | None,
        connections: int,
    ):
        self.urls = [urlsplit(url.strip()) for url in urls]
        schemes = ("https",) if tls else ("http", "https")
        if not urls or any(
            u.scheme not in schemes or not u.hostname or u.username for u in self.urls
        ):
            raise ValueError("a gateway is https://HOST:PORT, or without TLS http://HOST:PORT")
        if connections < 1:
            raise ValueError("connections must be at least 1")
        self.tls, self.on_retry, self.connections = tls, on_retry, connections
        self.timeout, self.patience = timeout, min(patience, REPEAT_S_MAX)
        self.headers = {"Content-Type": "application/json"}
        if login:
            self.headers["Authorization"] = "Basic " + base64.b64encode(login.encode()).decode()
        self.current = 0
        # A parameter that a gateway has refused is not sent before this time.
        self.refused_until = {"once": -math.inf, "key": -math.inf}
        # Whether the gateway that answered last is of version 0.8 or later.
        self.named: bool | None = None
        self.ready_at = [-math.inf] * len(urls)
        self._warned: dict[str, float] = {}
        self._processes = {os.getpid(): Process()}

    @property
    def process(self) -> Process:
        own = self._processes.get(os.getpid())
        return own or self._processes.setdefault(os.getpid(), Process())

    def close(self) -> None:
        for process in list(self._processes.values()):
            for connections in list(process.idle.values()):
                with suppress(IndexError):
                    while True:
                        connections.pop().close()

    def leave(self, gateway: int) -> None:
        if self.current == gateway:
            self.current = (gateway + 1) % len(self.urls)

    def timeout_of(self, call: Call) -> float:
        """The deadline of a call replaces the client's limit on repeats."""
        return self.timeout if call.timeout is None else math.inf

    def warn(self, began: float, code: str, text: str) -> None:
        now = time.monotonic()
        if now >= max(began + WARN_AFTER_S, self._warned.get(code, -math.inf) + WARN_EVERY_S):
            self._warned[code] = now
            log.warning("kvclient: still trying: %s: %s", code, text)

    def attempt(self, gateway: int, request: Request, call: Call) -> Answer:
        """The request's path has its key and query by now."""
        sent, url = time.monotonic(), self.urls[gateway]
        patience = request.patience or self.patience
        body = request.body() if callable(request.body) else request.body
        silence = (
            f"no answer from {url.netloc}; a key may be locked, even by this program, "
            "or a partition or the gateway may be down"
        )

        def tick(silent: float) -> None:
            call.check(silence)
            if silent >= patience and not self._may_wait(gateway, request, call):
                raise TimeoutError("no answer in time")
            if silent >= STALL_S and time.monotonic() < request.gives_way_until:
                if self.process.lanes.length("") > self.connections:
                    raise InDoubt("STALLED", silence)
            if not streams:
                self.warn(sent + request.quiet, "WAITING", silence)

        def respond(source: socket.socket, **options: Any) -> HTTPResponse:
            return HTTPResponse(cast(socket.socket, Reader(source, call, tick)), **options)

        streams = False
        connection = self._reuse(gateway) or self._connect(gateway, patience, call)
        try:
            setattr(connection, "response_class", respond)
            connection.sock.settimeout(call.shorten(patience))
            path, headers = url.path.rstrip("/") + request.path, {**self.headers, **request.headers}
            with suppress(ConnectionError, ssl.SSLEOFError):
                # A refusal may precede the body's end.
                connection.request(request.method, path, body, headers)
            response = connection.getresponse()
            streams = (
                request.kind == "stream"
                and response.headers.get_content_type() == "text/event-stream"
            )
            answer = Answer(
                connection, response, b"" if streams else response.read(), sent, gateway
            )
        except BaseException as error:
            connection.close()  # After Ctrl-C too, because closing withdraws a lock request.
            if isinstance(error, Error):
                raise InDoubt(error.code, error.text) from None
            if isinstance(error, (OSError, HTTPException)):
                raise InDoubt("NETWORK", f"{url.netloc}: {error!r}")
            raise
        if response.status < 300 or "Kv-Gate" in response.headers:
            self.named = "Kv-Gate" in response.headers
        if not streams:
            self._keep(gateway, connection)
        return answer

    def _may_wait(self, gateway: int, request: Request, call: Call) -> bool:
        """A paused gateway looks like a lock that stays taken, so another connection asks it."""
        if time.monotonic() >= request.waits_until + self.patience:
            return False
        with self.process.lanes.enter(
            ("probe", gateway), 1, call, time.monotonic() + self.patience
        ):
            if time.monotonic() >= self.ready_at[gateway] + self.patience:
                if self.attempt(gateway, Request("GET", "/readyz"), call).response.status >= 500:
                    return False
                self.ready_at[gateway] = time.monotonic()
        return True

    def _keep(self, gateway: int, connection: HTTPConnection) -> None:
        idle = self.process.idle[gateway]
        if connection.sock and len(idle) < self.connections:
            idle.append(connection)
        else:
            connection.close()

    def _reuse(self, gateway: int) -> HTTPConnection | None:
        with suppress(IndexError):
            while True:
                connection = self.process.idle[gateway].pop()
                with selectors.DefaultSelector() as selector:
                    selector.register(connection.sock, selectors.EVENT_READ)
                    if not selector.select(0):  # An idle connection is readable once it is closed.
                        return connection
                connection.close()
        return None

    def _connect(self, gateway: int, patience: float, call: Call) -> HTTPConnection:
        """A thread connects, because nothing can interrupt the lookup of a name or a handshake."""
        url, began = self.urls[gateway], time.monotonic()
        connection = (
            HTTPSConnection(url.netloc, timeout=call.shorten(patience), context=self.tls)
            if url.scheme == "https"
            else HTTPConnection(url.netloc, timeout=call.shorten(patience))
        )
        outcome: Future[None] = Future()

        def connect() -> None:
            try:
                connection.connect()
                connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
                if hasattr(socket, "TCP_KEEPIDLE"):
                    connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_S)
                outcome.set_result(None)
            except Exception as error:
                outcome.set_exception(error)

        try:
            threading.Thread(target=connect, name="kvclient connection", daemon=True).start()
        except RuntimeError:  # No thread can start while the interpreter exits.
            connect()
        try:
            while not wait([outcome], call.shorten(TICK_S)).done:
                silence = f"no answer from {url.netloc} while connecting; check {url.geturl()}"
                call.check(silence)
                self.warn(began, "WAITING", silence)
            outcome.result()
        except BaseException as error:
            outcome.add_done_callback(lambda _: connection.close())
            if isinstance(error, OSError):
                untrusted = isinstance(error, ssl.SSLCertVerificationError)
                raise Unavailable(
                    "CERTIFICATE" if untrusted else "NETWORK", f"{url.geturl()}: {error}"
                )
            raise
        return connection
