#!/usr/bin/env python3
"""The store from a ZeroMQ program.

    kvgate --zeromq tcp://127.0.0.1:7480 &
    python3 zeromq.py tcp://127.0.0.1:7480
"""
import sys
from typing import Any

import zmq

context = zmq.Context()


def connect(kind: int) -> zmq.Socket:
    socket = context.socket(kind)
    socket.connect(sys.argv[1])
    return socket


def receive(socket: zmq.Socket) -> Any:
    return socket.recv_json()


watcher = connect(zmq.DEALER)
watcher.send_json({"id": "mine", "op": "watch", "prefix": "greeting"})
receive(watcher)  # from here on it misses nothing

one_by_one = connect(zmq.REQ)
one_by_one.send_json({"op": "put", "key": "greeting", "value": "hello"})
print("put:", receive(one_by_one)["status"])

many_at_once = connect(zmq.DEALER)
for number in range(1000):
    many_at_once.send_json({"id": number, "op": "incr", "key": "visits"})
print("visits:", max(receive(many_at_once)["result"] for _ in range(1000)))

while (change := receive(watcher))["event"] == "quiet":
    pass
print("seen:", change["key"], change["value"])
