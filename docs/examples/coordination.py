#!/usr/bin/env python3
"""Leader election and service registration over HTTP, with Python's standard library.

usage: coordination.py GATEWAY lead NAME        wait to become leader, then write as the leader
       coordination.py GATEWAY register NAME    keep services/NAME for as long as this runs
       coordination.py GATEWAY discover         print the services whenever they change
"""
import json
import sys
import time
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import Request, urlopen

TTL_S = 3
LOCKED, GONE = 409, 410


def call(method: str, url: str, body: Any = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    with urlopen(Request(url, data, {"Content-Type": "application/json"}, method=method), timeout=70) as response:
        return json.load(response)


def campaign(gateway: str) -> str:
    while True:
        try:
            return str(call("POST", f"{gateway}/v1/locks", {"key": "schedule", "ttl": TTL_S, "wait_ms": 60_000})["lock_token"])
        except HTTPError as error:
            if error.code != LOCKED:
                raise


def lead(gateway: str, name: str) -> None:
    token = campaign(gateway)
    while True:
        # If this process was paused for longer than the ttl, the store refuses the write.
        call("PUT", f"{gateway}/v1/keys/schedule?lock_token={token}", {"by": name})
        call("PUT", f"{gateway}/v1/locks/{token}")
        print(name, "leads", flush=True)
        time.sleep(TTL_S / 3)


def register(gateway: str, name: str) -> None:
    lease = call("POST", f"{gateway}/v1/leases", {"ttl": TTL_S})["lease"]
    call("PUT", f"{gateway}/v1/keys/services/{quote(name)}?lease={lease}", {"since": time.time()})
    while True:
        time.sleep(TTL_S / 3)
        call("PUT", f"{gateway}/v1/leases/{lease}")


def discover(gateway: str) -> None:
    while True:
        services: set[str] = set()
        with urlopen(f"{gateway}/v1/watch?prefix=services/&list=true", timeout=30) as stream:
            for event in (json.loads(line[len("data:"):]) for line in stream if line.startswith(b"data:")):
                if event["event"] == "gap":  # changes were missed, so list again
                    break
                if event["event"] in ("row", "put"):
                    services.add(event["key"])
                if event["event"] == "deleted":
                    services.discard(event["key"])
                if event["event"] != "row":
                    print(sorted(services), flush=True)


def main() -> None:
    try:
        match sys.argv[1:]:
            case [gateway, "lead", name]:
                lead(gateway, name)
            case [gateway, "register", name]:
                register(gateway, name)
            case [gateway, "discover"]:
                discover(gateway)
            case _:
                sys.exit(__doc__)
    except HTTPError as error:
        sys.exit("the lock or lease has expired" if error.code == GONE else error.read().decode())


if __name__ == "__main__":
    main()
