"""Leaked Redis connections can be ended, and a client without TLS at a TLS port is named in the log."""
import contextlib
import os
import socket
import ssl
import subprocess
import time
from unittest import mock

from rig import PATIENCE_S, Case, Wire, kvctl, pack, place, program, until


def is_closed(wire):
    try:
        return wire.read() == b""
    except ConnectionResetError:
        return True


class Closing(Case):
    has_passwords = True
    cluster = ("--nodes", 1, "--partitions", 1)
    listeners = ("redis",)

    def own_gate(self, *options):
        return self.another_gate("--timeout=30s", *options, listeners=self.listeners).redis

    def test_client_kill_answers_as_redis_does(self):
        def answers(address):
            admin, by_id, subscriber, blocked, kept = (Wire(address) for _ in range(5))
            subscriber("subscribe", "news")
            blocked.send(pack("blpop", "nothing", 0))
            until(lambda: b"flags=b" in admin("client", "list"))
            for words in ("nowhere:1", "id 0", "id x", "id 99999", "type odd", "type master", "skipme maybe", "id 1 addr", "colour red",
                          "user nobody", "user DEFAULT", "type normal user nobody", "user default id 99999",
                          "addr nowhere:1", "type pubsub", f"id {int(by_id('client', 'id')[1:])} type pubsub", f"id {int(by_id('client', 'id')[1:])}"):
                yield admin("client", "kill", *words.split())
            yield is_closed(subscriber), is_closed(by_id), kept("ping")
            yield admin("client", "kill", "user", "default"), is_closed(blocked), is_closed(kept)
            yield admin("rpush", "nothing", "stays"), admin("lpop", "nothing")
            yield admin("client", "kill", "type", "normal", "skipme", "no"), is_closed(admin)

        with mock.patch.dict(os.environ, KVGATE_OPTIONS=""):  # Then its clients are the user "default".
            self.assertEqual(list(answers(self.own_gate())), list(answers(self.original_redis())))

    def test_only_an_admin_sees_and_kills_the_connections_of_others(self):
        kvctl("user", "add", "ann", "--role=writer", "--password", "--yes", input="a long secret\n")
        self.addCleanup(kvctl, "user", "remove", "ann")
        address = self.own_gate()
        admin, first, second = (Wire(address) for _ in range(3))
        for wire in (first, second):
            wire("auth", "ann", "a long secret")
        self.assertRegex(first("client", "kill", "user", "ann"), b"^-NOPERM CLIENT KILL")
        self.assertEqual([wire("client", "list").count(b"\n") for wire in (admin, first)], [3, 2])
        self.assertEqual(admin("client", "kill", "maxage", 3600), b":0")
        self.assertEqual(admin("client", "kill", "%s:%d" % first.socket.getsockname()), b"+OK")
        self.assertEqual((is_closed(first), second("ping")), (True, b"+PONG"))
        until(lambda: admin("client", "kill", "laddr", address, "user", "ann", "maxage", 1) == b":1", pause_s=0.1)
        self.assertTrue(is_closed(second))

    def test_a_pipelined_kill_finds_the_connections_of_its_own_turn(self):
        kvctl("user", "add", "late", "--role=writer", "--password", "--yes", input="a long secret\n")
        self.addCleanup(kvctl, "user", "remove", "late")
        address = self.own_gate()
        admin, late = Wire(address), Wire(address)
        token = kvctl("lock", "turn", "--ttl=1h", "-q")
        admin.send(pack("ping") + pack("set", "turn", "1") + pack("client", "kill", "user", "late"))
        self.assertEqual(admin.read(), b"+PONG")
        late("auth", "late", "a long secret")
        kvctl("unlock", token)
        self.assertEqual((admin.read(), admin.read()), (b"+OK", b":1"))
        self.assertTrue(is_closed(late))

    def test_only_a_name_that_no_user_ever_had_is_an_error(self):
        kvctl("user", "add", "bob", "--role=writer", "--password", "--yes", input="a long secret\n")
        address = self.own_gate()
        admin, bob = Wire(address), Wire(address)
        self.assertEqual(admin("client", "kill", "user", "bob"), b":0")
        self.assertEqual(admin("client", "kill", "user", "bbo"), b"-ERR No such user 'bbo'")
        bob("auth", "bob", "a long secret")
        self.assertRegex(bob("client", "kill", "user", "bbo"), b"^-NOPERM CLIENT KILL")
        kvctl("user", "remove", "bob")
        self.assertIn(admin("client", "kill", "user", "bob"), (b":0", b":1"))  # The gateway closes it by itself too.
        self.assertTrue(is_closed(bob))
        self.assertEqual(admin("client", "kill", "user", "bob"), b":0")

    def test_the_idle_timeout_spares_blocked_clients_and_subscribers(self):
        address = self.own_gate("--idle-timeout=1s")
        blocked, subscriber, untimed = Wire(address), Wire(address), Wire(self.gate.redis)
        blocked.send(pack("blpop", "jobs", 0))
        subscriber("subscribe", "news")
        for _ in range(2):
            began, idle = time.monotonic(), Wire(address)
            self.assertTrue(is_closed(idle))
            self.assertGreater(time.monotonic() - began, 0.9)
        self.assertEqual((untimed("rpush", "jobs", "job"), untimed("config", "get", "timeout")[2]), (b":1", b"$0"))
        self.assertEqual((blocked.read()[2], subscriber("ping")[1]), (b"$job", b"$pong"))

    def test_config_set_changes_the_idle_timeout(self):
        wire = Wire(self.own_gate("--idle-timeout=5m"))
        self.assertEqual(wire("config", "get", "timeout")[2], b"$300")
        for value in (-1, "soon", 2**62):
            self.assertRegex(wire("config", "set", "timeout", value), b"^-ERR")
        self.assertEqual(wire("config", "set", "timeout", 1), b"+OK")
        self.assertTrue(is_closed(wire))
        for given, code in (("0", 0), ("0s", 0), ("0x", 2), ("30", 2), ("", 2), ("-1s", 2)):
            self.assertEqual(subprocess.run([program("kvgate"), "--check-options", "--idle-timeout=" + given], capture_output=True).returncode, code)

    def test_a_plain_client_at_a_tls_port_is_logged_once(self):
        certificate, key = self.work + "/gate.pem", self.work + "/gate.key"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=gate", "-days", "90", "-keyout", key,
                        "-out", certificate], check=True, capture_output=True)
        for listener, request in (("redis", pack("ping")), ("redis", b"PING\r\n"), ("http", b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")):
            gate, log = self.logging_gate("--tls-cert", certificate, "--tls-key", key, listeners=(listener,))
            address = getattr(gate, listener)
            socket.create_connection(place(address)).close()
            with self.assertRaises(ssl.SSLCertVerificationError):
                ssl.create_default_context().wrap_socket(socket.create_connection(place(address)), server_hostname="gate")
            trusting = ssl.create_default_context(cafile=certificate)
            with trusting.wrap_socket(socket.create_connection(place(address), PATIENCE_S), server_hostname="gate") as check:
                # As after a health check of HAProxy, the gateway closes with a record still unread.
                check.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
                check.sendall(b"GET /livez HTTP/1.0\r\n\r\n" if listener == "http" else pack("quit"))
                with contextlib.suppress(OSError):
                    check.unwrap()
            plain = [Wire(address) for _ in range(5)]
            for wire in plain:
                wire.send(request)
                self.assertTrue(is_closed(wire))
            until(lambda: "TLS" in log())
            gate.close()
            self.assertEqual(log().count("does not use TLS, which %s:%d requires" % place(address)), 1)
            self.assertTrue(any("address: %s:%d)" % wire.socket.getsockname() in log() for wire in plain), log())
