"""What containers and Kubernetes ask of the programs, on plain processes."""
import base64
import http.client
import json
import os
import pathlib
import re
import shutil
import socket
import ssl
import subprocess
import tempfile
import unittest

import zmq

from rig import PATIENCE_S, Case, Gate, Wire, kvctl, pack, place, program, until

CONTAINERFILE = pathlib.Path(__file__).parents[2] / "cmake/packaging/container/Containerfile"


def refusal(name, *words, **options):
    result = subprocess.run([program(name), *words], capture_output=True, text=True, timeout=PATIENCE_S, **options)
    assert result.returncode != 0 and result.stdout == "", result
    return result.stderr


def free_port():
    with socket.create_server(("", 0)) as server:
        return server.getsockname()[1]


def listens(address):
    with socket.socket() as probe:
        return probe.connect_ex(place(address)) == 0


def request(address, method, path, login=None, **headers):
    connection = http.client.HTTPConnection(*place(address), timeout=PATIENCE_S)
    if login:
        headers["Authorization"] = "Basic " + base64.b64encode(login.encode()).decode()
    connection.request(method, path, headers=headers)
    return connection


def split(identity, directory):
    """Write cert-manager's files, in place and without final line ends. Returns the certificate."""
    blocks = re.findall("-----BEGIN.*?-----END [A-Z ]*-----", pathlib.Path(identity).read_text(), re.S)
    blocks.sort(key=lambda block: "PRIVATE KEY" not in block)
    os.makedirs(directory, exist_ok=True)
    for name, block, mode in zip(("tls.key", "tls.crt", "ca.crt"), blocks, (0o640, 0o644, 0o644)):
        pathlib.Path(directory, name).write_text(block)
        pathlib.Path(directory, name).chmod(mode)
    return blocks[1]


def metric(address, name):
    return request(address, "GET", "/metrics").getresponse().read().decode().split(name + " ")[-1].split()[0]


