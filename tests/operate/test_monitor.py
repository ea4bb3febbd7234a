"""Metrics, health and logs of a node; top, slow, trace and doctor."""
import json
import os
import resource
import shlex
import shutil
import socket
import struct
import time
from pathlib import Path

from rig import PATIENCE_S, Case, ask, fetch, fetch_json, kill, kvctl, metrics, monitors, restart, run, until

PHASES = ("ordering", "sync", "waiting", "execution", "queue")


class Monitor(Case):
    def test_metrics_count_each_command_and_its_phases_add_up(self):
        url, = self.start(1)
        self.assertIn(url, kvctl("cluster", "status").stdout)
        kvctl("pipe", input="".join(f'{{"op":"put","key":"k{i}","value":"v"}}\n' for i in range(50)))
        until(lambda: sum(metrics(url).get(f'kv_group_keys{{group="{group}"}}') for group in (1, 2)) == 50)
        run("promtool", "check", "metrics", input=fetch(url + "/metrics")[1])
        found = metrics(url)
        self.assertEqual(found['kv_command_duration_seconds_count{command="put"}'], 50)
        self.assertAlmostEqual(found['kv_command_duration_seconds_sum{command="put"}'],
                               sum(found[f'kv_command_phase_seconds_sum{{command="put",phase="{phase}"}}'] for phase in PHASES))
        self.assertEqual(fetch(url + "/metrics", data=b"")[0], 405)
        self.assertEqual(fetch(url + "/nothing")[0], 404)
        self.assertEqual(fetch(url + "/status.json", headers={"Host": "example.org"})[0], 403)

        # Scrapers that never end their question, or never read, hold up neither commands nor a stop.
        for i in range(20):
            stuck = self.enterContext(socket.create_connection(("127.0.0.1", int(url.rsplit(":", 1)[1]))))
            stuck.sendall(b"GET /metrics HTTP/1.1\r\n" + b"\r\n" * (i % 2))
        kvctl("put", "k", "v")
        kvctl("cluster", "stop")
        self.assertIn("kvd: stopped", self.log(1))

    def test_a_node_that_hangs_in_a_sync_says_so(self):
        self.start(1)
        restart(1, KV_FAILPOINTS="wal.before_sync=delay:60000@100+")
        url, = monitors()
        until(lambda: fetch(url + "/readyz")[0] == 200)
        self.spawn("kvbench", "run", "-w", "put", "-n", 10, "--clients", 1, "--seconds", PATIENCE_S)
        until(lambda: "not responding" in fetch(url + "/readyz")[1] and metrics(url)["kv_ready"] == 0)

    def test_the_slow_log_tells_a_slow_disk_from_a_lock(self):
        self.start(1)
        restart(1, "--slow-ms 30", KV_FAILPOINTS="wal.before_sync=delay:30@1+")
        kvctl("put", "--encoding", "escape", "\\x1b[31m\\xff" + "k" * 400, "v")
        put, = [row for row in ask("slow") if row["command"] == "put"]
        self.assertGreaterEqual(put["sync_ms"], 30)
        self.assertRegex(put["key"], r"^\\x1b\[31m\\xffk+\.\.\.$")
        token = self.lock("held")
        kvctl("put", "held", 1, "--token", token)  # behind it the partition has the lock, too
        writer = self.spawn("kvctl", "pipe", "--timeout", "60s")

        def waiting():
            return sum(group["waiting"] for group in ask("top", "--interval", "1ms")["tables"]["groups"][1:])

        until(lambda: waiting() == 0)
        print('{"op":"incr","key":"held"}', file=writer.stdin, flush=True)
        until(lambda: waiting() > 0)
        kvctl("unlock", token)  # takes a sync at least
        writer.communicate()
        incr, = [row for row in ask("slow") if row["command"] == "incr"]
        self.assertGreaterEqual(incr["waiting_ms"], 30)
        self.assertRegex(self.log(1), "slow command group=.* sync_ms=")
        self.assertNotIn("kkkk", self.log(1))
        self.assertEqual(list(put)[-5:], ["execution_ms", "key", "queue_ms", "queue_reason", "procedure"])

        def waits_for_the_window():
            """These writes are several windows, each of which takes a slow sync."""
            lines = (json.dumps({"op": "mput", "pairs": {f"{i}.{k}": "v" for k in range(200)}}) for i in range(100))
            self.spawn("kvctl", "pipe", "--timeout", "60s").communicate("\n".join(lines))
            return any(row["queue_reason"] == "window" and row["queue_ms"] >= 30 for row in ask("slow"))

        until(waits_for_the_window)

    def test_logs_are_records_and_their_level_changes_while_it_runs(self):
        self.start(1)
        for name, parse in (("json", json.loads), ("logfmt", lambda line: dict(pair.split("=", 1) for pair in shlex.split(line)))):
            kill(1)
            before = len(self.log(1))

            def records():
                return [parse(line) for line in self.log(1)[before:].split("\n")[:-1]]

            restart(1, f"--log-format {name} --log-mib-max 4096")
            kvctl("put", "k", "v")
            self.assertIn(("info", "1"), {(record["level"], str(record.get("group"))) for record in records()})
            self.assertNotIn("debug", {record["level"] for record in records()})
            self.assertEqual(ask("log", "debug", "--slow", "7s"), [{"node": 1, "level": "debug", "slow_ms": 7000}])
            until(lambda: kvctl("incr", "n") and kvctl("checkpoint") and "debug" in {record["level"] for record in records()})
        kvctl("log", "loud", code=2)
        kvctl("log", "info", 9, code=2)

    def test_a_trace_has_all_groups_of_its_command_and_no_other_command(self):
        urls = self.start(3, "--partitions", 3)
        kvctl("create", "a", 1, "--on", 1)
        kvctl("create", "b", 1, "--on", 2)
        self.spawn("sh", "-c", "while kvctl get a --timeout 10s >/dev/null; do :; done")
        way = ask("trace", "txn", "-", input="incr a 1\nincr b 1\n")
        self.assertEqual({row["command"] for row in way}, {"txn"})
        self.assertEqual(kvctl("get", "b").stdout, "2\n")
        for group in (1, 2):
            self.assertGreaterEqual(len({row["node"] for row in way if (row["group"], row["event"]) == (group, "logged")}), 2)
        self.assertLessEqual({"received", "delivered", "vote sent", "vote heard", "answered"}, {row["event"] for row in way})
        self.assertIn(("get", "answered"), {(row["command"], row["event"]) for row in ask("trace", "a")})
        until(lambda: any(row["command"] == "get" for row in ask("top", "--interval", "200ms")["tables"]["commands"]))
        for _ in range(5):  # more than a node has places for
            kvctl("trace", "get", "absent", code=3)
        kvctl("trace", "cluster", "stop", code=2)

        until(lambda: fetch(urls[0] + "/readyz")[0] == 200)
        kill(2, 3)
        until(lambda: fetch(urls[0] + "/readyz") == (503, "a group has no leader\n"))
        self.assertEqual(fetch(urls[0] + "/livez")[0], 200)
        until(lambda: "node 3 does not answer: start its kvd" in str(fetch_json(urls[0] + "/status.json").get("problems")))

    def test_the_share_of_the_oracle_counts_only_commands_that_it_runs_for_clients(self):
        def shares_during(*commands, **options):
            top = self.spawn("kvctl", "top", "-o", "json", "--interval", "100ms", "--count", 9999, "--timeout", "60s")
            top.stdout.readline()
            for command in commands:
                kvctl(*command.split(), **options)
            ended_ms, shares = time.time() * 1000, []
            for view in map(json.loads, top.stdout):
                shares.append(view["oracle_share"])
                if view["time_ms"] > ended_ms:
                    top.kill()
                    return set(shares) - {None}

        self.start(1, "--partitions", 2)
        self.assertEqual(shares_during("create a 0 --on 1", "create b 0 --on 2", "mput a 1 b 1", "where a"), {0})
        token = self.lock("c")
        kvctl("unlock", token)
        # A client asks the oracle before it believes that a token has ended.
        self.assertGreater(max(shares_during(f"put c 1 --token {token}", code=4)), 0)

    def test_a_closed_cluster_shows_keys_to_admins_only(self):
        url, = self.start(1)
        self.lock("secret")
        until(lambda: "secret" in fetch(url + "/status.json")[1])
        kvctl("cluster", "secure")
        kvctl("user", "add", "ann", "--role", "writer")
        key = kvctl("keygen", "user", "ann", timeout=None).stdout.strip()
        restart(1, "--slow-ms 1", KV_FAILPOINTS="wal.before_sync=delay:1@1+")
        kvctl("put", "secret too", "v")
        url, = monitors()
        text = until(lambda: "held" in (text := fetch(url + "/status.json")[1]) and text)
        self.assertNotRegex(text + fetch(url + "/metrics")[1], r'secret|\bann\b|"keys"|kv_group_keys')
        self.assertIn("secret too", kvctl("top", "--interval", "1ms").stdout + kvctl("slow").stdout)
        for command in ("top", "slow", "log debug", "doctor", "upgrade", "trace secret", "trace put k v"):
            self.assertEqual(kvctl(*command.split(), "--identity", key, code=7).stdout, "")
        self.assertIsNotNone(ask("rebalance", "status", "--identity", key)["rate"], "it names no key, so any user gets it")
        kvctl("log", "warn")
        self.assertRegex(kvctl("audit").stdout, r"admin\s+log")

    def test_the_doctor_finds_what_was_done_to_a_node(self):
        self.start(3)

        def findings(**options):
            return "\n".join(f"{row['check']}: {row['finding']}" for row in ask("doctor", **options) if row.get("advice"))

        self.assertNotRegex(findings(code=None), "clock|configuration|not sync")
        shim = Path(os.environ["KV_BIN"], "libclock_shim.so")  # there is none under sanitizers
        (self.work / "clock").write_bytes(struct.pack("q", -600))
        restart(2, "--unsafe-no-sync --reserve-mib 1048576", LD_PRELOAD=str(shim) * shim.exists(), CLOCK_SHIM=str(self.work / "clock"))
        restart(3, KV_FAILPOINTS="wal.before_sync=delay:30@1+")
        resource.prlimit(int((self.cluster / "node-3/pid").read_text()), resource.RLIMIT_NOFILE, (500, 500))
        until(lambda: kvctl("leader", "transfer", 1, code=None, timeout="5s") and "sync: node 3: syncs" in findings(code=9))
        is_low = shutil.disk_usage(self.work).free < 4 << 40  # four times the largest reserve
        for finding in ("sync: node 2 does not sync", "space: node 2" if is_low else ".", "--reserve-mib is 1048576 at node 2",
                        "limits: node 3 can open only 500",
                        "clock: node 2: .* behind" if shim.exists() else "."):
            self.assertRegex(findings(code=9), finding)
        self.assertIn("sync: node 3: syncs of the last seconds", findings(code=9))
        kill(1)
        until(lambda: "ports: node 1 does not answer" in findings(code=None, timeout="1s"))

    def test_the_service_manager_hears_of_a_node_that_listens_and_of_no_other(self):
        manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        manager.bind(str(self.work / "notify"))
        taken = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        dev = ("env", f"NOTIFY_SOCKET={self.work}/notify", "kvd", "--dev", "--dir", self.work / "data", "--listen", "127.0.0.1:*", "--monitor")
        self.assertIn("in use", run(*dev, f"127.0.0.1:{taken.getsockname()[1]}", code=69).stderr)
        run(*dev, "7480", code=2)
        self.assertRaises(BlockingIOError, manager.recv, 100, socket.MSG_DONTWAIT)
        self.spawn(*dev, "off")
        manager.settimeout(PATIENCE_S)
        self.assertEqual(manager.recv(100), b"READY=1")
