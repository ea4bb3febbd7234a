"""A job gets each signal once, as it would without `kvctl lock` or `kvctl session open`."""
import contextlib
import os
import pathlib
import select
import signal
import sys
import unittest

from local_kvctl import PATIENCE_S, at_terminal, must, set_up

# The job prints each signal that it gets, and exits after SIGHUP.
JOB = [sys.executable, "-uc", f"""
import signal
signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
print(0)
while got := signal.sigtimedwait(range(1, signal.SIGTERM + 1), {2 * PATIENCE_S}):
    print(got.si_signo)
    if got.si_signo == signal.SIGHUP:
        break
"""]


def setUpModule():
    set_up("--partitions 1")


def children_of(pid):
    return [int(child) for child in must(f"pgrep -P {pid}").split()]


class Signals(unittest.TestCase):
    def gets(self, number):
        if not select.select([self.holder.stdout], [], [], PATIENCE_S)[0]:
            raise TimeoutError(f"the job did not get {number!r}")
        self.assertEqual(self.holder.stdout.readline(), b"%d\n" % number)

    def has_got_no_more(self):
        """kvctl forwards its signals in rounds, so two markers in turn outlast any earlier one."""
        for _ in range(2):
            self.holder.send_signal(signal.SIGUSR1)
            self.gets(signal.SIGUSR1)

    @contextlib.contextmanager
    def job(self, *wrapper, hold=None):
        hold = hold or ["lock", self.id()]
        with at_terminal(["kvctl", *hold, "--", *wrapper, *JOB]) as (self.holder, terminal):
            self.gets(0)
            must(f"until pgrep -P {self.holder.pid} kv-job-guard; do :; done")
            yield terminal
            self.holder.send_signal(signal.SIGHUP)
            self.holder.wait(PATIENCE_S)

    def signal_group(self, number):
        """kvctl is stopped until the job has its signal, so that a second cannot merge with it."""
        self.holder.send_signal(signal.SIGSTOP)
        os.killpg(self.holder.pid, number)
        self.gets(number)
        self.holder.send_signal(signal.SIGCONT)

    def test_a_signal_to_the_group_or_to_kvctl_arrives_once(self):
        for hold in None, ["session", "open"]:
            with self.subTest(hold), self.job(hold=hold):
                for number in signal.SIGTERM, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM:
                    self.signal_group(number)
                    self.has_got_no_more()
                    self.holder.send_signal(number)
                    self.gets(number)
                    self.has_got_no_more()

    def test_a_signal_to_each_process_of_the_program_kvctl_arrives(self):
        with self.job():
            self.has_got_no_more()
            for pid in *children_of(self.holder.pid), self.holder.pid:
                if pathlib.Path(f"/proc/{pid}/exe").resolve().name == "kvctl":
                    os.kill(pid, signal.SIGTERM)
            self.gets(signal.SIGTERM)

    def test_control_c_arrives_once_also_outside_the_group(self):
        for wrapper in "env", "setsid":
            with self.subTest(wrapper), self.job(wrapper) as terminal:
                terminal.write(b"\x03")
                self.gets(signal.SIGINT)
                self.has_got_no_more()

    def test_the_child_of_a_terminated_shell_gets_no_second_sigterm(self):
        with self.job("sh", "-c", '"$@"; exit', "sh"):
            self.signal_group(signal.SIGTERM)
            self.assertEqual(self.holder.communicate(timeout=PATIENCE_S)[0], b"")

    def test_closing_the_terminal_ends_the_job_and_its_lock(self):
        with self.job(hold=["lock", "closed", "--ttl", "10m"]) as terminal:
            terminal.close()
            self.gets(signal.SIGHUP)
            self.holder.wait(PATIENCE_S)
            must("kvctl put closed free")
