"""A real Prometheus scrapes a real cluster with the rules of docs/examples; each alert is caused. Only their waiting times are cut."""
import inspect
import json
import os
import re
import shutil
import time
import unittest
import urllib.parse

from rig import SMALL_LOG, SOURCE, Case, fetch_json, kill, kvctl, monitors, restart, run, until

EXAMPLES = SOURCE / "docs/examples"


class Table(unittest.TestCase):
    def test_every_alert_has_a_case(self):
        names = re.findall(r"alert: (\w+)", (EXAMPLES / "alerts.yml").read_text())
        self.assertEqual(set(names), set(re.findall(r'[( ]"(Kv\w+)"', inspect.getsource(Alerts))))


class Alerts(Case):
    def setUp(self):
        super().setUp()
        self.faults = self.work / "faults"
        self.faults.touch()
        # No outgoing connection takes a port of this address while its node restarts.
        kvctl("cluster", "start", "--secure", "--partitions", 1,
              env={**os.environ, "KVD_OPTIONS": SMALL_LOG + "--monitor 127.0.0.2:0", "KV_LINK_FAULTS": str(self.faults)})
        self.targets = [url.removeprefix("http://") for url in monitors()]
        rules = (EXAMPLES / "alerts.yml").read_text()
        self.untried = set(re.findall(r"alert: (\w+)", rules))
        rules = rules.replace(">= 0.9 *", ">= 0.00001 *")  # 11 kB of the lowest limit, 2.7 MB of the default
        (self.work / "alerts.yml").write_text(re.sub(r"for: \w+", "for: 0s", rules).replace("offset 1m", "offset 1s").replace("> 2 * 86400", "> 1"))
        config = (EXAMPLES / "prometheus.yml").read_text().replace("15s", "300ms")
        (self.work / "prometheus.yml").write_text(re.sub(r"targets: .*", "targets: " + json.dumps(self.targets), config))
        log = self.work / "prometheus.log"
        self.spawn("prometheus", f"--config.file={self.work}/prometheus.yml", f"--storage.tsdb.path={self.work}/tsdb",
                   "--web.listen-address=127.0.0.1:0", stderr=self.enterContext(log.open("w")))
        self.prometheus = until(lambda: re.search(r'"Listening on" address=(\S+)\n', log.read_text()))[1]

    def query(self, text):
        return fetch_json(f"http://{self.prometheus}/api/v1/query?query={urllib.parse.quote(text)}").get("data", {}).get("result")

    def fires(self, *names, by=lambda: None):
        for name in names:
            until(lambda: (by(), self.query(f'ALERTS{{alertname="{name}",alertstate="firing"}}'))[1], name)
            self.untried.remove(name)

    def restart(self, node, options="", **environment):
        restart(node, f"--monitor {self.targets[node - 1]} {options}", **environment)

    def test_each_alert_fires_for_its_cause(self):
        def write(size=1):
            return kvctl("put", "k", "-", "--read-files", input="v" * size, code=None, timeout="2s")

        def lead():
            return kvctl("leader", "transfer", 1, code=None, timeout="5s")

        run("promtool", "check", "config", EXAMPLES / "prometheus.yml")
        kvctl("put", "k", "v")
        # The others may be right about the machine of the test.
        until(lambda: self.query("sum(kv_ready) == 3") and self.query('ALERTS{alertname!~"KvSlow.*|KvDiskLow|KvFrequent.*|KvRequests.*|KvAccess.*"}') == [])
        for panel in json.loads((EXAMPLES / "dashboard.json").read_text())["panels"]:
            for target in panel["targets"]:
                until(lambda: self.query(target["expr"].replace("$job", "kv").replace("$__rate_interval", "1m")), panel["title"])

        kvctl("backup", self.work / "backup.kvb")
        self.fires("KvBackupOld")
        kvctl("backup", "--keep", 1, self.work / "series", "--upload", "false", code=1)
        self.fires("KvUploadFails")
        kvctl("node", "even", "--replicas", 2)
        self.fires("KvFewReplicas")
        kvctl("node", "even", "--replicas", 3)
        self.fires("KvFrequentElections", by=lead)
        stranger = kvctl("keygen", "user", "stranger", timeout=None).stdout.strip()
        self.fires("KvAccessRefused", by=lambda: kvctl("get", "k", "--identity", stranger, code=None, timeout="2s"))
        kvctl("keygen", "node", 1, "--days", 1, timeout=None)
        self.fires("KvCertificateExpires")
        self.faults.write_text("3 cut_in cut_out\n")
        self.fires("KvReplicaLagging", by=write)
        self.faults.write_text("\n")

        shim, clock = os.environ["KV_BIN"] + "/libclock_shim.so", self.work / "clock"
        if os.path.exists(shim):
            clock.write_bytes((60).to_bytes(8, "little"))
            for node in 2, 3:
                self.restart(node, LD_PRELOAD=shim, CLOCK_SHIM=str(clock))
            until(lambda: int(kvctl("lock", os.urandom(4).hex(), "-q").stdout.split(".")[0]) > 1e6 * (time.time() + 50))
            with clock.open("r+b") as file:
                file.write(bytes(8))
            self.fires("KvClockLead")
        self.untried.discard("KvClockLead")  # A build with a sanitizer cannot preload the shim.

        kill(2, 3)
        self.fires("KvNodeDown", "KvPeerUnreachable", "KvNoLeader")
        checkpoint, = (self.cluster / "node-3/data/state/1").glob("*.mdb")
        checkpoint.write_bytes(b"rot" * 10000)
        self.restart(2, KV_FAILPOINTS="wal.before_sync=delay:300@1+")
        self.fires("KvSlowSync", "KvSlowCommands", by=write)
        flood = "".join(json.dumps({"op": "put", "key": f"k{i}", "value": "v" * 500000}) + "\n" for i in range(8))
        self.fires("KvRequestsWait", by=lambda: kvctl("pipe", input=flood, code=None, timeout="5s"))
        kill(2)
        options = SMALL_LOG + f"--monitor {self.targets[2]}"
        kvctl("cluster", "restart", 3, env={**os.environ, "KVD_OPTIONS": options}, code=9, timeout="2s")
        self.fires("KvDataDamaged", "KvReplicaSuspended")
        free_tib = shutil.disk_usage(self.work).free >> 40
        if free_tib >= 8:
            self.skipTest("the disk has too much free space for KvDiskLow, even with the largest reserve")
        # A full node hands its groups over, so writes are rejected only if no running node has room.
        # On a disk with more than a TiB free, the limit on the log rejects them instead.
        kill(3)
        for node in 2, 1:
            self.restart(node, "--reserve-mib 1048576 --log-mib-max 1 --unsafe-no-sync --state-gib-max 1")
        self.fires("KvGroupNearlyFull")
        self.fires("KvDiskLow", "KvRequestsRejected", "KvProblem", by=lambda: write(1000000))
        if free_tib == 0:
            until(lambda: self.query('ALERTS{alertname="KvProblem",kind="disk_full"}'), "a problem that names the cause")
        self.assertEqual(self.untried, set())
