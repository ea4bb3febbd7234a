"""A watch that resumes from a stored position is right, gives a gap, or says to try again."""
import itertools
import json
import os
import shutil
import subprocess
import tempfile
import unittest

from rig import PATIENCE_S, Gate, kvctl, program
from web import Web, events

KINDS = ((), ("--ordered",))
KEYS = [f"k/{i}" for i in range(12)]


class Positions(Web):
    """Each position is resumed by this version and by the previous one, whichever has given it."""

    def setUp(self) -> None:
        self.programs = [program("kvctl"), os.environ["KV_RELEASED"] + "/bin/kvctl"]
        if not os.path.exists(self.programs[1]):
            raise unittest.SkipTest("the previous release is not built")
        self.work = self.enterContext(tempfile.TemporaryDirectory(prefix="kv-positions-"))
        os.environ.update(KV_CLUSTER=self.work + "/cluster", KV_ENDPOINTS="", HOME=self.work, XDG_CONFIG_HOME=self.work)
        self.addCleanup(kvctl, "cluster", "destroy")
        self.values = map(str, itertools.count())

    def start(self, partitions: int, nodes: int = 1) -> None:
        kvctl("cluster", "start", "--nodes", nodes, "--partitions", partitions, "--timeout=60s")

    def write(self) -> str:
        value = next(self.values)
        kvctl("mput", *(word for key in KEYS for word in (key, value)), "--timeout=60s")
        return value

    def store(self) -> list[str]:
        stored = []
        for kvctl_path, kind in itertools.product(self.programs, KINDS):
            with subprocess.Popen([kvctl_path, "watch", "k/", "--list", *kind], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as watch:
                stored.append(next(line for line in watch.stderr if "--from" in line).split()[-1])
                watch.kill()
        return stored

    def resume(self, kvctl_path: str, position: str) -> list[tuple[str, str]] | str:
        """Return the changes of the next write, or "gap"."""
        words = [kvctl_path, "watch", "k/", "--from", position, "-q", "-o", "json", f"--timeout={PATIENCE_S}s", *KINDS[position[0] == "t"]]
        changes = []
        with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as watch:
            try:
                for event in map(json.loads, watch.stdout):
                    if event.get("event") == "gap":
                        return "gap"
                    changes += [(change["key"], change["value"]) for change in event.get("changes", [event]) if "key" in change]
                    if len(changes) >= len(KEYS):
                        break
            finally:
                watch.kill()
        return sorted(changes)

    def assert_gaps(self, stored: list[str], programs: list[str]) -> None:
        for _ in range(10):  # The new history grows beyond the old one.
            self.write()
        self.gate = Gate("--timeout=30s", listeners=("http",))
        self.addCleanup(self.gate.process.kill)
        for position in stored:
            self.assertEqual([self.resume(each, position) for each in programs], ["gap"] * len(programs), position)
            query = f"prefix=k/&ordered={json.dumps(position[0] == 't')}&from="
            first_id = self.watch(query + position).readline().split()[1].decode()
            for resumed in (position, first_id):
                self.assertEqual(next(events(self.watch(query + resumed)))["event"], "gap", resumed)
        self.gate.close()

    def test_a_position_outlasts_what_an_operator_does_to_its_cluster(self) -> None:
        self.start(2, nodes=3)
        self.write()
        keep_history = ["leader transfer 1 --to 2", "move k/1 --to 1; move k/1 --to 2", "partition add 1", "partition split on",
                        "partition retire 2", f"backup -q {self.work}/b.kvb", "compact", "upgrade", "cluster kill 1; cluster restart 1",
                        "cluster add-node; node remove 3"]
        for action in [*keep_history, "cluster stop; cluster start"]:
            stored, value = self.store(), self.write()
            for command in action.split(";"):
                kvctl(*command.split(), *([] if "kill" in command else ["--timeout=60s"]))
            right = [sorted((key, value) for key in KEYS), *([] if action in keep_history else ["gap"])]
            for kvctl_path, position in itertools.product(self.programs, stored):
                self.assertIn(self.resume(kvctl_path, position), right, (action, kvctl_path, position))

    def test_a_cluster_that_is_made_again_gives_gaps(self) -> None:
        self.start(2)
        stored = self.store()
        for partitions in (2, 1, 3):
            kvctl("cluster", "destroy")
            self.start(partitions)
            self.assert_gaps(stored, self.programs if partitions == 2 else self.programs[:1])

    def test_a_restore_and_a_salvage_give_gaps(self) -> None:
        self.start(2)
        kvctl("backup", "-q", self.work + "/early.kvb")
        early = self.store()
        kvctl("partition", "add", 1, "--timeout=60s")
        late = self.store()
        kvctl("cluster", "stop")
        survivor = next(path for path, _, files in os.walk(os.environ["KV_CLUSTER"]) if "IDENTITY" in files)
        kvctl("salvage", self.work + "/late.kvb", shutil.copytree(survivor, self.work + "/survivor"), input="")
        for backup in ("early", "late"):
            kvctl("cluster", "destroy")
            kvctl("restore", f"{self.work}/{backup}.kvb", "--nodes", 1, "--timeout=60s")
            self.assert_gaps(early, self.programs)
            self.assert_gaps(late, self.programs[:1])

    def test_a_gateway_whose_map_may_be_old_says_to_try_again(self) -> None:
        self.start(2)
        self.gate = Gate("--timeout=2s", listeners=("http",))
        self.addCleanup(self.gate.process.kill)
        for position in self.store()[:2]:
            while self.send("GET", "/v1/keys").getresponse().status == 503:  # It leaves a client with the map.
                pass
            kvctl("cluster", "pause", 1)
            self.expect(503, "GET", f"/v1/watch?prefix=k/&ordered={json.dumps(position[0] == 't')}&from={position},3:2048")
            kvctl("cluster", "resume", 1)
