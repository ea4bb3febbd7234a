"""Reads the tests that CMake has declared, and runs them side by side in a given order."""
import collections
import contextlib
import itertools
import json
import math
import multiprocessing
import multiprocessing.connection
import os
import signal
import subprocess
import tempfile
import time
from dataclasses import dataclass

from supervise import Result, end_with_parent, supervise

CORES = len(os.sched_getaffinity(0))
# Tests of real processes often wait for timers, so two run for each core. Any other slot is a lock.
SLOTS = {"cores": CORES, "clusters": min(max(2 * CORES, 4), 24)}
# ENVIRONMENT_MODIFICATION only unsets a variable that main.py removes for all tests.
PROPERTIES = {"ENVIRONMENT", "ENVIRONMENT_MODIFICATION", "FIXTURES_REQUIRED", "FIXTURES_SETUP", "DEPENDS", "LABELS", "RESOURCE_GROUPS",
              "RESOURCE_LOCK", "RUN_SERIAL", "SKIP_RETURN_CODE", "TIMEOUT", "WORKING_DIRECTORY"}


@dataclass(eq=False)
class Test:
    name: str
    command: list
    directory: str
    environment: dict
    labels: list
    timeout_s: int
    slots: dict
    provides: list
    requires: list
    # plain, timed (with the checks of durations) or loaded (beside busy loops, and not as root)
    mode: str = "plain"


def from_json(test):
    has = collections.defaultdict(list, {each["name"]: each["value"] for each in test["properties"]})
    if unknown := [name for name in has.keys() - PROPERTIES if not name.startswith("_")]:
        raise SystemExit(f"{test['name']} has the property {unknown[0]}, which this runner does not apply; let the test's exit status decide.")
    slots = {need[".type"]: need["slots"] for group in has["RESOURCE_GROUPS"] for need in group["requirements"]}
    slots |= dict.fromkeys(has["RESOURCE_LOCK"], 1) | (SLOTS if has["RUN_SERIAL"] else {})
    return Test(test["name"], test.get("command", [f"the program of {test['name']}"]), has["WORKING_DIRECTORY"],
                dict(each.split("=", 1) for each in has["ENVIRONMENT"]), has["LABELS"], int(has["TIMEOUT"] or 0), slots,
                has["FIXTURES_SETUP"], has["FIXTURES_REQUIRED"])


def declared(build, *options):
    """The tests that ctest's options select, and those that prepare their fixtures."""
    with tempfile.TemporaryDirectory() as scratch:  # ctest writes where it runs.
        with open(scratch + "/CTestTestfile.cmake", "w") as file:
            file.write(f"subdirs([==[{build.resolve()}]==])")
        listed = subprocess.run(["ctest", "--show-only=json-v1", *options], cwd=scratch, capture_output=True, text=True)
    if listed.returncode != 0:
        raise SystemExit(listed.stderr)
    return [from_json(test) for test in json.loads(listed.stdout)["tests"]]


def fixtures_first(tests, among):
    """The tests in their order, each after those of `among` that prepare its fixtures."""
    setups = {fixture: test for test in among for fixture in test.provides}
    return list(dict.fromkeys(each for test in tests for each in [*(setups[name] for name in test.requires if name in setups), test]))


@contextlib.contextmanager
def busy_loops(count):
    """Each has its own session, like a test, because Linux may share the cores out among sessions."""
    loops = [subprocess.Popen(["sh", "-c", "while :; do :; done"], start_new_session=True, preexec_fn=lambda: end_with_parent(signal.SIGKILL))
             for _ in range(count)]
    try:
        yield
    finally:
        for loop in loops:
            loop.kill()
            loop.wait()


def next_to_start(waiting, running):
    """A test that does not fit reserves its slots, so that smaller ones do not pass it for ever."""
    used = sum((collections.Counter(test.slots) for test in running), collections.Counter())
    unprepared = {fixture for test in (*waiting, *running) for fixture in test.provides}
    for test in waiting:
        if unprepared.isdisjoint(test.requires):
            used.update(test.slots)
            if all(used[kind] <= SLOTS.get(kind, 1) for kind in test.slots):
                return test
    return None


def start(test, logs):
    receiver, sender = multiprocessing.Pipe(duplex=False)
    with sender:
        multiprocessing.get_context("fork").Process(target=lambda: sender.send(supervise(test, logs / test.name)), daemon=True).start()
    return receiver


def run(tests, logs, until=math.inf):
    """Yields each test with its result. None starts after the monotonic time `until`."""
    lacking = {}  # The users of a fixture inherit its skip or failure.
    for mode, same_mode in itertools.groupby(tests, lambda test: test.mode):
        waiting, running = list(same_mode), {}
        with busy_loops(CORES if mode == "loaded" else 0):
            while (test := time.monotonic() < until and next_to_start(waiting, running.values())) or running:
                if test:
                    waiting.remove(test)
                    if causes := [lacking[fixture] for fixture in test.requires if fixture in lacking]:
                        yield test, causes[0]
                    else:
                        running[start(test, logs)] = test
                    continue
                with multiprocessing.connection.wait(running)[0] as receiver:
                    test, result = running.pop(receiver), receiver.recv()
                if result.verdict != "passed":
                    verdict = "skipped" if result.verdict == "skipped" else "failed"
                    lacking |= dict.fromkeys(test.provides, Result(verdict, [f"{test.name}: {reason}" for reason in result.reasons]))
                yield test, result
