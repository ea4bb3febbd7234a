"""usage: within.py RUNTIME ARGUMENT...

Runs driver.py under eventlet, under gevent, or with "proactor" on a loop that cannot watch sockets, as on Windows.
"""
import os
import runpy
import sys


def refuse(*arguments: object) -> None:
    raise NotImplementedError


runtime = sys.argv.pop(1)
if runtime == "eventlet":
    import eventlet.greenio
    eventlet.monkey_patch()
    sys.stdin = eventlet.greenio.GreenPipe(0, "r")
elif runtime == "gevent":
    import gevent.fileobject
    import gevent.monkey
    gevent.monkey.patch_all()
    sys.stdin = gevent.fileobject.FileObjectPosix(0, "r")
else:
    import asyncio
    import select
    asyncio.SelectorEventLoop.add_reader = asyncio.SelectorEventLoop.add_writer = refuse
    del select.poll
runpy.run_path(os.path.join(os.path.dirname(__file__), "driver.py"))
