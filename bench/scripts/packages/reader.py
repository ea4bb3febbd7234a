"""The reader of packages.py, with asyncio. It also measures the costs of Python's clients."""
import asyncio
import contextlib
import json
import os
import sys
import threading
import time
from collections.abc import Awaitable, Callable

import kvclient

GETS, TASKS, WATCHES = 3200, 64, 500


async def read(url: str, pairs: list[list[str]], rate: int, deadline: int) -> None:
    async def get(key: str, due: float) -> None:
        with contextlib.suppress(kvclient.Error):
            await kv.get(key, timeout=deadline)
            print(1000 * (time.monotonic() - due), flush=True)

    kv, start, tasks = kvclient.AsyncClient(url), time.monotonic(), []
    for i, pair in enumerate(pairs):
        due = start + i / rate
        if due > time.monotonic():
            await asyncio.sleep(due - time.monotonic())
        tasks += [asyncio.create_task(get(key, due)) for key in reversed(pair)]
    await asyncio.sleep(3)
    os._exit(0)


async def cost_us(get: Callable[[str], Awaitable[object]]) -> float:
    async def repeat(key: str, times: int) -> None:
        for _ in range(times):
            await get(key)

    for times in 2, GETS // TASKS:  # The first pass connects.
        began = time.process_time()
        await asyncio.gather(*(repeat(f"cost{i}", times) for i in range(TASKS)))
    return 1e6 * (time.process_time() - began) / GETS


async def costs(url: str, redis: str) -> None:
    from redis.asyncio import Redis  # type: ignore[import]

    async def blocking_get(key: str) -> None:
        blocking.get(key)

    async def follow() -> None:
        async for _ in kv.watch("idle"):
            pass

    kv, blocking = kvclient.AsyncClient(url), kvclient.Client(url)
    blocking.mput({f"cost{i}": "x" * 100 for i in range(TASKS)})
    gets = kv.get, blocking_get, Redis.from_url("redis://" + redis).get
    print(*[await cost_us(get) for get in gets])
    await kv.close()
    await asyncio.wait([asyncio.create_task(follow()) for _ in range(WATCHES)], timeout=2)
    print(threading.active_count(), flush=True)
    os._exit(0)


job = json.load(sys.stdin)
asyncio.run(costs(**job) if "redis" in job else read(**job))
