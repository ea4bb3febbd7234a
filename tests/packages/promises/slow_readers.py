"""Readers that take their time. Each scenario outlasts the minute for which nodes keep an unread snapshot."""
import contextlib
import http.client
import json
import signal
import subprocess
import time

from rig import kvctl, place, program
from scenarios import same

from . import LINES, PACKAGES, Promise
from .fronts import TIMEOUT

CLUSTER = ("--nodes", 1, "--partitions", 2)
PAUSE_S = 75
# The rows take more than any socket buffers.
ROWS, VALUE = 15000, "x" * 1000

SLOW = Promise("A slow reader has not gone.")


def set_up(case):
    lines = (json.dumps({"op": "put", "key": f"rows/{i:05}", "value": VALUE}) + "\n" for i in range(ROWS))
    kvctl("pipe", TIMEOUT, input="".join(lines))


def pause(stage):
    """Meanwhile another key changes by more than the nodes remember."""
    end = time.monotonic() + PAUSE_S
    while time.monotonic() < end:
        if stage.column == "http":
            stage.front.put("other", 500 * VALUE)
        time.sleep(1)


def open_lines(stage, method, path, body=None):
    connection = stage.enter_context(contextlib.closing(http.client.HTTPConnection(*place(stage.gate.http))))
    connection.request(method, path, body, {"Content-Type": "application/json"})
    return connection.getresponse()


@SLOW.holds_in(["kvctl", "http", *PACKAGES])
def a_watch_finishes_its_listing_and_goes_on(stage):
    if stage.column in PACKAGES:
        driver = stage.client(attempt_timeout=10 * PAUSE_S)
        driver.watch(prefix="rows/", listing=True)
        same(driver.next("event")["event"], "reset")
        kinds = iter(lambda: driver.next("event")["event"], None)
    elif stage.column == "kvctl":
        watch = subprocess.Popen([program("kvctl"), "watch", "rows/", "--list", "-o", "json"], stdout=subprocess.PIPE)
        stage.own(watch)
        kinds = (json.loads(line)["event"] for line in watch.stdout)
    else:
        kinds = (json.loads(line[5:])["event"] for line in open_lines(stage, "GET", "/v1/watch?prefix=rows/&list=true") if line.startswith(b"data:"))
    kinds = (kind for kind in kinds if kind != "progress")
    same(next(kinds), "row")
    if stage.column in PACKAGES:
        driver.process.send_signal(signal.SIGSTOP)
    pause(stage)
    if stage.column in PACKAGES:
        driver.process.send_signal(signal.SIGCONT)
    same(next((count, kind) for count, kind in enumerate(kinds, 1) if kind != "row"), (ROWS, "listed"))
    stage.together(lambda: kvctl("put", "rows/00000", VALUE, TIMEOUT))
    same(next(kinds), "change" if stage.column in PACKAGES else "put")


@SLOW.holds_in()
def a_listing_is_finished(stage):
    front, scan = stage.front, {"op": "scan", "from": "rows/", "to": "rows0", "limit": ROWS}
    if stage.column in ("libkv", *PACKAGES):
        front.driver.begin("items", prefix="rows/", slow_rows=PAUSE_S)  # Each of these takes a second.
        time.sleep(PAUSE_S)
        same(len(front.driver.next()), ROWS)
        return
    if stage.column == "kvctl":
        listing = subprocess.Popen([program("kvctl"), "ls", "rows/"], stdout=subprocess.PIPE)
        stage.own(listing)
        read = listing.stdout.readlines
    elif stage.column in ("http", "http_pipe"):
        request = ("GET", f"/v1/keys?prefix=rows/&limit={ROWS}") if stage.column == "http" else ("POST", "/v1/pipe", json.dumps(scan) + "\n")
        response = open_lines(stage, *request)
        read = lambda: json.load(response)["result"]  # noqa: E731
    elif stage.column in LINES:
        write, take = (front.socket.send_json, front.socket.recv_json) if stage.column == "zeromq" else (
            lambda line: print(json.dumps(line), file=front.process.stdin, flush=True), lambda: json.loads(front.process.stdout.readline()))
        write(scan)
        read = lambda: take()["result"]  # noqa: E731
    else:
        words = [b"MGET", *(b"rows/%05d" % i for i in range(ROWS))]  # The keys alone would fit into the socket buffers.
        front.wire.send(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words))
        read = lambda: front.wire.read()[1:]  # noqa: E731
    time.sleep(PAUSE_S)
    same(len(read()), ROWS)
