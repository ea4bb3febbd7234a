"""Series of backups, restores into other shapes, and clients that outlive their cluster."""
import json
import os
import shutil
import urllib.request

from rig import PATIENCE_S, SMALL_LOG, Case, ask, kill, kvctl, restart, run, until


def everything():
    return kvctl("scan", "--limit", 100000).stdout


class Backups(Case):
    def setUp(self):
        super().setUp()
        self.start(1)
        self.series = self.work / "the backups"

    def files(self):
        return sorted(self.series.glob("0*.kvb"))

    def test_the_last_ones_are_kept_small_and_restore_their_moment(self):
        kvctl("pipe", input="".join(f'{{"op":"put","key":"k{i}","value":"{i ** 20}"}}\n' for i in range(3000)))
        self.series.mkdir()
        (self.series / "mine.kvb").touch()
        for i in range(1, 8):
            kvctl("put", f"k{i}", "changed")
            kvctl("delete", f"k{i}00")
            kvctl("backup", "--keep", 3, self.series)
            if i == 6:
                sixth = everything()
        files = self.files()
        self.assertEqual([(int(file.name[:6]), row["kind"]) for file, row in zip(files, ask("backup", "check", *files))],
                         [(4, "full"), (5, "incremental"), (6, "incremental"), (7, "full")])
        self.assertTrue((self.series / "mine.kvb").exists())
        self.assertLess(files[2].stat().st_size, files[0].stat().st_size / 5)

        files[3].write_bytes(files[3].read_bytes()[:-1])
        kvctl("backup", "check", *files, code=1)
        self.assertIn("taking a full backup instead", kvctl("backup", "--keep", 9, self.series).stderr)
        piped = self.work / "piped"
        piped.write_bytes(kvctl("backup", "--since", files[2], "-", text=False).stdout)
        self.assertIn(files[2].name, kvctl("backup", "check", piped, code=1).stderr)
        kvctl("backup", "check", piped.rename(self.series / "piped"))

        for nodes, partitions in ((3, 2), (1, 3), (1, 1)):
            self.destroy()
            kvctl("restore", files[2], "--nodes", nodes, "--partitions", partitions, "--name", "other", timeout="4m",
                  env={**os.environ, "KVD_OPTIONS": SMALL_LOG + "--unsafe-no-sync"})  # a thousand buckets are handed over
            self.assertEqual(everything(), sixth)
            self.assertEqual(kvctl("partition", "even").stdout.count("serving"), partitions)
        kvctl("backup", "--keep", 1, self.series, code=4)
        self.assertTrue(files[0].exists())

    def test_a_series_outlasts_an_outage_and_has_one_writer(self):
        series = self.spawn("kvctl", "backup", "--every", "300ms", "-q", "-o", "json", self.series)
        until(lambda: len(self.files()) > 1)
        self.assertIn("another kvctl", kvctl("backup", "--keep", 1, self.series, code=1).stderr)
        kvctl("cluster", "stop")
        self.assertIn("UNAVAILABLE", series.stderr.readline())
        count = len(self.files())
        self.start(1)
        until(lambda: len(self.files()) > count)
        kvctl("backup", "check", *self.files())

    def test_clients_and_watches_notice_a_restore_at_the_same_address(self):
        client = self.spawn("kvctl", "pipe", "--timeout", "60s")

        def get():
            print('{"op":"get","key":"k"}', file=client.stdin, flush=True)
            return json.loads(client.stdout.readline())

        kvctl("put", "k", "saved")
        until(lambda: ask("status")["id"])
        kvctl("backup", self.work / "backup")
        kvctl("put", "k", "lost")
        self.assertEqual(get()["result"], "lost")
        watch = self.spawn("kvctl", "watch")
        self.assertIn("begins", watch.stderr.readline())
        gate = "http://" + ask("cluster", "status")["gate"]["http"].split("//")[-1]
        stream = self.enterContext(urllib.request.urlopen(gate + "/v1/watch", timeout=PATIENCE_S))
        kill(1)
        shutil.rmtree(self.cluster / "node-1/data")
        run("kvd", "restore", "--config", self.cluster / "cluster.yaml", "--node", 1, "--dir", self.cluster / "node-1/data", self.work / "backup")
        restart(1)
        self.assertEqual(get()["error"], "REFUSED")
        self.assertEqual(watch.wait(PATIENCE_S), 7)
        self.assertIn("restore", watch.stderr.read())
        until(lambda: stream.readline() == b"")
        self.assertEqual(kvctl("get", "k").stdout, "saved\n")
