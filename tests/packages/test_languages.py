"""What only one language can do to its package: fork, interrupt, catch the error of a read, misuse types, and use asyncio."""
import asyncio
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import sys
import threading
import time

from rig import PATIENCE_S, TIMED, Case, kvctl, until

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

    def test_javascript_locks_without_a_limit_on_attempts(self):
        script = f"""import {{ Client }} from '{CLIENTS}/javascript/src/index.js';
            const lock = await new Client('{self.started["http"]}', {{ attemptTimeout: Infinity }}).lock(['patient']);
            console.log(await lock.release());"""
        self.assertEqual(subprocess.check_output(["node", "--input-type=module", "-e", script], text=True, timeout=PATIENCE_S), "true\n")

    def test_javascript_reuses_no_connection_that_the_gateway_may_have_closed(self):
        script = f"""import {{ subscribe }} from 'node:diagnostics_channel';
            import {{ Client }} from '{CLIENTS}/javascript/src/index.js';
            const kv = new Client('{self.started["http"]}', {{ attemptTimeout: Infinity }}), counts = [];
            let connections = 0, clock = 0;
            performance.now = () => clock;
            subscribe('net.client.socket', () => connections++);
            for (const idle of [0, 20000, 20000, 29000]) {{
              clock += idle;
              await kv.get('idle');
              await new Promise(setImmediate);
              counts.push(connections);
            }}
            console.log(...counts);"""
        self.assertEqual(subprocess.check_output(["node", "--input-type=module", "-e", script], text=True, timeout=PATIENCE_S), "1 1 1 2\n")

    def test_a_forked_child_has_slots_of_its_own(self):
        self.kv.incr("forks")
        if os.fork() == 0:
            try:
                self.kv.incr("forks")
            finally:
                os._exit(0)
        os.wait()
        self.assertEqual(self.kv.incr("forks"), 3)

    def test_a_forked_child_and_each_new_loop_may_use_an_async_client(self):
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
        self.kv.mput({"plain": "1"}, lock=None, lease=None, leader=None)
        self.kv.txn([("put", "plain", "2", {"ttl": None, "lease": None})])
        self.assertRaises(TypeError, self.kv.mget, "never")
        self.assertRaises(TypeError, self.kv.mput, ["ab", "cd"])

    def test_javascript_refuses_what_would_have_no_effect(self):
        script = f"""import {{ Client }} from '{CLIENTS}/javascript/src/index.js';
            const kv = new Client('{self.started["http"]}');""" + """
            const version = await kv.put('js', [49]);
            await kv.put('js', '2', null);
            await kv.get('js', null);
            await kv.mput({ js: '2' }, { lock: undefined, lease: null, leader: undefined });
            await kv.put('js2', '', { ifVersion: undefined, ifAbsent: true });
            for (const slip of [
                () => kv.put('js', '', { if_version: version }), () => kv.transact((tx) => tx).then((tx) => tx.put('js', '')),
                () => kv.get(['users', 'bob']), () => kv.put('js', ['a']), () => kv.put('js', new Uint16Array([256])), () => kv.put('js', '', 60),
                () => kv.put('js', '', { leader: {} }), () => kv.incr('js', 1, { ifVersion: version }), () => kv.delete('js', { lock: '1.1' }),
                () => kv.transact(function* (tx) { yield tx.delete('js'); }),
                () => kv.transact((tx) => (function* () { yield tx.delete('js'); })()),
                () => kv.mput(Promise.resolve({ js: '' })), () => kv.mput(kv.items('js')),
                () => kv.put('js', '', { colour: 'red' }), () => kv.delete('js', { ifVersion: undefined }), () => kv.lock(['js'], 5000),
                () => kv.put('js', '', { ttl: new Date() }), () => kv.txn([['put', 'js', '', { ttl: new Date() }]]),
            ]) await slip().catch((error) => console.log(error.name));"""
        done = subprocess.run(["node", "--input-type=module", "-e", script], text=True, capture_output=True, timeout=PATIENCE_S)
        self.assertEqual((done.stdout.split(), self.kv.get("js").value), (["Conflict", "Invalid"] + ["TypeError"] * 16, b"2"), done.stderr)

    def test_every_method_of_javascript_refuses_an_unknown_option(self) -> None:
        script = f"""import {{ Client }} from '{CLIENTS}/javascript/src/index.js';
            const kv = new Client('{self.started["http"]}');""" + """
            const given = { close: [], shutdown: [], release: [], lease: [], mget: [['odd']], mput: [{ odd: '1' }], put: ['odd', '1'], incr: ['odd', 1],
                            create: ['odd2', '', 1], move: ['odd', 1], txn: [[]], transact: [() => {}], call: ['{t}', 'p', ''], elect: ['odd3', ''],
                            callJson: ['{t}', 'p', null], loadProgram: ['odd', ''], listPrograms: [] };
            async function tryAll(front, object) {
                for (const name of Object.getOwnPropertyNames(Object.getPrototypeOf(object))) {
                    if (['constructor', 'held', 'start', 'renew'].includes(name)) continue;
                    console.log(front + name);
                    try { await (await object[name](...given[name] || ['odd'], { colour: 'red' }))?.next?.(); } catch (error) { console.error(String(error)); }
                }
            }
            await kv.transact((tx) => Promise.all([tx.get('odd', null), tx.get('odd', { at: undefined }), ...['a', 'b'].map(tx.get, tx)]));
            await kv.transact((tx) => tryAll('tx.', tx));
            await tryAll('hold.', await kv.lease());
            await tryAll('', kv);
            await kv.shutdown();"""
        done = subprocess.run(["node", "--input-type=module", "-e", script], text=True, capture_output=True, timeout=PATIENCE_S, check=True)
        refusals = [line.split(";")[0] for line in re.findall(r"TypeError: (.*option.*)", done.stderr)]
        self.assertEqual(refusals, [f'{name} has no option "colour"' for name in done.stdout.split()])

    def test_a_lock_that_has_ended_early_is_reported_at_its_release(self) -> None:
        async def in_asyncio() -> None:
            async with kvclient.AsyncClient(self.started["http"]).lock("early", ttl=600) as lock:
                kvctl("unlock", lock.token)

        with self.assertRaisesRegex(kvclient.Lost, "ended before its block"), self.kv.lock("early", ttl=600) as lock:
            kvctl("unlock", lock.token)
        with self.assertRaisesRegex(kvclient.Lost, "ended before its block"), self.kv.lock("early", ttl=1) as lock:
            kvctl("unlock", lock.token, check=False)
            lock.wait_lost()
        self.assertRaises(kvclient.Lost, asyncio.run, in_asyncio())
        with self.assertRaises(KeyError), self.kv.lock("early", ttl=600) as lock:
            kvctl("unlock", lock.token)
            raise KeyError
        with self.kv.lock("early", ttl=600) as lock:
            lock.release()
        with self.kv.elect("early/chair", "ann") as leader:
            kvctl("session", "end", leader.token)

    def test_the_result_of_a_txn_is_true_only_if_its_guards_held(self) -> None:
        self.assertEqual([bool(self.kv.txn([("put", "truth", "")], guards=[("absent", "truth")])) for _ in range(2)], [True, False])

    def test_python_works_with_mocks_other_loops_and_other_resolvers(self) -> None:
        command = [os.environ.get("KV_PYTHON", sys.executable), "-B", pathlib.Path(__file__).with_name("drivers") / "runtime.py"]
        subprocess.run(command, env={**os.environ, "PYTHONPATH": CLIENTS / "python", "GATE": self.started["http"]}, check=True, timeout=PATIENCE_S)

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

    def test_tasks_that_wait_take_no_thread_block_no_holder_and_keep_their_timeouts(self):
        async def main(kv):
            async with await kv.lock("crowded", ttl=600):
                threads, began = threading.active_count(), time.monotonic()
                readers = asyncio.gather(*(kv.get("crowded") for _ in range(70)))
                errors = await asyncio.gather(*(kv.get("crowded", timeout=0.5) for _ in range(640)), return_exceptions=True)
                self.assertEqual({error.code for error in errors}, {"ABORTED"})
                self.assertTrue(not TIMED or time.monotonic() < began + 2)
                self.assertLessEqual(threading.active_count(), threads)
                self.assertIsNone(await kv.get("another", timeout=PATIENCE_S))
            self.assertEqual(await readers, [None] * 70)

        asyncio.run(main(kvclient.AsyncClient(self.started["http"])))

    def test_a_watch_outlives_a_timeout_of_its_reader_but_not_its_owner(self):
        async def follow(kv, following):
            async with contextlib.aclosing(kv.watch("timed")) as watch:
                await anext(watch)
                for _ in range(3):
                    with contextlib.suppress(TimeoutError):
                        await asyncio.wait_for(anext(watch), 0.01)
                await asyncio.to_thread(kvctl, "put", "timed", "seen")
                while not (await anext(watch)).changes:
                    pass
            self.assertIsNone(await anext(watch, None))
            watch = kv.watch("timed")
            async for _ in watch:
                following.set()

        async def main(following):
            descriptors = len(os.listdir("/proc/self/fd"))
            task = asyncio.create_task(follow(kvclient.AsyncClient(self.started["http"]), following))
            task.add_done_callback(lambda _: following.set())
            await following.wait()
            self.assertTrue(task.cancel() or task.result())
            await asyncio.to_thread(until, lambda: len(os.listdir("/proc/self/fd")) <= descriptors)

        asyncio.run(main(asyncio.Event()))

    def test_the_candidate_of_a_closed_loop_lets_python_exit(self):
        script = f"""import asyncio, kvclient; loop = asyncio.new_event_loop(); kv = kvclient.AsyncClient("{self.started["http"]}")
task = loop.create_task(kv.elect("stopped", "late")); loop.call_later(0.3, loop.stop); loop.run_forever(); loop.close()"""
        with self.kv.elect("stopped", "first", ttl=600):
            subprocess.run([sys.executable, "-Bc", script], cwd=CLIENTS / "python", check=True, timeout=PATIENCE_S)

    def test_a_subclass_sees_the_transactions_of_other_methods(self):
        class Prefixed(kvclient.Client):
            def txn(self, then, **options):
                return super().txn([(word, "sub/" + key, value) for word, key, value in then], **options)

        self.assertEqual([Prefixed(self.started["http"]).incr("n"), self.kv.get("sub/n").value], [1, b"1"])

    def test_a_transaction_goes_on_after_a_read_that_it_has_cancelled(self):
        async def impatient(tx):
            read = asyncio.create_task(tx.get("slow"))
            await asyncio.sleep(0)
            read.cancel()
            return await tx.mget(["other"])

        self.assertEqual(asyncio.run(kvclient.AsyncClient(self.started["http"]).transact(impatient)), [None])

    def test_any_exception_of_a_transaction_reaches_its_caller(self):
        self.assertRaises(StopIteration, self.kv.transact, lambda tx: next(iter(tx.items("nothing/"))))

    def test_a_time_without_a_zone_is_in_the_callers(self):
        kvctl("keep-history", "zoned", "--for", "1h")
        seconds, micros = divmod(int(self.kv.put("zoned", "then")[:16], 16), 10**6)
        self.kv.put("zoned", "now")
        url = self.started["http"]
        python = f"import sys, kvclient\nfor at in sys.argv[1:]: print(kvclient.Client('{url}').get('zoned', at=at).value.decode())"
        node = f"""import {{ Client }} from '{CLIENTS}/javascript/src/index.js';
            for (const at of process.argv.slice(1)) console.log(String((await new Client('{url}').get('zoned', {{ at }})).value));"""
        for command, zone, east in (([sys.executable, "-Bc", python], "AAA+9:30", -9.5), (["node", "--input-type=module", "-e", node], "Asia/Kolkata", 5.5)):
            texts = [time.strftime(f"{form}.{micros:06}", time.gmtime(seconds + 3600 * east)) for form in ("%F %T", "%FT%T", "%Y%m%dT%H%M%S", "%b %d %T")]
            texts.append(time.strftime(f"%FT%T.{micros:06}Z", time.gmtime(seconds)))
            self.assertEqual(subprocess.check_output(command + texts, cwd=CLIENTS / "python", env={**os.environ, "TZ": zone}).split(), [b"then"] * 5)
