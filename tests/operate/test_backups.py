"""Series of backups, restores into other shapes, and clients that outlive their cluster."""
import itertools
import json
import os
import pty
import shutil
import urllib.request
from datetime import datetime, timedelta, timezone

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

    def test_an_increment_transfers_a_hundredth_and_a_terminal_sees_progress(self):
        run("kvbench", "run", "-w", "put", "-n", 400, "--value-bytes", 30000, "--load-only")  # values that overlap
        screen, terminal = pty.openpty()
        self.addCleanup(os.close, screen)
        self.addCleanup(os.close, terminal)
        full = ask("backup", "--keep", 9, self.series)
        self.assertEqual(full["received_bytes"], full["bytes"])
        self.assertEqual(self.spawn("kvctl", "backup", "check", full["file"], stderr=terminal).wait(), 0)
        os.write(terminal, b"end")
        self.assertRegex(os.read(screen, 4096), rb"of 12\.\d MB, [\d.]+ MB/s, \d+:\d\d left")
        kvctl("put", "!first", "shifts all rows")
        self.assertLess(ask("backup", "--keep", 9, self.series)["received_bytes"], full["bytes"] / 100)

    def test_a_restore_takes_the_newest_backup_that_is_not_later(self):
        for i in range(4):
            kvctl("put", "k", i)
            kvctl("backup", "--full-every", 3, self.series)
        files = self.files()
        rows = ask("backup", "check", *files)
        self.assertEqual([row["kind"] for row in rows], ["full", "incremental", "incremental", "full"])
        kvctl("backup", "--full-every", 65, self.series, code=2)
        times = [datetime.fromtimestamp(0, timezone.utc) + timedelta(microseconds=row["time_us"]) for row in rows]

        def refusal(time, code=2):  # the cluster's directory is in use, which shows after the choice
            return kvctl("restore", self.series, "--at", time, code=code, env={**os.environ, "TZ": "EAST-2"}).stderr

        self.assertIn(files[2].name, refusal(f"{times[2]:%FT%T.%f}Z"))
        self.assertIn(files[3].name, refusal(f"{times[3]:%FT%T}Z"))
        for form in ("2001-02-03T04:05:00Z", "2001-02-03 04:05 UTC", "20010203T040500Z", "2001-02-03 06:05",
                     "2001-02-03T05:05:00,123456789+01:00", "2001-02-02 22:35:00 -0530", "@981173100"):
            self.assertIn("all backups are later than 2001-02-03T04:05:00Z", refusal(form, code=1))
        for form in ("2001-02-30", "25:05", "2001-02-30 04:05", "2001-02-03 04:05 soon", "@981173100000"):
            self.assertIn("not a valid date and time", refusal(form))
        self.destroy()
        kvctl("restore", self.series, "--nodes", 1, "--at", f"{times[2] - timedelta(microseconds=1):%FT%T.%f}Z")
        self.assertEqual(kvctl("get", "k").stdout, "1\n")

    def test_an_encrypted_series_needs_its_key_and_shows_no_data(self):
        key, other = self.work / "key", self.work / "other"
        for path, code in ((key, 0), (other, 0), (key, 4)):
            kvctl("keygen", "backup", path, timeout=None, code=code)
        self.assertEqual(key.stat().st_mode & 0o777, 0o600)
        kvctl("backup", "--keep", 9, self.series)
        for value in ("old secret", "new secret"):
            kvctl("put", "k", value)
            kvctl("backup", "--keep", 9, "--backup-key", key, self.series)
        plain, full, increment = self.files()
        self.assertNotIn(b"secret", full.read_bytes() + increment.read_bytes())
        key.write_bytes(b"\xef\xbb\xbf " + key.read_bytes().strip().upper() + b" \r\n\r\n")
        self.assertEqual([row["kind"] for row in ask("backup", "check", "--backup-key", key, full, increment)],
                         ["full", "incremental"])
        self.assertIn("not encrypted", kvctl("backup", "check", "--backup-key", key, plain).stderr)
        for data, code in ((full.read_bytes(), 0), (full.read_bytes()[:-1], 1)):
            done = kvctl("backup", "check", "--backup-key", key, "-", input=data, text=False, code=code)
        self.assertRegex(done.stderr, b"standard input is damaged.*truncated")
        self.assertIn("are encrypted", kvctl("backup", "--keep", 1, self.series, code=1).stderr)
        kvctl("backup", "--keep", 1, "--backup-key", other, self.series)  # it keeps what it cannot read

        self.destroy()
        for words, why in (((), "give its key"), (("--backup-key", other), "another key"), (("--backup-key", full), "not a backup key")):
            self.assertIn(why, kvctl("restore", increment, *words, code=1).stderr)
            self.assertFalse(list(self.cluster.glob("*")))
        kvctl("restore", increment, "--nodes", 1, "--backup-key", "/dev/stdin", input=key.read_text())
        self.assertEqual(kvctl("get", "k").stdout, "new secret\n")

    def test_a_series_outlasts_an_outage_and_has_one_writer(self):
        series = self.spawn("kvctl", "backup", "--every", "300ms", "-q", "-o", "json", self.series)
        until(lambda: len(self.files()) > 1)
        self.assertIn("another kvctl", kvctl("backup", "--keep", 1, self.series, code=1).stderr)
        kvctl("cluster", "stop")
        line = series.stderr.readline()
        if "backup: it is complete" in line:  # the cluster stopped just before this one was recorded
            line = series.stderr.readline()
        self.assertIn("UNAVAILABLE", line)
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


class SlowLinks(Case):
    def test_a_backup_that_misses_its_marker_names_the_cause(self):
        def failure():
            done = kvctl("backup", self.work / f"{next(numbers)}.kvb", code=None)
            return "could not take its snapshot" in done.stderr and done.stderr

        faults, numbers = self.work / "faults", itertools.count()
        kvctl("cluster", "start", "--nodes", 3, "--replicas", 1, "--partitions", 2, env={**os.environ, "KV_LINK_FAULTS": str(faults)})
        faults.write_text("3 delay_us=2200000\n")  # A group pauses for 2 s.
        self.assertRegex(until(failure, "a missed marker"), r"group \d could not take its snapshot, because .* within the 2 s .* slow links")
