"""What the Python package needs of its runtime. Any supported Python runs this, with a gateway's URL in GATE."""
import asyncio
import contextlib
import functools
import inspect
import os
import socket
import subprocess
import sys
import threading
import types
import unittest
from typing import Any
from unittest import mock

import kvclient

GATE = os.environ["GATE"]
NAMED = GATE.replace("127.0.0.1", "localhost")


class Runtime(unittest.TestCase):
    def test_a_mock_is_async_only_if_its_method_is(self) -> None:
        for kind in kvclient.Client, kvclient.AsyncClient, kvclient.Transaction, kvclient.AsyncTransaction, kvclient.Lock:
            mocks = mock.Mock(spec=kind), mock.create_autospec(kind, instance=True)
            for name, method in inspect.getmembers(kind, inspect.isfunction):
                if not name.startswith("_"):
                    found = [isinstance(getattr(each, name), mock.AsyncMock) for each in mocks]
                    found.append(inspect.iscoroutinefunction(inspect.unwrap(method)))  # Python 3.13 decides so.
                    self.assertEqual(found, [inspect.iscoroutinefunction(method)] * 3, (kind, name))
        self.assertRaises(TypeError, mock.create_autospec(kvclient.Client, instance=True).get, "a", colour="red")

    def test_holds_and_ranges_take_both_forms(self) -> None:
        async def count(tx: kvclient.AsyncTransaction) -> Any:
            return [row.key async for row in tx.items()], len(await tx.items()), len(await asyncio.create_task(tx.items()))

        async def forget(tx: kvclient.AsyncTransaction) -> Any:
            return tx.items()

        async def loop(tx: kvclient.AsyncTransaction) -> Any:
            with contextlib.closing(tx.items("none/")) as pending:
                return any(pending)

        @types.coroutine
        def delegate(pending: Any) -> Any:
            return (yield from pending)

        async def main() -> None:
            async with kvclient.AsyncClient(GATE) as kv:
                for take, *arguments in (kv.lock, "forms"), (kv.lease, 60), (kv.elect, "forms", "me"):
                    self.assertTrue(inspect.iscoroutinefunction(take) and inspect.iscoroutinefunction(functools.partial(take, *arguments)))
                    self.assertTrue(inspect.iscoroutine(unused := take(*arguments)))
                    unused.close()
                    with mock.patch.object(kvclient.AsyncClient, take.__name__, autospec=True) as patched:
                        await getattr(kv, take.__name__)(*arguments)
                        patched.assert_awaited_once_with(kv, *arguments)
                    async with take(*arguments) as first:
                        self.assertTrue(first.held)
                    async with await take(*arguments) as second:
                        self.assertFalse(first.held)
                    await (await asyncio.create_task(take(*arguments))).arelease()
                    await (await asyncio.wait_for(take(*arguments), 60)).arelease()
                    self.assertFalse(second.held)
                await kv.put("forms/a", "1")
                self.assertEqual(await kv.transact(count, prefix="forms/"), ([b"forms/a"], 1, 1))
                await (await delegate(kv.lease(60))).arelease()
                for slip in forget, loop:
                    with self.assertRaises(TypeError):
                        await kv.transact(slip)

        asyncio.run(main())

    def test_a_loop_without_add_reader_reuses_its_threads(self) -> None:
        async def main() -> None:
            async with kvclient.AsyncClient(GATE) as kv:
                for _ in range(200):
                    await kv.get("absent")

        with mock.patch.object(asyncio.SelectorEventLoop, "add_reader", side_effect=NotImplementedError), \
                mock.patch.object(threading.Thread, "start", autospec=True, side_effect=threading.Thread.start) as start:
            asyncio.run(main())
        self.assertIn(start.call_count, range(1, 50))

    def test_such_a_loop_works_while_python_exits(self) -> None:
        script = f"""import asyncio, atexit, kvclient
asyncio.SelectorEventLoop.add_reader = asyncio.AbstractEventLoop.add_reader
atexit.register(lambda: print(asyncio.run(kvclient.AsyncClient("{GATE}").get("absent"))))"""
        self.assertEqual(subprocess.check_output([sys.executable, "-Bc", script]), b"None\n")

    def test_a_resolver_gets_no_keywords_and_its_failures_reach_the_caller(self) -> None:
        def resolve(*arguments: Any) -> Any:
            return original(*arguments)

        original = socket.getaddrinfo
        with mock.patch("socket.getaddrinfo", side_effect=resolve) as resolver, kvclient.Client(NAMED) as kv:
            self.assertEqual((kv.get("absent"), resolver.call_count), (None, 1))
        with mock.patch("socket.getaddrinfo", side_effect=ZeroDivisionError):
            self.assertRaises(ZeroDivisionError, kvclient.Client(NAMED).get, "absent")
        with mock.patch("socket.getaddrinfo", return_value=[]):
            self.assertRaisesRegex(kvclient.Unavailable, "no address", kvclient.Client(NAMED, timeout=0).get, "absent")


unittest.main()
