"""SIGINT and SIGTERM end every command that waits for a cluster, with the exit code 130.

The cluster is a socket that never answers. A command's first connection shows that it is waiting.
"""
import os
import pathlib
import re
import select
import signal
import socket
import subprocess
import tempfile
import unittest

PATIENCE_S = 30
TIMEOUT = "--timeout=600s"
TOKEN = "1732700000000.1"

# A command gets "1" for each required word of its synopsis, unless it is named here.
ARGUMENTS = {
    "move": "k --to 1",
    "txn": "steps",
    "import": "rows.json",
    "unlock": TOKEN,
    "session end": TOKEN,
    "snapshot close": "sAAAAAAABAAEAAAAAAAAA",
    "partition split": "on",
    "call": "{tag} name",
    "trace": "k",
    "history": "k",
    "undo": "k --since 1m",
    "node add": "127.0.0.1:1",
    "node replace": "1 127.0.0.1:1",
    "node label": "1 machine",
    "procedures mode": "tag order",
    "procedures use": "name",
    "procedures load": "steps",
    "procedures show": "name",
    "procedures drop": "name",
    "user add": "name --role reader",
    "backup": "new.backup",
}
INPUT = {"begin": "get k\n", "pipe": '{"op":"get","key":"k"}\n', "user password": "secret\n"}

# These accept --endpoints, but read only files or need the file of a service.
WITHOUT_CLUSTER = {"backup check", "service receipt", "service verify"}


def program(name):
    return str(pathlib.Path(os.environ["KV_BIN"], name))


def kvctl(*words):
    return subprocess.run([program("kvctl"), *words], capture_output=True, text=True).stdout


def commands_with_a_cluster():
    """Yields the name and the arguments of each command in the table that has --endpoints."""
    table = kvctl("help", "--all").partition("\nOptions")[0]
    for name, synopsis in re.findall(r"^  ([a-z-]+(?: [a-z][a-z-]*(?= ))?) ?(.*?)  ", table, re.M):
        if "--endpoints" in kvctl("help", *name.split()) and name not in WITHOUT_CLUSTER:
            required = synopsis.partition("[")[0].split()
            yield name, ARGUMENTS.get(name, "1 " * len(required)).split()


class Interrupts(unittest.TestCase):
    def check(self, words, text=""):
        for number in signal.SIGINT, signal.SIGTERM:
            with self.subTest(words=words[1:], signal=number), tempfile.TemporaryDirectory() as at:
                pathlib.Path(at, "steps").write_text("put k v\n")
                pathlib.Path(at, "rows.json").write_text('{"key":"k","value":"v"}\n')
                pathlib.Path(at, "input").write_text(text)
                self.interrupt(words, number, at)

    def interrupt(self, words, number, directory):
        with socket.create_server(("127.0.0.1", 0)) as silent, open(f"{directory}/input") as text:
            address = f"127.0.0.1:{silent.getsockname()[1]}"
            words = [word.replace("ADDRESS", address) for word in [*words, "--endpoints=ADDRESS"]]
            with subprocess.Popen([*words, TIMEOUT], cwd=directory, stdin=text, text=True,
                                  stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
                try:
                    while process.poll() is None and not select.select([silent], [], [], 0.05)[0]:
                        pass
                    process.send_signal(number)
                    said = process.communicate(timeout=PATIENCE_S)[1]
                finally:
                    process.kill()
        self.assertEqual(process.returncode, 130, said)

    def test_an_interrupt_ends_every_command_of_kvctl(self):
        commands = list(commands_with_a_cluster())
        self.assertGreater(len(commands), 60)
        for name, arguments in commands:
            self.check([program("kvctl"), *name.split(), *arguments], INPUT.get(name, ""))

    def test_an_interrupt_ends_an_import_from_a_silent_redis(self):
        self.check([program("kvctl"), "import", "redis://ADDRESS", "--gateway=redis://ADDRESS"])

    def test_an_interrupt_ends_the_setup_of_kvbench(self):
        for workload in ["bank"], ["counter"], ["run"]:
            self.check([program("kvbench"), *workload])