class Container(Case):
    def setUp(self):
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(tempfile.mkdtemp(dir=self.work))

    def launch(self, name, *words, **environment):
        """Returns the process, and a function that reads its output."""
        log = self.enterContext(tempfile.NamedTemporaryFile())
        process = subprocess.Popen([program(name), *words], stdout=log, stderr=log, env={**os.environ, **environment})
        self.addCleanup(process.wait, PATIENCE_S)
        self.addCleanup(process.terminate)
        return process, pathlib.Path(log.name).read_text

    def await_text(self, process, output, text):
        until(lambda: text in output() or process.poll() is not None)
        self.assertIn(text, output())

    def start_container(self, **environment):
        command = json.loads(CONTAINERFILE.read_text().split("\nCMD ")[1])
        port = free_port()
        words = [re.sub(":(6379|7380)$", ":0", word).replace(":7400", f":{port}") for word in command]
        process, output = self.launch(*words, KV_CLUSTER="", **environment)
        self.await_text(process, output, "\nhttp http://")
        ports = [port, *re.findall(r"^(?:redis|http) .*:(\d+)$", output(), re.M)]
        return process, output, *(f"127.0.0.2:{port}" for port in ports)

    def make_keys(self):
        pathlib.Path("cluster.yaml").write_text(f"cluster: kv\npartitions: 1\nnodes:\n  - id: 1\n    endpoint: tcp://127.0.0.1:{free_port()}\n")
        kvctl("keygen", "--cluster=.")

    def test_the_command_of_the_image_keeps_its_data_and_prints_its_password_once(self):
        process, output, node, redis, _ = self.start_container()
        password, wire = re.search(r"user gate, password (\w{32})\n", output())[1], Wire(redis)
        self.assertRegex(wire("get", "k"), b"^-NOAUTH")
        self.assertEqual([wire("auth", "gate", password), wire("set", "k", "kept")], [b"+OK"] * 2)
        self.assertIn("in use", refusal("kvctl", "cluster", "run", "--dir=kv-cluster", node, redis, redis))
        self.assertIn("did not create", refusal("kvctl", "cluster", "run", node, redis, redis))
        process.terminate()
        self.assertEqual((process.wait(PATIENCE_S), listens(node), listens(redis)), (0, False, False))
        process, output, node, redis, web = self.start_container()
        self.assertNotIn("user gate, password", output())
        self.assertEqual(request(web, "GET", "/v1/keys/k", "gate:" + password, Host="kv.example").getresponse().read(), b"kept")
        self.assertEqual(kvctl("get", "k", "--endpoints", node, "--identity=kv-cluster/keys/user-admin.pem"), "kept")
        kvctl("cluster", "kill", 1, "--dir=kv-cluster")
        self.assertEqual((process.wait(PATIENCE_S), listens(redis)), (1, False))

    def test_the_environment_gives_the_gateway_its_options(self):
        pathlib.Path("secret").write_text("pw")
        process, output, _, redis, _ = self.start_container(KVGATE_OPTIONS="--notify-keyspace-events  Ex\n--paging off\n",
                                                            KV_GATEWAY_PASSWORD_FILE="secret")
        wire = Wire(redis)
        self.assertEqual(wire("auth", "gate", "pw"), b"+OK")
        self.assertEqual(sorted(wire("config", "get", "notify-keyspace-events")[2][1:]), sorted(b"xE"))
        self.assertNotIn("twice", output())

    def test_with_a_refused_option_the_command_does_not_start(self):
        for options, why in (("--tls-cert a --tls-key b", "TLS"), ("--timeout 5s --typo", "--typo"), ("--anonymous gate", "--anonymous"),
                             ("--redis 127.0.0.1:0", "as arguments"), ('--allow-origin "http://a.example"', "quotes")):
            process, output = self.launch("kvctl", "cluster", "run", "--dir=kv-cluster", f"127.0.0.1:{free_port()}", "127.0.0.1:0", "127.0.0.1:0",
                                          KVGATE_OPTIONS=options)
            self.assertIn(process.wait(PATIENCE_S), (1, 2))
            self.assertIn(why, output())
            self.assertNotIn("\nredis ", output())

    def test_with_a_certificate_the_command_serves_only_tls(self):
        subprocess.run("openssl req -x509 -newkey ed25519 -nodes -subj /CN=gate -addext subjectAltName=IP:127.0.0.1 -keyout key -out certificate",
                       shell=True, check=True, stderr=subprocess.DEVNULL)
        process, output = self.launch("kvctl", "cluster", "run", "--dir=kv-cluster", f"127.0.0.1:{free_port()}", "127.0.0.1:0", "127.0.0.1:0",
                                      KVGATE_OPTIONS="--tls-cert certificate --tls-key key")
        self.await_text(process, output, "\nhttp https://")
        context = ssl.create_default_context(cafile="certificate")
        connection = http.client.HTTPSConnection(*place(re.findall("^http (.*)", output(), re.M)[0]), context=context, timeout=PATIENCE_S)
        connection.request("GET", "/v1/keys/k")
        self.assertEqual(connection.getresponse().status, 401)

    def test_a_removed_user_does_not_come_back(self):
        pathlib.Path("secret").write_text("pw")
        process, *_ = self.start_container(KV_GATEWAY_PASSWORD_FILE="secret")
        kvctl("user", "remove", "gate", "--cluster=kv-cluster")
        process.terminate()
        self.assertEqual(process.wait(PATIENCE_S), 0)
        _, output, _, redis, _ = self.start_container(KV_GATEWAY_PASSWORD_FILE="secret")
        self.assertRegex(Wire(redis)("auth", "gate", "pw"), b"^-WRONGPASS")
        self.assertIn("kvctl user add", output())

    def test_a_busy_port_is_not_reported_as_a_refusal_of_the_options(self):
        with socket.create_server(("127.0.0.1", 0)) as busy:
            addresses = (f"127.0.0.1:{port}" for port in (free_port(), busy.getsockname()[1], 0))
            process, output = self.launch("kvctl", "cluster", "run", "--dir=kv-cluster", *addresses, KVGATE_OPTIONS="--timeout 5s")
            self.assertEqual(process.wait(PATIENCE_S), 1)
        self.assertIn("kvgate has exited", output())
        self.assertNotIn("refuses KVGATE_OPTIONS", output())

    def test_the_first_password_comes_from_a_file_and_is_never_printed(self):
        secret, environment = pathlib.Path("secret"), {**os.environ, "KV_GATEWAY_PASSWORD_FILE": "secret"}
        self.assertIn("cannot read", refusal("kvctl", "cluster", "run", "--dir=kv-cluster", env=environment))
        for unusable in (b"", b"\n", "sesame".encode("utf-16"), "sesame".encode("utf-16-le"), b"a\0random\n"):
            secret.write_bytes(unusable)
            self.assertIn("must be a password", refusal("kvctl", "cluster", "run", "--dir=kv-cluster", env=environment))
        for text, warns in (("\ufeffopen sesame\r\n", False), ("open sesame", False), ("other sesame", True)):
            secret.write_bytes(text.encode())
            process, output, _, redis, _ = self.start_container(KV_GATEWAY_PASSWORD_FILE="secret")
            self.assertEqual(Wire(redis)("auth", "gate", "open sesame"), b"+OK")
            self.assertEqual(("sesame" in output(), "is not used" in output()), (False, warns))
            process.terminate()
            self.assertEqual(process.wait(PATIENCE_S), 0)

    def test_the_command_starts_after_a_recursive_chmod_and_an_interrupted_keygen(self):
        os.makedirs("kv-cluster/keys")
        pathlib.Path("kv-cluster/keys/authority.pem.partial").write_text("-----BEGIN")
        for mode in ("g+rwX", "a+rwX", None):
            process, output, *_ = self.start_container()
            self.assertEqual("was open to all users" in output(), mode is None)
            process.terminate()
            self.assertEqual(process.wait(PATIENCE_S), 0)
            subprocess.run(["chmod", "-R", mode or "u+r", "."], check=True)

    def test_only_the_first_start_creates_a_cluster(self):
        process, *_ = self.start_container()
        process.terminate()
        self.assertEqual(process.wait(PATIENCE_S), 0)
        subprocess.run("rm -r kv-cluster/node-1/data", shell=True, check=True)
        self.assertIn("kvd init", refusal("kvctl", "cluster", "run", "--dir=kv-cluster", *(f"127.0.0.1:{free_port()}" for _ in range(3))))
        self.assertFalse(os.path.exists("kv-cluster/node-1/data"))

    def test_a_local_cluster_starts_from_the_same(self):
        self.addCleanup(kvctl, "cluster", "destroy", "--dir=local")
        start = ("cluster", "start", "--dir=local", "--nodes=1", "--secure", "--timeout=60s")
        kvctl(*start)
        kvctl("cluster", "stop", "--dir=local")
        subprocess.run("rm -r local/node-1 local/gate local/keys/* && touch local/keys/authority.pem.partial", shell=True, check=True)
        for words in (start, ("cluster", "restart", 1, "--dir=local", "--timeout=60s"), start):
            kvctl(*words)
            kvctl("cluster", "stop", "--dir=local")
            subprocess.run(["chmod", "-R", "g+rwX", "local"], check=True)

    def test_every_file_that_the_command_names_exists(self):
        for _ in range(2):
            process, output, *_ = self.start_container()
            text = output() + "\n".join(kvctl("cluster", "status", "--dir=kv-cluster", "-o", form, check=False) for form in ("plain", "json"))
            named = re.findall(re.escape(os.getcwd()) + r"[\w/.-]*\w", text)
            self.assertTrue(named)
            self.assertEqual([path for path in named if not os.path.exists(path)], [])
            process.terminate()
            process.wait(PATIENCE_S)
            pathlib.Path("kv-cluster/gate/password").unlink(missing_ok=True)

    @unittest.skipUnless(os.geteuid() == 0, "it runs programs as another user")
    def test_denied_access_names_the_directory_the_user_and_the_remedy(self):
        os.chmod(self.work, 0o755)
        os.chmod(".", 0o755)
        for name in ("kvctl", "kvd", "kvgate"):
            shutil.copy(program(name), self.work)
        for words in ("kvctl cluster run", "kvctl cluster run --dir=.", "kvd --dev --dir=data", "kvctl keygen --cluster-name=kv",
                      "kvctl export all.csv --endpoints=127.0.0.1:1"):
            said = subprocess.run(f"{self.work}/{words}".split(), user=7400, group=7400, env={}, capture_output=True, text=True, timeout=PATIENCE_S).stderr
            self.assertRegex(said, f"{os.getcwd()} belongs to user 0, but this program runs as user 7400.*chown -R 7400:7400")

    def test_the_health_check_passes_only_while_node_and_gateway_serve(self):
        def check():
            command = re.search("^HEALTHCHECK .* CMD (.*)", CONTAINERFILE.read_text(), re.M)[1].replace("kvctl ready", "kvctl ready --timeout=3s")
            return subprocess.run(command, shell=True, env={"PATH": os.path.dirname(program("kvctl"))}, capture_output=True).returncode

        os.mkdir("kv-cluster")
        self.assertEqual(check(), 1)
        self.start_container()
        for part in ("gate", 1):
            until(lambda: check() == 0)
            kvctl("cluster", "pause", part, "--dir=kv-cluster")
            until(lambda: check() == 1)
            kvctl("cluster", "resume", part, "--dir=kv-cluster")

    def test_make_image_takes_the_first_builder_that_works(self):
        def builder():
            done = subprocess.run([shutil.which("make"), "-n", "-C", CONTAINERFILE.parents[3], "image", "MAKE=true"],
                                  env={"PATH": os.getcwd()}, capture_output=True, text=True)
            return done.stdout + done.stderr

        for name in ("timeout", "true"):
            os.symlink(shutil.which(name), name)
        os.symlink(shutil.which("false"), "docker")
        self.assertIn("start Docker's engine", builder())
        os.symlink(shutil.which("true"), "buildah")
        self.assertIn("buildah build", builder())
        os.replace("buildah", "docker")
        self.assertIn(" docker build", builder())

    def test_plaintext_requires_a_login_even_on_loopback_of_a_cluster_without_tls(self):
        gate = self.another_gate("--plaintext", listeners=("redis", "http"))
        self.assertRegex(Wire(gate.redis)("get", "k"), b"^-NOAUTH")
        self.assertEqual(request(gate.http, "GET", "/v1/keys/k").getresponse().status, 401)
        for other in ("--anonymous=admin", "--zeromq=127.0.0.1:0", "--tls-cert=a --tls-key=b"):
            self.assertIn("omit", refusal("kvgate", "--plaintext", "--redis=127.0.0.1:0", *other.split()))

    def test_a_secret_has_every_identity_but_not_the_key_of_the_ca(self):
        def secret(*words):
            made = json.loads(kvctl("keygen", "--cluster-name=kv", "-o", "secret", *words))
            self.assertEqual((made["kind"], made["metadata"]), ("Secret", {"name": "kv-keys"}))
            return made["data"]

        first = secret("--nodes=4")
        self.assertEqual(sorted(first), [f"node-{node}.pem" for node in (1, 2, 3, 4)] + ["user-admin.pem", "user-gateway.pem"])
        for name, text in first.items():
            self.assertEqual(base64.b64decode(text), pathlib.Path("keys", name).read_bytes())
        self.assertEqual(secret(), first)
        self.assertEqual([name for name, text in secret("node", 2).items() if text != first[name]], ["node-2.pem"])
        for words, why in (("keygen --cluster-name=other", "belongs to"), ("keygen --cluster-name=K_v", "lowercase"), ("get k", "only for")):
            self.assertIn(why, refusal("kvctl", *words.split(), "-osecret"))

    def test_nodes_and_clients_read_and_reload_an_identity_directory(self):
        self.make_keys()
        split("keys/node-1.pem", "node")
        split("keys/user-admin.pem", "admin")
        self.await_text(*self.launch("kvd", "--config=cluster.yaml", "--node=1", "--dir=data", "--identity=node", KVD_NEW_CLUSTER="1"), "serves at")
        admin = ("--cluster=.", "--identity=admin")
        kvctl("put", "k", 1, "--timeout=60s", *admin)
        gate = self.another_gate(*admin, listeners=("http",))
        before = metric(gate.http, '{certificate="identity"}')
        for kind, name, directory in (("node", 1, "node"), ("user", "admin", "admin")):
            split(kvctl("keygen", kind, name, "--days=9", "--cluster=."), directory)
        until(lambda: metric(gate.http, '{certificate="identity"}') != before)
        until(lambda: re.search("node 1.*expires", kvctl("status", *admin, check=False)))
        os.chmod("admin/ca.crt", 0o666)
        self.assertIn("other users can change", refusal("kvctl", "get", "k", *admin))
        os.remove("admin/ca.crt")
        self.assertIn("lacks ca.crt", refusal("kvctl", "get", "k", *admin))
        os.chmod("admin/tls.key", 0o644)
        self.assertIn("defaultMode: 0440", refusal("kvctl", "get", "k", *admin))
        self.assertIn("defaultMode: 0440", refusal("kvgate", "--tls-cert=admin/tls.crt", "--tls-key=admin/tls.key"))

    def test_both_listeners_take_a_renewed_certificate_but_not_half_of_one(self):
        def shown():
            return {ssl.get_server_certificate(place(address)).strip() for address in addresses}

        self.make_keys()
        old, new = split("keys/node-1.pem", "old"), split("keys/user-admin.pem", "new")
        process, output = self.launch("kvgate", "--tls-cert=old/tls.crt", "--tls-key=old/tls.key", "--redis=127.0.0.1:0", "--http=127.0.0.1:0")
        self.await_text(process, output, "https://")
        addresses = re.findall(r"127.0.0.1:\d+", output())
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, ssl.TLSVersion.TLSv1_2
        earlier = context.wrap_socket(socket.create_connection(place(addresses[0]), PATIENCE_S))
        os.replace("new/tls.crt", "old/tls.crt")
        self.await_text(process, output, "keeping the old")
        self.assertEqual(shown(), {old})
        os.replace("new/tls.key", "old/tls.key")
        self.await_text(process, output, "reloaded")
        self.assertEqual(shown(), {new})
        earlier.sendall(pack("ping"))
        self.assertEqual(earlier.recv(100), b"+PONG\r\n")
        process.terminate()
        self.assertEqual(process.wait(PATIENCE_S), 0)

    def test_a_stopping_gateway_answers_commands_in_flight_and_ends_endless_ones(self):
        gate = Gate("--timeout=60s")
        self.addCleanup(gate.process.kill)
        writer, blocked, subscriber = (Wire(gate.redis) for _ in range(3))
        subscriber("subscribe", "news")
        watch = request(gate.http, "GET", "/v1/watch?prefix=none").getresponse()
        blocked.send(pack("blpop", "empty", 0))
        until(lambda: b"blocked_clients:1" in writer("info", "clients"))
        kvctl("cluster", "pause", 1)
        self.addCleanup(kvctl, "cluster", "resume", 1)
        # On each listener, an earlier answer shows that the write has arrived.
        writer.send(pack("ping") + pack("set", "held", 1))
        self.assertEqual(writer.read(), b"+PONG")
        web = Wire(gate.http)
        web.send(b"PUT /v1/keys/held HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n")
        self.assertEqual([web.read(), web.read()], [b"HTTP/1.1 100 Continue", b""])
        web.send(b"2")
        dealer = self.enterContext(zmq.Context.instance().socket(zmq.DEALER))
        dealer.rcvtimeo, dealer.linger = PATIENCE_S * 1000, 0
        dealer.connect(gate.zeromq)
        dealer.send_json({"op": "put", "key": "held", "value": "3"})
        dealer.send_json({"op": "unknown"})
        self.assertIn("error", dealer.recv_json())
        gate.process.terminate()
        until(lambda: not listens(gate.redis) and not listens(gate.http))
        self.assertRaises(http.client.IncompleteRead, watch.read)
        kvctl("cluster", "resume", 1)
        self.assertEqual([blocked.file.read(), subscriber.file.read()], [b"", b""])
        self.assertEqual(writer.file.read(), b"+OK\r\n")
        self.assertRegex(web.read(), b"^HTTP/1.1 20")
        self.assertNotIn("error", dealer.recv_json())
        self.assertEqual(gate.process.wait(PATIENCE_S), 0)

    def test_a_long_endpoint_is_called_too_long_wherever_it_is_given(self):
        long = "a" * 117 + ":7400"
        pathlib.Path("cluster.yaml").write_text(f"partitions: 1\nnodes:\n  - id: 1\n    endpoint: tcp://{long}\n")
        for words in ("kvd --config=cluster.yaml --node=1 --dir=data", f"kvctl get k --endpoints={long}", f"kvctl node add {long}",
                      f"kvd --dev --listen={long}"):
            self.assertIn("too long", refusal(*words.split()))

    def test_a_memory_limit_lowers_only_the_default_write_buffer(self):
        os.mkdir("memory")
        for limit, options, buffer in ((512, (), 128), (512, ("--write-buffer-mib=300",), 300), (8192, (), 512)):
            for name in ("memory.max", "memory/memory.limit_in_bytes"):
                pathlib.Path(name).write_text(f"{limit << 20}\n")
            node, text = f"127.0.0.1:{free_port()}", f"memory limit {limit} MiB, write buffer {buffer} MiB"
            process, output = self.launch("kvd", "--dev", "--segment-mib=1", "--listen", node, *options, KV_CGROUP_ROOT=".")
            self.await_text(process, output, "serves at")
            self.assertIn(text, output())
            until(lambda: text in kvctl("doctor", "--endpoints", node, check=False))
