"""No package takes a part of an answer for the whole, wherever its connection ends."""
import itertools
from collections.abc import Callable

import test_scenarios
from harness import Relay, Stage
from scenarios import same


def with_length(body: bytes) -> bytes:
    return b"Content-Length: %d\r\n\r\n%s" % (len(body), body)


def in_chunks(body: bytes) -> bytes:
    return b"Transfer-Encoding: chunked\r\n\r\n" + b"".join(b"%02x\r\n%s\r\n" % (len(chunk), chunk) for chunk in (body[:3], body[3:], b""))


def cut_everywhere(relay: Relay, path: str, check: Callable[[], None]) -> None:
    """Call `check` for each length of the first answer. The repeat of its request gets a whole one."""
    def cut(forward: Callable[[], tuple[int, bytes, dict[str, str]]]) -> bytes:
        status, body, headers = forward()
        lines = [f"HTTP/1.1 {status} OK", *map(": ".join, headers.items()), ""]
        answers.append("\r\n".join(lines).encode() + frame(body))
        return answers[-1][:length]

    answers: list[bytes] = []
    for frame in with_length, in_chunks:
        for length in itertools.count():
            relay.on(path, cut)
            check()
            if length >= len(answers.pop()):
                break


def a_read_gives_the_whole_value(stage: Stage) -> None:
    relay, key = stage.relay(), stage.prefix + "key"
    client = stage.client(relay)
    entry = {"key": key, "value": "1234567890", "version": client.put(key=key, value="1234567890", ttl=3600), "expires": True}
    cut_everywhere(relay, "GET /v1/key", lambda: same(client.get(key=key), entry))


def a_write_takes_effect_once_and_gives_its_result(stage: Stage) -> None:
    relay, sums = stage.relay(), itertools.count(1)
    client = stage.client(relay)
    cut_everywhere(relay, "POST /v1/txn", lambda: same(client.incr(key=stage.prefix, by="1"), str(next(sums))))


class Cut(test_scenarios.Languages, table=[a_read_gives_the_whole_value, a_write_takes_effect_once_and_gives_its_result]):
    pass
