"""What only one language can do to its package: fork, interrupt, catch the error of a read, misuse types, and use asyncio."""
import asyncio
import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import threading

from rig import PATIENCE_S, Case, kvctl, until

CLIENTS = pathlib.Path(__file__).parents[2] / "client"
sys.path.insert(0, str(CLIENTS / "python"))
import kvclient  # noqa: E402


class Languages(Case):
    listeners = ("http",)

    def setUp(self):
        self.kv = self.enterContext(kvclient.Client(self.started["http"]))

    def test_a_forked_child_does_not_end_its_parents_lock(self):
        with self.kv.lock("forked", ttl=600) as lock:
            if os.fork() == 0:
                lock.release()
                os._exit(lock.held)
            self.assertEqual(os.wait()[1], 0)
            self.assertRaises(kvclient.Conflict, self.kv.lock, "forked", wait=0)

    def test_an_interrupted_request_for_a_lock_is_withdrawn(self):
        self.addCleanup(signal.signal, signal.SIGALRM, signal.signal(signal.SIGALRM, signal.default_int_handler))
        with self.kv.lock("wanted", ttl=600):
            try:
                signal.setitimer(signal.ITIMER_REAL, 0.5)
                self.kv.lock("wanted", ttl=600)
            except KeyboardInterrupt as interrupt:
                self.traceback = interrupt.__traceback__  # It keeps the connection alive.
            until(lambda: "waits" not in kvctl("locks"))
        self.kv.lock("wanted", wait=PATIENCE_S).release()

    def test_nothing_is_committed_after_a_read_whose_error_was_caught(self):
        def careless(tx):
            with contextlib.suppress(kvclient.Error):
                tx.get("outside")
            tx.put("in/k", "default")

        self.assertRaises(kvclient.Invalid, self.kv.transact, careless, prefix="in/")
        script = f"""import {{ Client }} from '{CLIENTS}/javascript/src/index.js';
            await new Client('{self.started["http"]}').transact(async (tx) => tx.put('in/k', await tx.get('outside').catch(() => 'default')),
                                                               {{ prefix: 'in/' }}).catch((error) => console.log(error.constructor.name));"""
        self.assertEqual(subprocess.check_output(["node", "--input-type=module", "-e", script], text=True, timeout=PATIENCE_S), "Invalid\n")
        self.assertIsNone(self.kv.get("in/k"))

    def test_a_forked_child_has_slots_of_its_own(self):
        self.kv.incr("forks")
        if os.fork() == 0:
            try:
                self.kv.incr("forks")
            finally:
                os._exit(0)
        os.wait()
        self.assertEqual(self.kv.incr("forks"), 3)

    def test_a_forked_child_has_threads_of_its_own_for_asyncio(self):
        kv = kvclient.AsyncClient(self.started["http"], connections=1)
        asyncio.run(kv.incr("async forks"))
        if os.fork() == 0:
            try:
                asyncio.run(kv.incr("async forks", timeout=PATIENCE_S))
            finally:
                os._exit(0)
        os.wait()
        self.assertEqual(asyncio.run(kv.incr("async forks")), 3)
        asyncio.run(kv.close())

    def test_python_refuses_what_would_have_no_effect(self):
        async def coroutine(tx):
            tx.put("never", "")

        def generator(tx):
            yield tx.put("never", "")

        for function in (coroutine, lambda tx: coroutine(tx), generator, lambda tx: generator(tx)):
            self.assertRaises(TypeError, self.kv.transact, function)
        self.assertRaises(TypeError, self.kv.transact, lambda tx: (tx.delete("never") for _ in tx.mget(["never"])))
        self.assertEqual(list(self.kv.transact(lambda tx: (row for row in tx.mget(["never"])))), [None])
        self.assertRaises(kvclient.Invalid, self.kv.transact(lambda tx: tx).put, "never", "")
        self.assertRaises(TypeError, self.kv.mget, "never")
        self.assertRaises(TypeError, self.kv.mput, ["ab", "cd"])

    def test_javascript_refuses_what_would_have_no_effect(self):
        script = f"""import {{ Client }} from '{CLIENTS}/javascript/src/index.js';
            const kv = new Client('{self.started["http"]}');""" + """
            const version = await kv.put('js', [49]);
            await kv.put('js', '2', { colour: 'red' });
            for (const slip of [
                () => kv.put('js', '', { if_version: version }), () => kv.transact((tx) => tx).then((tx) => tx.put('js', '')),
                () => kv.get(['users', 'bob']), () => kv.put('js', ['a']), () => kv.put('js', new Uint16Array([256])), () => kv.put('js', '', 60),
                () => kv.put('js', '', { leader: {} }), () => kv.incr('js', 1, { ifVersion: version }), () => kv.delete('js', { lock: '1.1' }),
                () => kv.transact(function* (tx) { yield tx.delete('js'); }),
                () => kv.transact((tx) => (function* () { yield tx.delete('js'); })()),
                () => kv.mput(Promise.resolve({ js: '' })), () => kv.mput(kv.items('js')),
            ]) await slip().catch((error) => console.log(error.name));"""
        done = subprocess.run(["node", "--input-type=module", "-e", script], text=True, capture_output=True, timeout=PATIENCE_S)
        self.assertEqual((done.stdout.split(), self.kv.get("js").value), (["Conflict", "Invalid"] + ["TypeError"] * 11, b"2"), done.stderr)
        self.assertIn('put has no option "colour"', done.stderr)

    def test_another_thread_stops_a_watch_and_an_election(self):
        stop = threading.Event()
        threading.Timer(0.2, stop.set).start()
        self.assertFalse([event for event in self.kv.watch("quiet", stop=stop) if event.changes])
        with self.kv.elect("chair", "ann"):
            stop.clear()
            threading.Timer(0.2, stop.set).start()
            self.assertRaisesRegex(kvclient.Unavailable, "ABORTED", self.kv.elect, "chair", "bob", stop=stop)

    def test_asyncio_runs_calls_side_by_side_and_cancels_them(self):
        async def count(tx):
            tx.put("aio/n", str(int(await tx.get("aio/n") or 0) + 1))

        async def follow(kv, seen):
            async for event in kv.watch("aio/", listing=True):
                seen.put_nowait(event.kind)

        async def main():
            async with kvclient.AsyncClient(self.started["http"], connections=2) as kv:
                await asyncio.gather(*(kv.transact(count) for _ in range(5)))
                self.assertEqual([entry.value async for entry in kv.items("aio/")], [b"5"])
                async with await kv.lock("aio/n", ttl=600) as lock:
                    seen = asyncio.Queue()
                    readers = asyncio.gather(*(kv.get("aio/n") for _ in range(5)))
                    tasks = [asyncio.create_task(each) for each in (kv.lock("aio/n", ttl=600), follow(kv, seen), kv.transact(lambda tx: asyncio.Future()))]
                    await asyncio.to_thread(until, lambda: "waits" in kvctl("locks"))
                    self.assertEqual(await seen.get(), "reset")
                    with self.assertRaisesRegex(kvclient.Unavailable, "ABORTED"):
                        await kv.get("aio/n", timeout=0.1)
                    await kv.transact(count, lock=lock)
                    for task in tasks:
                        task.cancel()
                    await asyncio.wait(tasks)
                    await asyncio.to_thread(until, lambda: "waits" not in kvctl("locks"))
                await lock.await_lost()
                self.assertEqual({entry.value for entry in await readers}, {b"6"})

        asyncio.run(asyncio.wait_for(main(), PATIENCE_S))
