"""usage: run_cases.py NAME...

Runs modules, classes or cases of unittest from the current directory. The exit status is that of
the tests in bash: 77 if a case was skipped, and 75 if the only failure was a timeout.
"""
import collections
import os
import random
import re
import signal
import subprocess
import sys
import threading
import unittest
from pathlib import Path

KEEP_LOGS = Path(__file__).resolve().with_name("keep_logs.sh")
# The Debian packages of the modules that the tests import.
PACKAGES = {name: "python3-" + name for name in ("redis", "jsonschema", "zmq", "rq")}


def is_timeout(error):
    earlier = error
    while earlier := earlier.__context__:
        if isinstance(earlier, AssertionError):
            return False
    if isinstance(error, subprocess.CalledProcessError):
        return str(error.cmd[0]).endswith("kvctl") and error.returncode in (5, 6)
    return type(error).__name__ in ("TimeoutError", "TimeoutExpired")


def missing_from(error):
    """The module or other program that is not installed, if that is what the error says."""
    if isinstance(error, ImportError) and (module := re.search(r"No module named '(\w+)'", str(error))):
        return PACKAGES.get(module[1])
    if isinstance(error, FileNotFoundError) and re.fullmatch(r"(?!kv)[\w-]+", str(error.filename)):
        trace = error.__traceback__
        while trace.tb_next:
            trace = trace.tb_next
        if trace.tb_frame.f_globals is vars(subprocess):
            return error.filename
    return None


class Result(unittest.TextTestResult):
    timeouts = 0

    def note(self, error):
        if "KV_CLUSTER" in os.environ:
            subprocess.run([KEEP_LOGS, Path(os.environ["KV_CLUSTER"]).parent])
        if is_timeout(error):
            self.timeouts += 1
            self.failfast = True  # Later cases share the cluster, and would fail in consequence.

    def addError(self, test, err):
        if missing := missing_from(err[1]):
            self.addSkip(test, f"{missing} is not installed")
            return
        self.note(err[1])
        super().addError(test, err)

    def addFailure(self, test, err):
        self.note(err[1])
        super().addFailure(test, err)

    def addSubTest(self, test, subtest, err):
        if err:
            self.note(err[1])
        super().addSubTest(test, subtest, err)


def on_terminate(*_):
    raise TimeoutError("the test was stopped")


def on_thread_error(caught):
    """The runner fails a test that has printed this line."""
    threading.__excepthook__(caught)
    if isinstance(caught.exc_value, AssertionError):
        print(f"\nFAILED: in a thread: {caught.exc_value}")


def main():
    threading.excepthook = on_thread_error
    sys.path[0] = os.getcwd()
    os.environ.pop("KV_CLUSTER", None)
    random.seed(os.environ.get("KV_SEED", "1"))
    signal.signal(signal.SIGTERM, on_terminate)
    os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))
    result = unittest.main(module=None, exit=False, testRunner=unittest.TextTestRunner(resultclass=Result)).result
    for reason, count in collections.Counter(reason for _, reason in result.skipped).items():
        print(f"skipped: {reason} ({count} of its cases)")
    if not result.wasSuccessful():
        print("FAILED:", *(test.id() for test, _ in result.errors + result.failures))
        return 75 if 0 < result.timeouts == len(result.errors + result.failures) else 1
    return 77 if result.skipped else int(result.testsRun == 0)


if __name__ == "__main__":
    sys.exit(main())
