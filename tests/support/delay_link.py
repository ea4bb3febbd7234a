"""A link between two network namespaces with a delay and a rate, for kernels without netem.

usage: delay_link.py DEVICE DEVICE DELAY_MS BYTES_PER_SECOND [FILE]

It creates both TUN devices, prints "ready", and forwards packets until it is killed. The delay
applies to each direction. A packet that would wait more than 100 ms for the rate is dropped.
On SIGHUP it reads a new delay and a packet loss in percent from FILE, as in "15 0".
"""
import collections
import fcntl
import os
import random
import select
import signal
import struct
import sys
import time

TUNSETIFF = 0x400454CA
IFF_TUN_NO_PI = 0x1001
QUEUE_S = 0.1


def open_tun(name: str) -> int:
    descriptor = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(descriptor, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN_NO_PI))
    return descriptor


class Direction:
    def __init__(self, source: int, target: int, delay_s: float, rate: float) -> None:
        self.source, self.target, self.delay_s, self.rate = source, target, delay_s, rate
        self.busy_until = 0.0
        self.loss = 0.0
        self.packets: collections.deque[tuple[float, bytes]] = collections.deque()

    def receive(self, now: float) -> None:
        while True:
            try:
                packet = os.read(self.source, 65536)
            except OSError:  # there is none, or the namespace has ended
                return
            if self.busy_until < now + QUEUE_S and random.random() >= self.loss:
                self.busy_until = max(self.busy_until, now) + len(packet) / self.rate
                self.packets.append((self.busy_until + self.delay_s, packet))

    def send(self, now: float) -> None:
        while self.packets and self.packets[0][0] <= now:
            try:
                os.write(self.target, self.packets.popleft()[1])
            except OSError:
                pass  # the device is down


def configure(directions: list[Direction], path: str) -> None:
    with open(path, encoding="ascii") as file:
        delay_ms, loss_percent = file.read().split()
    for direction in directions:
        direction.delay_s, direction.loss = float(delay_ms) / 1000, float(loss_percent) / 100


def main() -> None:
    first, second = open_tun(sys.argv[1]), open_tun(sys.argv[2])
    delay_s, rate = float(sys.argv[3]) / 1000, float(sys.argv[4])
    directions = [Direction(first, second, delay_s, rate), Direction(second, first, delay_s, rate)]
    if len(sys.argv) > 5:
        signal.signal(signal.SIGHUP, lambda *_: configure(directions, sys.argv[5]))
    print("ready", flush=True)
    while True:
        due = [direction.packets[0][0] for direction in directions if direction.packets]
        select.select([first, second], [], [], max(0.0, min(due) - time.monotonic()) if due else None)
        now = time.monotonic()
        for direction in directions:
            direction.receive(now)
            direction.send(now)


main()
