"""The I/O threads of nodes and gateways: when they work, what clients notice, and what operators see.

The tests of the Redis listener and of the links also run with KV_IO_EAGER, as `threads.*`."""
import json
import os
import pathlib
import socket
import ssl
import subprocess
import unittest.mock

from rig import PATIENCE_S, Case, Wire, kvctl, pack, place, program, until

THREADS = {"KV_IO_THREADS": "2"}
EAGER = {**THREADS, "KV_IO_EAGER": "1"}


def busy(cores):
    """Each event loop seems to use so much of a core, on a machine with idle ones."""
    return {"LD_PRELOAD": program("libload_shim.so"), "LOAD_SHIM_BUSY": str(cores), "LOAD_SHIM_IDLE": "3"}


def io_threads(pid):
    return [task for task in pathlib.Path(f"/proc/{pid}/task").iterdir() if (task / "comm").read_text() == "kv-io\n"]


def wake_ups(pid):
    lines = (line for task in io_threads(pid) for line in (task / "status").read_text().splitlines())
    return sum(int(line.split()[1]) for line in lines if line.startswith("voluntary_ctxt_switches"))


def pid_of(name):
    return int(pathlib.Path(os.environ["KV_CLUSTER"], name, "pid").read_text())


class Threads(Case):
    cluster = ("--nodes", 1, "--partitions", 1)
    listeners = ("redis",)

    def start_gate(self, environment, *options):
        return self.another_gate(*options, listeners=self.listeners, environment=environment)

    def connect(self, gate):
        wire = Wire(gate.redis)
        self.addCleanup(wire.socket.close)
        self.addCleanup(wire.file.close)
        self.assertEqual(wire("PING"), b"+PONG")
        return wire

    def need_shim(self):
        if not os.path.exists(program("libload_shim.so")):
            self.skipTest("a sanitizer's build has no shim")

    def test_the_option_overrides_the_variable_and_a_wrong_number_is_refused(self):
        self.assertEqual(len(io_threads(self.start_gate(THREADS, "--io-threads=3").process.pid)), 3)
        self.assertEqual(io_threads(self.start_gate(THREADS, "--io-threads=0").process.pid), [])
        for words in ["kvgate", "--check-options"], ["kvd", "--dev"]:
            for option, variable in (["--io-threads=17"], ""), ([], "two"):
                done = subprocess.run([program(words[0]), *words[1:], *option], capture_output=True, text=True,
                                      env={**os.environ, "KV_IO_THREADS": variable}, timeout=PATIENCE_S)
                self.assertEqual(done.returncode, 2)
                self.assertIn("must be auto or a number from 0 to 16", done.stderr.splitlines()[-1])
        done = subprocess.run([program("kvd"), "--dev", "--io-threads=1", "--transport=zeromq"], capture_output=True, timeout=PATIENCE_S)
        self.assertEqual(done.returncode, 2)

    def test_without_an_option_the_processes_of_one_machine_divide_its_cores(self):
        self.need_shim()
        sixteen = {"LD_PRELOAD": program("libmany_cores.so"), "KV_IO_THREADS": "", "KV_CGROUP_ROOT": self.work}
        self.assertEqual(len(io_threads(self.start_gate(sixteen).process.pid)), 4)
        with unittest.mock.patch.dict(os.environ, {**sixteen, "KV_CLUSTER": self.work + "/three"}):
            del os.environ["KV_IO_THREADS"]
            self.addCleanup(kvctl, "cluster", "destroy", env=dict(os.environ))
            kvctl("cluster", "start", "--nodes", 3, "--timeout=60s")
            self.assertEqual([len(io_threads(pid_of(name))) for name in ("node-1", "gate")], [2, 2])

    def test_threads_serve_a_crowd_and_leave_a_lone_client_to_the_loop(self):
        self.need_shim()
        gate = self.start_gate({**THREADS, **busy(0.9)})
        crowd = [self.connect(gate) for _ in range(20)]

        def threads_work(wires):
            before = wake_ups(gate.process.pid)
            for wire in wires * (100 // len(wires)):
                self.assertEqual(wire("ECHO", "x"), b"$x")
            return wake_ups(gate.process.pid) > before

        until(lambda: threads_work(crowd), pause_s=0)
        until(lambda: not threads_work(crowd[:1]), pause_s=0)

    def test_a_client_that_closes_its_side_and_reads_late_gets_every_reply(self):
        gate = self.start_gate(EAGER)
        wire, value = self.connect(gate), os.urandom(100_000)
        self.assertEqual(wire("SET", "large", value), b"+OK")
        other = self.connect(gate)
        for i in range(100):  # One by one, so that a thread has the reply for which the kernel has no room.
            wire.send(pack("GET", "large") + pack("ECHO", i))
            self.assertEqual(other("STRLEN", "large"), b":100000")
        wire.socket.shutdown(socket.SHUT_WR)
        for i in range(100):
            self.assertEqual((wire.read(), wire.read()), (b"$" + value, b"$%d" % i))
        self.assertEqual(wire.file.read(), b"")
        self.assertGreater(wake_ups(gate.process.pid), 2)

    def test_half_a_tls_record_survives_the_change_to_a_thread(self):
        files = f"--tls-cert={self.work}/cert", f"--tls-key={self.work}/key"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=localhost",
                        "-keyout", f"{self.work}/key", "-out", f"{self.work}/cert"], check=True, capture_output=True)
        gate = self.start_gate(EAGER, *files)
        plain = self.enterContext(socket.create_connection(place(gate.redis), PATIENCE_S))
        incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        tls = ssl.create_default_context(cafile=f"{self.work}/cert").wrap_bio(incoming, outgoing, server_hostname="localhost")

        def complete(step):
            while True:
                try:
                    return step()
                except ssl.SSLWantReadError:
                    plain.sendall(outgoing.read())
                    incoming.write(plain.recv(65536))

        complete(tls.do_handshake)
        tls.write(pack("ECHO", "first"))
        tls.write(pack("ECHO", "second"))
        sealed = outgoing.read()
        plain.sendall(sealed[:-10])
        self.assertEqual(complete(tls.read), b"$5\r\nfirst\r\n")
        plain.sendall(sealed[-10:])
        self.assertEqual(complete(tls.read), b"$6\r\nsecond\r\n")

    def test_status_top_and_doctor_name_the_saturated_thread(self):
        self.need_shim()
        self.addCleanup(kvctl, "cluster", "restart", 1)
        with unittest.mock.patch.dict(os.environ, {**THREADS, **busy(0.9)}):
            kvctl("cluster", "restart", 1)
        self.assertEqual(len(io_threads(pid_of("node-1"))), 2)
        gate = self.start_gate({**THREADS, **busy(0.8)})
        until(lambda: f"(redis {gate.redis}): its event loop is saturated" in kvctl("doctor", check=False), pause_s=0.2)
        until(lambda: "node 1: its event loop is saturated" in kvctl("status"), pause_s=0.2)
        tables = json.loads(kvctl("top", "--count=1", "--interval=50ms", "-o", "json"))["tables"]
        row = next(row for row in tables["gateways"] if gate.redis in row["listeners"])
        self.assertEqual((row["saturated"], row["io_percent"]), ("loop", 0))
        self.assertAlmostEqual(row["loop_percent"], 80, delta=5)
        self.assertAlmostEqual(tables["nodes"][0]["loop_percent"], 90, delta=10)
