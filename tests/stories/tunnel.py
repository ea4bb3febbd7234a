#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""tunnel.py FROM TO...: forwards connections, to each TO in turn. Each is a loopback port or the
path of a Unix socket, which joins two network namespaces."""
import asyncio
import contextlib
import itertools
import sys

targets = itertools.cycle(sys.argv[2:])


async def copy(reader, writer):
    with contextlib.closing(writer), contextlib.suppress(OSError):
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()


async def forward(reader, writer):
    to = next(targets)
    with contextlib.closing(writer), contextlib.suppress(OSError):
        back, onward = await (asyncio.open_connection("127.0.0.1", to) if to.isdigit()
                              else asyncio.open_unix_connection(to))
        await asyncio.gather(copy(reader, onward), copy(back, writer))


async def main(at):
    server = await (asyncio.start_server(forward, "127.0.0.1", at) if at.isdigit()
                    else asyncio.start_unix_server(forward, at))
    print("listening", flush=True)
    await server.serve_forever()


asyncio.run(main(sys.argv[1]))
