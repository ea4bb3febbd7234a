"""Runs one test, and judges it.

A test ends with 0, with 77 if it cannot run here, or with 75 if its only failure was a timeout. A line
"skipped: REASON" says that it has left out a part. At its first failure it copies its logs to KV_LOGS.

supervise() needs a process of its own, which adopts the test's daemons. It therefore counts their CPU
time, sees how they ended, and leaves none behind.
"""
import contextlib
import ctypes
import os
import re
import resource
import shutil
import signal
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
CLEANUP_S = 20
RUNNER = os.getpid()  # The supervisors and busy loops are forked from this process.
NOBODY = 65534
CRASHES = ("SIGABRT", "SIGBUS", "SIGFPE", "SIGILL", "SIGSEGV")
DAEMONS = ("kvd", "kvgate", "kvcounter")
FAULT = re.compile(r"(?m)^.*(?:ALARM|\bBUG \S+:\d+|Sanitizer|runtime error:|Segmentation fault|\bAborted\b|^ended early: ).*")


@dataclass
class Result:
    verdict: str  # passed, skipped, late (it only timed out) or failed
    reasons: tuple = ()
    seconds: float = 0
    cpu_seconds: float = 0


def end_with_parent(how):
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, int(how), 0, 0, 0)
    if os.getppid() != RUNNER:  # The runner has died already, so the kernel sends nothing.
        os.kill(os.getpid(), how)


def children():
    for stat in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError, IndexError):
            if int((stat / "stat").read_bytes().rsplit(b")", 1)[1].split()[1]) == os.getpid():
                yield int(stat.name)


def reap(deaths):
    """Waits for a child. A daemon that neither ended well nor was killed is added to deaths."""
    pid = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT).si_pid
    name = ""
    with contextlib.suppress(OSError):
        name = Path(f"/proc/{pid}/comm").read_text(errors="replace").strip()
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    if name in DAEMONS and code not in (0, -signal.SIGKILL, -signal.SIGTERM):
        deaths.append(f"{name} ended with {signal.Signals(-code).name if code < 0 else code}")
    return pid, code


def execute(test, **options):
    """Returns the exit status, and the deaths of daemons. The status is not 0 if the test was stopped."""
    process, stops, deaths = None, [], []

    def stop(number, _):
        if not process:
            raise SystemExit(1)
        if stops and number != signal.SIGALRM:
            return
        with contextlib.suppress(OSError):
            os.killpg(process.pid, signal.SIGKILL if stops else signal.SIGTERM)
        stops.append(number)
        signal.alarm(CLEANUP_S)

    # A signal that the runner ignores, as under nohup, gets an empty handler, which the test does not inherit.
    for number in signal.SIGALRM, signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT:
        signal.signal(number, (lambda *_: None) if signal.getsignal(number) == signal.SIG_IGN else stop)
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    end_with_parent(signal.SIGTERM)
    process = subprocess.Popen(test.command, cwd=test.directory, stdin=subprocess.DEVNULL, stderr=subprocess.STDOUT, start_new_session=True, **options)
    if test.mode == "timed" and "cores" in test.slots:  # It yields to the tests that measure time.
        with contextlib.suppress(OSError):
            os.setpriority(os.PRIO_PGRP, process.pid, 10)
            Path(f"/proc/{process.pid}/autogroup").write_text("10")
    signal.alarm(test.timeout_s * int(os.environ.get("KV_PATIENCE", 1)))
    while (ended := reap(deaths))[0] != process.pid:
        pass
    signal.alarm(0)
    while left := list(children()):
        for pid in left:
            os.kill(pid, signal.SIGKILL)
        reap(deaths)
    if stops:
        print(f"The test was stopped; its limit is {test.timeout_s} s.", file=options["stdout"])
    return 1 if stops and ended[1] != 75 else ended[1], deaths


def judge(test, code, deaths, logs):
    output = (logs / "output").read_text(errors="replace")
    # A script prints the failure of a check in a subshell, but cannot count it.
    complaints = re.findall(r"(?m)^FAILED: .{,200}", output) if "clusters" in test.slots else []
    if code == 75:
        faults = deaths + [line for file in logs.rglob("*") if file.is_file() for line in FAULT.findall(file.read_text(errors="replace"))]
        faults += complaints[:-1]
        return ("failed", faults[:1]) if faults else ("late", ["it timed out"])
    if code not in (0, 77):
        return "failed", [f"exit status {code}", *deaths[:1]]
    if faults := complaints + [death for death in deaths if death.endswith(CRASHES) and "crashes" not in test.labels]:
        return "failed", faults[:1]
    reasons = re.findall(r"(?m)^skipped: (.*)", output) or re.findall(r"(?m)^\[  SKIPPED \] (\w+)$", output)
    if code == 77 and not reasons:
        reasons = output.strip().splitlines()[-1:] or ["it gave no reason"]
    if reasons:
        return "skipped", list(dict.fromkeys(reasons))
    return "passed", re.findall(r"(?m)^\* (retried: .*)", output)  # The test may have run this runner.


def as_ordinary_user(test, home, environment):
    """The options for Popen. Root stays root if nobody else can reach the checkout."""
    user = {"user": NOBODY, "group": NOBODY, "extra_groups": []}
    with contextlib.suppress(OSError):
        if os.geteuid() == 0 and subprocess.run(["test", "-r", test.directory], **user).returncode == 0:
            os.chown(home, NOBODY, NOBODY)
            environment["HOME"] = home
            return user
    return {}


def supervise(test, logs):
    """The directory logs gets the test's output, and the logs that it has kept."""
    began = time.monotonic()
    shutil.rmtree(logs, ignore_errors=True)
    logs.mkdir(parents=True)
    with tempfile.TemporaryDirectory(prefix="kv-test-", ignore_cleanup_errors=True) as home, open(logs / "output", "a") as output:
        environment = {**os.environ, "KV_TIMED": str(int(test.mode == "timed")), "KV_LOGS": home + "/logs", **test.environment}
        if int(environment.get("KV_SEED") or 1) % 2:  # A test's load seldom spreads the leaders.
            environment["KV_SPREAD_LEADERS"] = "1"
        user = as_ordinary_user(test, home, environment) if test.mode == "loaded" else {}
        try:
            code, deaths = execute(test, stdout=output, env=environment, **user)
        except OSError as error:
            return Result("failed", [str(error)])
        if os.path.isdir(home + "/logs"):
            shutil.copytree(home + "/logs", logs, dirs_exist_ok=True)
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return Result(*judge(test, code, deaths, logs), time.monotonic() - began, usage.ru_utime + usage.ru_stime)
