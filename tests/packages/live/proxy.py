"""A proxy before a gateway that loses, delays and repeats requests and answers. It may hide the close of a connection for a while."""
import asyncio
import collections
import contextlib
import re
import threading

from rig import place

# The longest delay exceeds the application's TTLs, leases and attempts.
DELAYS_S = (0, 0, 0.05, 0.3, 1, 4)
ODDS = {"lost request": 0.02, "late request": 0.02, "lost answer": 0.02, "cut answer": 0.01, "late answer": 0.02, "repeat": 0.3, "hidden close": 0.3}


class Proxy:
    """`gate` may be replaced. Only the `faults` happen, which are keys of ODDS."""

    def __init__(self, gate, random):
        self.gate, self.random, self.faults = gate, random, ()
        self.counts, self.tasks = collections.Counter(), set()
        self.unsettled = set()  # This has the tasks with a delayed copy, or with a lock request that is still open.
        self.acknowledged = []  # These requests have changed something.
        self.loop = asyncio.new_event_loop()
        self.server = self.loop.run_until_complete(asyncio.start_server(lambda *ends: self.start(self.serve(*ends)), "127.0.0.1", 0, backlog=1024))
        self.http = f"http://127.0.0.1:{self.server.sockets[0].getsockname()[1]}"
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def close(self):
        async def end():
            self.server.close()
            for task in self.tasks:
                task.cancel()
            await asyncio.gather(*self.tasks, return_exceptions=True)

        asyncio.run_coroutine_threadsafe(end(), self.loop).result()
        self.loop.call_soon_threadsafe(self.loop.stop)

    def start(self, coroutine):
        self.tasks.add(task := asyncio.create_task(coroutine))
        task.add_done_callback(self.tasks.discard)
        task.add_done_callback(self.unsettled.discard)
        return task

    async def strikes(self, fault):
        if fault not in self.faults or self.random.random() >= ODDS[fault]:
            return False
        self.counts[fault] += 1
        await asyncio.sleep(self.random.choice(DELAYS_S))
        return True

    async def serve(self, requests, client):
        task, unanswered = asyncio.current_task(), []
        with contextlib.suppress(OSError, EOFError), contextlib.closing(client):
            answers, gate = await asyncio.open_connection(*place(self.gate.http))
            self.start(self.pass_answers(answers, client, unanswered, task))
            with contextlib.closing(gate):
                while True:
                    try:
                        head = await requests.readuntil(b"\r\n\r\n")
                    except EOFError:
                        await self.strikes("hidden close")
                        return
                    length = re.search(rb"(?i)\ncontent-length: *(\d+)", head)
                    request = head + await requests.readexactly(int(length[1]) if length else 0)
                    self.unsettled.add(task)
                    if await self.strikes("lost request"):
                        return
                    await self.strikes("late request")
                    if not head.startswith(b"POST /v1/locks"):
                        self.unsettled.discard(task)
                    unanswered.append(request)
                    gate.write(request)

    async def pass_answers(self, answers, client, unanswered, task):
        with contextlib.suppress(OSError), contextlib.closing(client):
            while data := await answers.read(1 << 16):
                if unanswered:
                    self.unsettled.discard(task)
                    request = unanswered.pop()
                    # A proxy that passed on a refusal and then sent the request again would be the one that lied.
                    if data.startswith(b"HTTP/1.1 2") and not request.startswith(b"GET"):
                        self.acknowledged.append(request)
                        self.unsettled.add(self.start(self.repeat(request)))
                if await self.strikes("lost answer"):
                    return
                if await self.strikes("cut answer"):
                    client.write(data[:self.random.randrange(len(data))])
                    return
                await self.strikes("late answer")
                if not client.is_closing():
                    client.write(data)

    async def repeat(self, request):
        with contextlib.suppress(OSError):
            if await self.strikes("repeat"):
                answers, gate = await asyncio.open_connection(*place(self.gate.http))
                with contextlib.closing(gate):
                    gate.write(request)
                    await answers.read(1)
