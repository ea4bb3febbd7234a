"""Kills a worker while it holds a job or a lock. $HOLD tells the worker to stop there, and names the file in which it says so."""
import os
import pathlib
import signal
import subprocess
import tempfile
import time


def hold(since=None):
    """Does nothing without $HOLD. `since` is a time before the job or lock was taken, if that is known."""
    if "HOLD" in os.environ:
        pathlib.Path(os.environ["HOLD"]).write_text(f"{os.getpid()} {since or time.time()}\n")
        time.sleep(600)


def kill_holder(*words, env=os.environ):
    """Runs a program until it holds, kills it with its children, and returns the time that it reported."""
    from rig import until
    with tempfile.NamedTemporaryFile() as file:
        report = pathlib.Path(file.name)
        program = subprocess.Popen(words, stdout=subprocess.DEVNULL, start_new_session=True, cwd=os.path.dirname(os.path.abspath(__file__)),
                                   env={**env, "HOLD": file.name, "PYTHONDONTWRITEBYTECODE": "1"})
        groups = [program.pid]
        try:
            until(lambda: report.read_text().endswith("\n") or program.poll() is not None)
            assert program.returncode is None, "the program ended before it held anything"
            pid, since = report.read_text().split()
            groups += {os.getpgid(int(pid))} - {program.pid}  # RQ runs a job in a process group of its own
        finally:
            if program.returncode is None:
                for group in groups:
                    os.killpg(group, signal.SIGKILL)
                program.wait()
    return float(since)
