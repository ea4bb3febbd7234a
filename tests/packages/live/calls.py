"""Plays one card of the table: prepares what its options need, makes the call, and checks its result.

Every card has a key of its own, so the history says how often its write ran.
"""
import collections
import concurrent.futures
import contextlib
import time

from harness import kvclient
from rig import PATIENCE_S

from .table import GIVING_UP

# `runs` has the numbers of executions that the outcome allows.
Write = collections.namedtuple("Write", "card op runs is_leased")

HOLD_S = 3
# Failures with these codes can befall a correct call. ABORTED needs a caller that gives up.
EXCUSES = {"LOCKED", "LOCK_LOST", "SESSION_ENDED", "DEPOSED", "SNAPSHOT_TOO_OLD", "GAP", "IN_DOUBT", "IN_PROGRESS"}


class Failed(Exception):
    pass


def time_of(version):
    return int(version[:16], 16) / 1e6


class Card(contextlib.ExitStack):
    def __init__(self, app, language, random, name, options):
        super().__init__()
        self.app, self.language, self.random, self.name, self.options = app, language, random, name, options
        self.client, self.store = app.clients[language], app.store
        self.key = f"{app.prefix}cards/{name}."
        # The first bank is busy, so that transactions conflict. It is never locked, or lost grants would starve them.
        self.bank = random.choice(app.banks[1:]) if "lock" in options or random.random() < 0.5 else app.banks[0]
        self.accounts = [key for key in app.accounts if key.startswith(self.bank)]
        self.election, self.used = None, set()

    def play(self, call):
        with contextlib.suppress(Failed), self:
            getattr(self, "play_" + call)()
            assert self.options <= self.used, f"{call} has ignored {self.options - self.used}"
            self.app.successes[self.language, call] += 1

    def check(self, holds, rule, *facts):
        self.app.check(holds, rule, self.name, sorted(self.options), *facts)

    def has(self, option):
        self.used.add(option)
        return option in self.options

    def given(self, front="", **values):
        """Return those that were drawn. A function is called for its value."""
        return {name: value() if callable(value) else value for name, value in values.items() if self.has(front + name)}

    def impatience(self):
        return self.given(**{option: 10 ** self.random.uniform(-3, 0.5) for option in GIVING_UP})

    def ask(self, op, meanwhile=lambda: None, **fields):
        began = time.monotonic()
        future, end = self.client.submit(op, **fields), began + 2 * PATIENCE_S
        while not concurrent.futures.wait([future], 0.1).done:
            assert self.client.process.poll() is None, "the driver has died"
            if time.monotonic() > end:
                raise TimeoutError(f"{op} {fields} has not returned")
            meanwhile()
        result = future.result()
        if isinstance(result, dict) and "error" in result:
            gave_up = result["code"] == "ABORTED" and fields.keys() & GIVING_UP
            is_restricted = result["code"] == "REFUSED" and began < self.app.restricted_until
            self.app.refusals += is_restricted
            is_bound = result["code"] == "REFUSED" and op in ("create", "move") and self.app.has_tags
            self.check(gave_up or is_restricted or is_bound or result["code"] in EXCUSES, "a correct call fails only for a fault", op, result)
            raise Failed(result)
        return result

    # ---- Holds ----

    def hold(self, op, **fields):
        token = self.ask(op, **fields)
        self.callback(self.ask, "release", lock=token)
        return token

    def take_lock(self, *keys):
        return self.hold("lock", keys=[self.key, *keys], ttl=HOLD_S)

    def take_lease(self):
        return self.hold("lease", ttl=HOLD_S)

    def lead(self, **fields):
        self.election = self.random.choice(self.app.elections)
        token = self.hold("elect", key=self.election, value=self.name, **fields)
        self.callback(self.check_kept, token, self.election)
        return token

    def take_leader(self):
        token = self.lead(ttl=HOLD_S)
        if self.random.random() < 0.3:  # It writes although it is deposed.
            self.ask("release", lock=token)
        return token

    def check_kept(self, token, key):
        entry = self.store.get(key)
        held = self.ask("held", lock=token)
        self.check(not held or entry and entry.value.decode() == self.name, "a living lease keeps its keys", key, entry)
        return held

    def check_locked(self, token):
        with contextlib.suppress(kvclient.Conflict), self.store.lock(self.key, ttl=HOLD_S, wait=0):
            self.check(not self.ask("held", lock=token), "a lock has one holder")
        return self.ask("held", lock=token)

    def play_lock(self):
        keys = [self.key, f"{self.app.prefix}locks/{self.random.randrange(4)}"]
        self.check_locked(self.hold("lock", keys=keys, **self.given(ttl=HOLD_S, wait=self.random.choice([0, 0.5]), shared=True), **self.impatience()))

    def play_lease(self):
        token = self.hold("lease", **self.given(ttl=HOLD_S), **self.impatience())
        self.write("put", key=self.key, value=self.name, lease=token)

    def play_elect(self):
        self.lead(**self.given(ttl=HOLD_S), **self.impatience())

    def play_service(self):
        """This holds a lock, a registration and a leadership for as long as it can and may."""
        registration, chair = f"{self.app.prefix}services/{self.name}", f"{self.app.prefix}leaders/{self.language}"
        lock, lease, leader = self.take_lock(), self.take_lease(), self.hold("elect", key=chair, value=self.name, ttl=HOLD_S)
        self.ask("put", key=registration, value=self.name, lease=lease)
        while self.check_kept(lease, registration) and self.check_kept(leader, chair) and self.check_locked(lock):
            if self.app.stopping.wait(0.5) or not self.app.may_serve:
                break

    def play_close(self):
        self.impatience()
        self.ask("close")

    # ---- Writes ----

    def prepare(self, value="old"):
        began = time.monotonic()
        try:
            return self.store.put(self.key, value)
        except kvclient.Denied as error:
            self.check(began < self.app.restricted_until, "a correct call fails only for a fault", error)
            raise Failed from error

    def lifetime(self):
        return self.given(ttl=self.random.choice([0.01, 0.2, 1.5]), keep_ttl=True, lease=self.take_lease)

    def fence(self, *keys):
        return self.given(lock=lambda: self.take_lock(*keys), leader=self.take_leader)

    def write(self, op, step_lease=None, **fields):
        lease = step_lease or fields.get("lease")

        def expect(*runs):
            self.app.writes[self.key] = Write(self, op, runs, bool(lease))

        expect(0, 1)
        try:
            result = self.ask(op, **fields, **self.impatience())
        except Failed as failure:
            if failure.args[0]["not_executed"]:
                expect(0)
            raise
        expect(1)
        if lease and op != "incr":
            self.check_kept(lease, self.key)
        return result

    def play_put(self):
        self.write("put", key=self.key, value=self.name, **self.given(if_version=self.prepare, if_absent=True), **self.lifetime(), **self.fence())

    def play_mput(self):
        self.write("mput", keys=[self.key + "2", self.key], value=self.name, **self.lifetime(), **self.fence(self.key + "2"))

    def play_incr(self):
        self.check(self.write("incr", key=self.key, by="7", **self.lifetime(), **self.fence()) == "7", "a write takes effect once")

    def play_delete(self):
        self.check(self.write("delete", key=self.key, **self.given(if_version=self.prepare()), **self.fence()), "a write takes effect once")

    def play_create(self):
        self.write("create", key=self.key, value=self.name, partition=self.random.randint(1, 2))

    def play_move(self):
        self.ask("move", key=self.random.choice(self.accounts), partition=self.random.randint(1, 2), **self.impatience())

    def play_txn(self):
        (source, target), amount = self.random.sample(self.accounts, 2), self.random.randint(1, 9)
        lifetime, own = self.lifetime(), self.given("step.", ttl=self.random.choice([0.01, 0.2, 1.5]), lease=self.take_lease)
        steps = [["put", self.key, self.name, *[own] * bool(own)]]
        if not lifetime.keys() & {"ttl", "lease"}:
            steps += [["incr", source, -amount], ["incr", target, amount]]
        fields = {"then": steps, **self.given(guards=[["at-least", source, amount]])}
        if self.has("otherwise"):
            fields = {"guards": [["absent", source]], "then": [["delete", source]], "otherwise": steps}
        result = self.write("txn", own.get("lease"), **fields, **lifetime, **self.fence(source, target))
        self.check(result["held"] != self.has("otherwise"), "a result is right", result)

    def play_transact(self):
        """The function reads each account once, by its key or in a range."""
        accounts, amount = self.accounts, self.random.randint(1, 9)
        bounds = self.given("tx.items.", start=accounts[1], end=accounts[-1], limit=2, reverse=True)
        lines, rest = [], accounts
        if self.has("tx.items") or bounds:
            lines = [{"op": "items", "prefix": self.bank, **bounds}]
            rest = [key for key in accounts if key not in self.within(**bounds)]
        singly = 1 if self.has("tx.get") & self.has("tx.mget") else 0 if self.has("tx.mget") else len(rest)
        lines += [{"op": "get", "key": key} for key in rest[:singly]] + [{"op": "mget", "keys": rest[singly:]}]
        self.random.shuffle(lines)
        lifetime, fields = self.given("tx.put.", ttl=0.2, keep_ttl=True), {**self.given(prefix=self.app.prefix), **self.fence(*accounts)}
        if self.has("tx.delete"):
            lines.append({"op": "delete", "key": self.key})
        if self.has("tx.incr"):  # The reads see these sums, unless they are in another bank.
            bank = self.bank if "lock" in fields else self.random.choice([self.bank, self.app.banks[0]])
            pair = self.random.sample([key for key in self.app.accounts if key.startswith(bank)], 2)
            lines[:0] = [{"op": "incr", "key": key, "by": str(by)} for key, by in zip(pair, (-amount, amount))]
        if self.has("tx.put") or lifetime or fields.keys() - {"prefix"}:
            lines += [{"op": "add", "keys": self.random.sample(accounts, 2), "amounts": [-amount, amount]},
                      {"op": "put", "key": self.key, "value": self.name, **lifetime}]
            self.write("script", lines=lines, **fields)
        else:
            self.ask("script", lines=lines, **fields, **self.impatience())

    # ---- Reads ----

    def within(self, start="", end="\xff", limit=None, reverse=False):
        return sorted((key for key in self.accounts if start <= key < end), reverse=reverse)[:limit]

    def check_sum(self, entries):
        self.check(sum(int(entry["value"]) for entry in entries) == self.app.money, "a read sees one moment", entries)

    def play_get(self):
        then = time_of(self.prepare())
        self.prepare("new")
        entry = self.ask("get", key=self.key, **self.given(stale=True, at=then), **self.fence(), **self.impatience())
        right = [None, "old", "new"] if self.has("stale") else ["old" if self.has("at") else "new"]
        self.check((entry and entry["value"]) in right, "a result is right", entry)

    def play_mget(self):
        self.check_sum(self.ask("mget", keys=self.accounts, **self.fence(*self.accounts), **self.impatience()))

    def play_where(self):
        partition = self.ask("where", key=self.random.choice(self.accounts), **self.impatience())
        self.check(partition in range(1, 64), "a result is right", partition)

    def play_items(self):
        bounds = self.given(start=self.accounts[1], end=self.accounts[-1], limit=3, reverse=True)
        others = self.given(keys_only=True, page=2, at=lambda: time_of(self.prepare()))
        entries = self.ask("items", prefix=self.bank, **bounds, **others, **self.impatience())
        self.check([entry["key"] for entry in entries] == self.within(**bounds), "a result is right", entries)
        if len(entries) == len(self.accounts) and not self.has("keys_only"):
            self.check_sum(entries)

    def play_history(self):
        self.prepare()
        changes = self.ask("history", key=self.key, **self.given(since=time_of(self.prepare("new")), previous=True), **self.impatience())
        self.check([change[1] for change in changes] == ["old", "new"][self.has("since"):], "a result is right", changes)

    def play_watch(self):
        def count():
            with contextlib.suppress(Failed):
                versions.append(self.prepare(str(len(versions))))

        ordered = self.has("ordered") | self.has("since")
        fields = self.given(after=lambda: next(event.token for event in self.store.watch(self.key, ordered=ordered) if event.token))
        versions = [self.prepare("0")]
        fields |= self.given(since=time_of(versions[0]), listing=True, previous=True)
        changes = self.ask("peek", count, prefix=self.key, limit=3, ordered=ordered, **fields, **self.impatience())
        values = [int(value) for value, _ in changes]
        first = values[0] if values and not fields.keys() & {"after", "since"} else 0
        self.check(values == list(range(first, first + len(values))), "a watch has each change once", values)
        if self.has("previous"):
            self.check([old and int(old["value"]) for _, old in changes[1:]] == values[:-1], "a result is right", changes)
