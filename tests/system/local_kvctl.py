"""Runs kvctl against clusters of one node, in a temporary directory that a test module owns."""
import contextlib
import os
import pty
import subprocess
import tempfile
import unittest

PATIENCE_S = 30 * int(os.environ.get("KV_PATIENCE", "1"))


def run(line, **variables):
    """Run a line of the shell as a script would."""
    return subprocess.run(["bash", "-c", line], env=os.environ | variables, text=True,
                          stdin=subprocess.DEVNULL, capture_output=True, timeout=2 * PATIENCE_S)


def must(line, **variables):
    done = run(line, **variables)
    if done.returncode != 0:
        error = subprocess.CalledProcessError(done.returncode, line.split())
        raise error from RuntimeError(done.stderr)
    return done.stdout.strip()


def start(directory, options=""):
    unittest.addModuleCleanup(run, f"kvctl cluster destroy --dir {directory}")
    nodes = "" if "--nodes" in options else "--nodes 1"
    must(f"kvctl cluster start --dir {directory} {nodes} --timeout {PATIENCE_S}s {options}")


def set_up(options=""):
    work = unittest.enterModuleContext(tempfile.TemporaryDirectory())
    os.chdir(work)
    os.environ["PATH"] = os.environ["KV_BIN"] + ":" + os.environ["PATH"]
    os.environ["KV_CLUSTER"] = work + "/cluster"
    start("cluster", options)


@contextlib.contextmanager
def at_terminal(words):
    """Yield a process that leads the session of a new terminal, and the terminal's other end."""
    outer, inner = pty.openpty()
    with open(outer, "r+b", buffering=0) as terminal, subprocess.Popen(
            ["setsid", "--ctty", "env", "--default-signal", *words], bufsize=0,
            stdin=inner, stderr=inner, stdout=subprocess.PIPE) as process:
        os.close(inner)
        try:
            yield process, terminal
        finally:
            process.kill()
