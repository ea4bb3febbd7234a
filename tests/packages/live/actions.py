"""A random operator. It changes the data, placement and rights of the application itself, and combines those changes.

A restriction refuses some of the application's writes. A change of placement runs alone, and also within each restriction.
"""
import contextlib
import json
import subprocess
import threading
import time

import rig
from rig import PATIENCE_S, until

TAG, NEIGHBOUR, USER = "{live}", "{neighbour}", "application"
CONFLICT = 4
# A change of a user takes effect within a second, and a process may stall for three.
RIGHTS_LAG_S = 4


def kvctl(*words, **options):
    print(time.strftime("%X"), "kvctl", *words, flush=True)
    return rig.kvctl(*words, f"--timeout={2 * PATIENCE_S}s", **options)


def passes_without_conflict(*words):
    try:
        kvctl(*words)
    except subprocess.CalledProcessError as error:
        if error.returncode != CONFLICT:
            raise
        return False
    return True


class Operator:
    """The application's prefix begins with TAG, its gateways act as USER, and all keys have a history."""

    def __init__(self, app, work):
        self.app, self.work, self.random = app, work, app.random("operator")
        self.partitions, self.reshapes = [1, 2], 0
        self.placements = [self.move, self.even, self.lead, self.rebalance]

    def play_deck(self):
        app, choice = self.app, self.random.choice
        for tag in TAG, NEIGHBOUR:  # Lighter tags would not be weighed.
            app.store.mput({f"{tag}ballast/{i}": "v" * 100000 for i in range(20)})
        parts = [app.bank, app.banks[0], *(app.prefix + name for name in ("cards/", "leaders/", "counters/"))]
        deck = [(self.freeze, prefix, *kind) for prefix in ("", app.prefix, choice(parts)) for kind in ([], ["--allow-deletes"])]
        deck += [(self.even, measure) for measure in ("size", "load")]
        deck += [(action,) for action in (*self.placements, self.reshape, self.demote, self.confine, self.undo, self.import_rows, self.restore)]
        # Tags cannot be disabled, so they come in the middle, and both kinds of placement meet the other actions.
        self.random.shuffle(deck)
        middle = len(deck) // 2
        deck[middle:middle] = [(self.enable_tags,), (self.move_tag,), (self.even, "size")]
        for action, *arguments in deck:
            app.await_progress()
            action(*arguments)
        app.await_progress()

    # ---- Restrictions ----

    def meanwhile(self):
        before = self.app.played.total()
        self.random.choice(self.placements + [self.reshape] * (self.reshapes == 0))()  # That one is slow.
        until(lambda: self.app.played.total() >= before + 8)

    @contextlib.contextmanager
    def unwritten(self, prefix):
        """Keys may still go, by their expiry or with their lease."""
        def rows():
            return {(entry.key, entry.value, entry.version) for entry in self.app.store.items(prefix or self.app.prefix)}

        before = rows()
        yield
        written = rows() - before
        self.app.check(not written, "a frozen key is not written", prefix, written)

    def freeze(self, prefix, *kind):
        with self.app.restricted():
            kvctl("freeze", prefix, *kind, *([] if prefix else ["--yes"]))
            with self.unwritten(prefix):
                self.meanwhile()
            kvctl("freeze", prefix, "--off")

    def demote(self):
        with self.app.restricted(lag_s=RIGHTS_LAG_S):
            kvctl("user", "add", USER, "--role", "reader")
            self.meanwhile()
            kvctl("user", "add", USER, "--role", "writer")

    def confine(self):
        """The user keeps all rights that the application needs, so no call may be refused."""
        kvctl("user", "add", USER, "--role", "writer", "--prefix", self.random.choice([TAG, self.app.prefix]))

    # ---- Data ----

    def restore(self):
        """Return the accounts to a backup. They fit into one batch of the mirror, so readers still see one moment."""
        file, copy, prefix = self.work + "/tenant.kvb", self.work + "/restored", self.random.choice([self.app.bank, self.app.banks[0]])
        kvctl("backup", file)
        try:
            kvctl("restore", file, "--dir", copy, "--nodes", 1, "--secure")
            with self.app.restricted():
                kvctl("mirror", copy, "--prefix", prefix, "--once", "--again", "--yes", f"--source-identity={copy}/keys/user-admin.pem")
                self.meanwhile()
                here, there = (kvctl("scan", "--prefix", prefix, *cluster) for cluster in ([], ["--cluster", copy]))
                self.app.check(here == there, "a frozen key is not written", here, there)
                kvctl("promote", "--prefix", prefix, "--yes")
        finally:
            rig.kvctl("cluster", "destroy", "--dir", copy)

    def undo(self):
        """Take back a transfer. A key that the application has changed or locked meanwhile is a reason to refuse."""
        bank, since = self.random.choice(self.app.banks), f"@{time.time():.6f}"
        kvctl("txn", input=f"then\n incr {bank}0 -5\n incr {bank}1 5\n")
        passes_without_conflict("undo", "--prefix", self.random.choice([bank, self.app.bank]), "--since", since, "--whole", "--yes")

    def import_rows(self):
        """Old balances must not replace the present ones."""
        rows = [row for row in kvctl("export", "--prefix", self.random.choice(["", self.app.prefix])).splitlines()
                if json.loads(row).get("key") in self.app.accounts]
        assert len(rows) == len(self.app.accounts), rows
        self.app.await_progress()
        kvctl("import", "-", "--format", "json", "--if-absent", input="\n".join(rows))

    # ---- Placement ----

    @contextlib.contextmanager
    def services_ending(self):
        """A lock that is held for good keeps its bucket, so the services soon end. Short locks go on, and must leave a gap."""
        timer = threading.Timer(self.random.uniform(0, 3), setattr, (self.app, "may_serve", False))
        timer.start()
        yield
        timer.cancel()
        timer.join()
        self.app.may_serve = True

    def home(self):
        return int(kvctl("where", TAG + "ballast/0").split()[-1])

    def destination(self):
        return self.random.choice([["--home"], *(["--to", partition] for partition in self.partitions)])

    def move(self):
        if self.app.has_tags:
            return self.move_tag()
        # The command takes no empty prefix, but all keys here begin with a brace.
        kvctl("move", "--prefix", self.random.choice(["{", self.app.prefix, self.app.bank]), *self.destination())

    def enable_tags(self):
        self.app.has_tags = True
        with self.services_ending():
            until(lambda: passes_without_conflict("tags", "enable", "--yes"), pause_s=1)

    def move_tag(self):
        here = self.home()
        with self.services_ending():
            kvctl("move", "--tag", TAG, "--to", self.random.choice([each for each in self.partitions if each != here]))
        kvctl("move", "--tag", TAG, "--home")  # This lets the other actions move it.

    def even(self, measure=None):
        """A heavy neighbour that cannot leave makes the application's buckets the ones to move."""
        here = self.home()
        kvctl("move", "--tag" if self.app.has_tags else "--prefix", NEIGHBOUR, "--to", here)
        measure = measure or self.random.choice(["size", "load", "both", "count"])
        with self.services_ending():
            print(kvctl("partition", "even", "--by", measure, *["--interval=1s"] * (measure in ("load", "both"))))
            if self.app.has_tags and measure == "size":
                until(lambda: self.home() != here, pause_s=0.5)

    def reshape(self):
        """The cards name the partitions 1 and 2, so those stay."""
        self.reshapes += 1
        with self.services_ending():
            if len(self.partitions) > 2:
                kvctl("partition", "retire", self.partitions.pop())
                until(lambda: self.home() in self.partitions, pause_s=0.5)  # The command does not wait for a locked bucket.
            else:
                kvctl("partition", "add", "--yes")
                self.partitions.append(3)

    def lead(self):
        kvctl("leader", "transfer", self.random.choice([0, *self.partitions]))

    def rebalance(self):
        kvctl("rebalance", self.random.choice(["on", "keys", "off"]))
