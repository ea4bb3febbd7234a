"""The manual's HAProxy configuration keeps one gateway active, and fails over to the other."""
import os
import re
import signal
import socket
import subprocess
import textwrap

import redis

from rig import Case, Gate, client, place, until

MANUAL = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../docs/operations/proxies.md")


class Balancer(Case):
    listeners = ("redis", "http")

    def setUp(self):
        self.certificate, key = self.work + "/gate.pem", self.work + "/gate.key"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "90", "-subj", "/CN=localhost", "-addext",
                        "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", self.certificate], check=True, stderr=subprocess.DEVNULL)
        self.gates = [Gate("--tls-cert", self.certificate, "--tls-key", key, listeners=self.listeners) for _ in range(2)]
        for gate in self.gates:
            self.addCleanup(gate.process.kill)
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.address = "127.0.0.1:%d" % listener.getsockname()[1]
        with open(MANUAL) as file:
            config = textwrap.dedent(re.search(r"^    listen jobs\n(    .*\n)+", file.read(), re.M)[0])
        config = config.replace("bind :6379", f"bind fd@{listener.fileno()}").replace("/etc/haproxy/gate-ca.pem", self.certificate)
        for host, gate in zip(("db1", "db2"), self.gates):
            config = config.replace(f"{host}:6379 port 7380", f"{gate.redis} port {place(gate.http)[1]}")
        with open(self.work + "/haproxy.cfg", "w") as file:
            file.write(config)
        balancer = subprocess.Popen(["/usr/sbin/haproxy", "-db", "-f", file.name], pass_fds=[listener.fileno()])
        self.addCleanup(balancer.kill)

    def connect(self):
        return client(self.address, ssl=True, ssl_ca_certs=self.certificate)

    def active(self):
        """The gateway that a new connection reaches."""
        try:
            pid = self.connect().info("server")["process_id"]
        except redis.ConnectionError:
            return None
        return next(gate for gate in self.gates if gate.process.pid == pid)

    def block(self):
        waiter = self.connect().connection_pool.get_connection("blpop")
        waiter.send_command("blpop", "empty", 0)
        until(lambda: self.connect().info("clients")["blocked_clients"] == 1)
        return waiter

    def test_clients_move_together_when_a_gateway_hangs_returns_and_dies(self):
        first, second = self.gates
        self.assertEqual({self.active() for _ in range(10)}, {first})
        for job, (fault, then) in enumerate([(signal.SIGSTOP, second), (signal.SIGCONT, first), (signal.SIGKILL, second)]):
            self.connect().rpush("jobs", job)
            waiter = self.block()
            first.process.send_signal(fault)
            self.assertRaises(redis.ConnectionError, waiter.read_response)
            until(lambda: self.active() is then)
            self.assertEqual({self.active() for _ in range(10)}, {then})
            until(lambda: self.connect().info("clients")["blocked_clients"] == 0)
        self.assertEqual(self.connect().lrange("jobs", 0, -1), [b"0", b"1", b"2"])

    def test_client_list_covers_one_gateway(self):
        direct = [client(gate.redis, ssl=True, ssl_ca_certs=self.certificate, client_name=name) for gate, name in zip(self.gates, "ab")]
        self.assertTrue(all(each.ping() for each in direct))
        self.assertEqual({row["name"] for row in self.connect().client_list()} - {""}, {"a"})
