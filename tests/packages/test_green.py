"""A call that waits for a gateway lets the other green threads run."""
import os
import pathlib
import signal
import subprocess
import sys

from rig import PATIENCE_S, Case

# Only the second greenlet resumes the gateway. The small buffer makes the put wait on any machine.
PROGRAM = """
import gevent.monkey
gevent.monkey.patch_all()
import gc, os, signal, socket, ssl, sys, kvclient
client, gateway = kvclient.Client(sys.argv[1]), int(sys.argv[2])
client.put("key", "small")
for each in gc.get_objects():
    if isinstance(each, ssl.SSLSocket):
        each.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
os.kill(gateway, signal.SIGSTOP)
gevent.spawn_later(0.5, os.kill, gateway, signal.SIGCONT)
client.put("key", bytes(1000000))
print(len(client.get("key").value))
"""


class Green(Case):
    listeners = ("http",)

    def test_a_large_put_to_a_paused_tls_gateway_stops_no_other_greenlet(self) -> None:
        certificate, key = self.work + "/gate.pem", self.work + "/gate.key"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=gate", "-addext", "subjectAltName=IP:127.0.0.1",
                        "-days", "90", "-keyout", key, "-out", certificate], check=True, capture_output=True)
        gate = self.another_gate("--timeout=30s", "--tls-cert", certificate, "--tls-key", key, listeners=self.listeners)
        self.addCleanup(gate.process.send_signal, signal.SIGCONT)
        size = subprocess.check_output([sys.executable, "-Bc", PROGRAM, gate.http, str(gate.process.pid)], timeout=PATIENCE_S,
                                       cwd=pathlib.Path(__file__).parents[2] / "client/python", env={**os.environ, "SSL_CERT_FILE": certificate})
        self.assertEqual(int(size), 1000000)
