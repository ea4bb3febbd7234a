#!/usr/bin/env python3
"""Two followers of an ordered watch, with Python's standard library. Each stores its token in the
transaction that applies an event, so it may be killed at any moment.

usage: follow.py GATEWAY PREFIX sqlite FILE    keep a copy of the keys in the table `rows`
       follow.py GATEWAY PREFIX history        write each change to history/KEY/VERSION

In the mode `history`, `kvctl scan --prefix history/KEY/` lists a key's changes, the oldest first. A
deleted range is recorded under its first key. That history is complete unless the follower reports
a gap. Keys and values must leave room for the additions within the store's limits.
"""
import json
import sqlite3
import sys
import time
from collections.abc import Iterator
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote, urlencode
from urllib.request import Request, urlopen

NOT_FOUND, SERVER_ERROR = 404, 500
STEPS_MAX, BYTES_MAX = 1000, 1_000_000  # of one transaction of the history


def events(gateway: str, prefix: str, token: str) -> Iterator[tuple[str, Any]]:
    """Yield each event with its token. Without a token, the watch lists the keys first."""
    query = urlencode({"prefix": prefix, "ordered": "true", "list": "true", "from": token})
    with urlopen(f"{gateway}/v1/watch?{query}", timeout=30) as stream:
        data = None
        for line in stream:
            if line.startswith(b"id:"):
                token = line[3:].strip().decode()
            elif line.startswith(b"data:"):
                data = line[5:]
            elif line == b"\n":  # Only now is the event whole. One without data moves the token.
                yield token, json.loads(data) if data else {"event": "quiet"}
                data = None


def stored(field: Any) -> Any:
    """A key or value that is not UTF-8 comes in hex, and becomes a blob."""
    return bytes.fromhex(field["hex"]) if isinstance(field, dict) else field


def apply(database: sqlite3.Connection, change: Any) -> None:
    if change["event"] in ("row", "put"):
        database.execute("REPLACE INTO rows VALUES (?, ?)", (stored(change["key"]), stored(change["value"])))
    elif change["event"] == "deleted":
        database.execute("DELETE FROM rows WHERE key = ?", (stored(change["key"]),))
    elif change["event"] == "deleted_range":
        database.execute("DELETE FROM rows WHERE CAST(key AS BLOB) >= CAST(:a AS BLOB) AND (:b IS NULL OR CAST(key AS BLOB) < CAST(:b AS BLOB))",
                         {"a": stored(change["from"]), "b": stored(change["to"])})


def copy(gateway: str, prefix: str, database: sqlite3.Connection) -> None:
    database.rollback()  # A listing that was cut off leaves the old copy.
    database.execute("CREATE TABLE IF NOT EXISTS rows (key TEXT PRIMARY KEY, value TEXT)")
    database.execute("CREATE TABLE IF NOT EXISTS place (id PRIMARY KEY, token TEXT)")
    (saved,) = database.execute("SELECT token FROM place").fetchone() or ("",)
    if not saved:
        database.execute("DELETE FROM rows")
    for token, event in events(gateway, prefix, saved):
        for change in event.get("changes", [event]):
            apply(database, change)
        if token or event["event"] == "gap":  # Rows have no token, and a gap has an empty one.
            database.execute("REPLACE INTO place VALUES (1, ?)", (token,))
            database.commit()


def transact(gateway: str, steps: list[Any]) -> None:
    body = json.dumps({"ops": steps}).encode()
    with urlopen(Request(f"{gateway}/v1/txn", body, {"Content-Type": "application/json"}), timeout=30):
        pass


def saved_token(gateway: str, key: str) -> str:
    try:
        with urlopen(f"{gateway}/v1/keys/{quote(key, safe='')}", timeout=30) as response:
            return str(response.read().decode())
    except HTTPError as error:
        if error.code != NOT_FOUND:
            raise
        return ""


def record(gateway: str, prefix: str) -> None:
    """Writing a change again does no harm, so a large event may take several transactions."""
    steps: list[Any] = []
    place, size = f"history-token/{prefix}", 0
    for token, event in events(gateway, prefix, saved_token(gateway, place)):
        for change in event.get("changes", [event] if event["event"] == "row" else []):
            text = json.dumps(change, ensure_ascii=False)
            if len(steps) == STEPS_MAX or (steps and size + len(text) > BYTES_MAX):
                transact(gateway, steps)
                steps, size = [], 0
            key = change.get("key", change.get("from"))
            steps.append(["put", f"history/{key['hex'] if isinstance(key, dict) else key}/{event['version']}", text])
            size += len(text)
        if event["event"] == "gap":
            print("follow.py: the history lacks changes:", event["message"], file=sys.stderr)
        if token or event["event"] == "gap":
            transact(gateway, [*steps, ["put", place, token]])
            steps, size = [], 0


def main(gateway: str, prefix: str, mode: str, path: str = "") -> None:
    database = sqlite3.connect(path) if mode == "sqlite" else None
    if database is None and ("history/".startswith(prefix) or prefix.startswith("history")):
        sys.exit("follow.py: the prefix must not include the history itself")
    while True:
        try:
            if database is None:
                record(gateway, prefix)
            else:
                copy(gateway, prefix, database)
        except (OSError, HTTPException) as error:
            if isinstance(error, HTTPError) and error.code < SERVER_ERROR:
                sys.exit(f"follow.py: {error.read().decode().strip()}")
            print("follow.py:", error, file=sys.stderr)
        time.sleep(0.2)


if __name__ == "__main__":
    if (sys.argv[3:4], len(sys.argv)) not in ((["sqlite"], 5), (["history"], 4)):
        sys.exit(__doc__)
    main(*sys.argv[1:])
