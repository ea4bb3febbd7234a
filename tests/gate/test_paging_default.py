"""Paging is on in a new cluster at every gateway, and off in one that had data before. Backups keep that."""
import json
import os
import shutil

from rig import Case, Wire, kvctl, until


def older() -> dict[str, str]:
    """A cluster that begins in this environment is like one of an earlier release."""
    return {**os.environ, "KV_LEVEL_MAX": "27"}


class Default(Case):
    cluster = ("--nodes", 1, "--partitions", 2)
    listeners = ("redis",)

    def pages(self, address):
        wire = Wire(address)
        wire("del", "large")
        return [wire("rpush", "large", bytes(600000)) for _ in range(2)] == [b":1", b":2"]

    def gate_at(self, directory, *options):
        """It has only a copy of the cluster file, as on a server."""
        shutil.copy(directory + "/cluster.yaml", self.work)
        return self.another_gate("--timeout=30s", "--cluster", self.work + "/cluster.yaml", *options, listeners=self.listeners).redis

    def start(self, name, *words, **options):
        directory = os.path.join(self.work, name)
        started = json.loads(kvctl(*words, "--dir", directory, "--nodes", 1, "--timeout=60s", "-o", "json", **options))
        self.addCleanup(kvctl, "cluster", "destroy", "--dir", directory)
        return directory, started["gate"]["redis"]

    def restored(self, directory):
        kvctl("backup", "-q", directory + ".kvb", "--cluster", directory)
        return self.gate_at(self.start(directory + "-restored", "restore", directory + ".kvb")[0])

    def test_every_gateway_of_a_local_cluster_pages_unless_it_is_told_not_to(self):
        self.assertEqual(Wire(self.gate.redis)("set", "k", 1), b"+OK")
        until(lambda: "paging" in kvctl("scan", "--all", "-o", "json"))
        self.assertTrue(self.pages(self.gate.redis))
        self.assertTrue(self.pages(self.gate_at(os.environ["KV_CLUSTER"])))
        self.assertFalse(self.pages(self.gate_at(os.environ["KV_CLUSTER"], "--paging=off")))

    def test_a_new_cluster_pages_despite_a_put_before_its_first_gateway_and_after_a_restore(self):
        directory, _ = self.start("new", "cluster", "start")
        kvctl("put", "k", 1, "--cluster", directory)
        first = self.gate_at(directory)
        self.assertEqual([self.pages(at) for at in (self.gate_at(directory), first, self.restored(directory))], [True] * 3)

    def test_a_cluster_with_older_data_does_not_page_also_after_a_restore(self):
        directory, _ = self.start("old", "cluster", "start", env=older())
        kvctl("upgrade", "--cluster", directory)
        kvctl("put", "k", 1, "--cluster", directory)
        self.assertEqual([self.pages(at) for at in (self.gate_at(directory), self.restored(directory))], [False] * 2)
        self.assertTrue(self.pages(self.gate_at(directory, "--paging=on")))

    def test_the_gateway_of_a_local_restore_pages_as_in_version_0_3(self):
        directory, _ = self.start("plain", "cluster", "start")
        kvctl("put", "k", 1, "--cluster", directory)
        kvctl("backup", "-q", directory + ".kvb", "--cluster", directory)
        self.assertTrue(self.pages(self.start("local", "restore", directory + ".kvb")[1]))

    def test_a_gateway_that_starts_before_an_empty_older_cluster_learns_the_setting(self):
        directory, _ = self.start("late", "cluster", "start", env=older())
        kvctl("cluster", "pause", 1, "--dir", directory)
        early = self.gate_at(directory)
        kvctl("cluster", "resume", 1, "--dir", directory)
        until(lambda: "paging" in kvctl("scan", "--all", "-o", "json", "--cluster", directory))
        until(lambda: self.pages(early))
