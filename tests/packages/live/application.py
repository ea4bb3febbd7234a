"""The application runs within a `with` block. At its end, `violations` has the broken rules, each with its cases.

    with Application(drivers, gate) as app:
        ...  # the operation under test
        app.await_progress()
    assert not app.violations

The proxies cause no faults unless faults.disturb is called. At the end, every acknowledged write is sent once more.

The rules, and their checks:

* A write takes effect once. The history has an acknowledged write once, one in doubt at most once, and one that was
  not executed never.
* A read sees one moment. A bank's accounts add up in each listing, `mget` and watch event, and in every run of a
  `transact` function.
* A pipe keeps its order, and a watch has each change once. Pipelined increments and reads of one key count up (runs.py),
  and a watch gets every value.
* Only the leader's fenced writes succeed. At each such write in the history, the election's key names the writer.
* A living lease keeps its keys, and a lock has one holder. Another client reads or locks the key, and the holder is then
  asked whether it still holds.
* A caller that has gone holds nothing. All locks, leaders and leased keys end while the clients still run.
* A healthy partition's calls finish. They succeed behind 15 stalled calls for each connection.
"""
import collections
import concurrent.futures
import contextlib
import itertools
import json
import math
import os
import random
import threading
import time

from harness import Stage, kvclient
from rig import PATIENCE_S, kvctl, until

from . import table
from .calls import Card, time_of
from .proxy import Proxy

SEED = int(os.environ.get("KV_SEED", 1))
ACCOUNTS, BALANCE = 5, 1000000  # Each bank has this many accounts, and money never leaves its bank.


def drain(queue):
    while not queue.empty():
        yield queue.get()


def amount_of(result):
    """Add up the numbers in the results of a transaction's lines."""
    return sum(map(amount_of, result)) if isinstance(result, list) else int(result) if result and result.isdigit() else 0


class Application:
    """The checks use `gate`, which must not be disturbed. Each language has `workers` threads, which rest for `rest_s` after each card.

    Under faults, give it a number of `decks`. Endless rivals could starve an optimistic transaction whose requests are delayed.
    While `may_serve` is false, each service soon ends, and the next begins. Their locks overlap, and must leave a gap.
    """

    def __init__(self, drivers, gate, prefix="live/", workers=4, rest_s=0.05, decks=None, kept=None, gateway_options=()):
        self.gateway_options, self.restricted_until, self.refusals = gateway_options, -math.inf, 0
        self.node_faults = 0
        self.decks, self.kept, self.may_serve = decks, prefix if kept is None else kept, True
        self.has_tags = False  # The keys have a hash tag that counts, so they cannot be placed singly.
        self.stages = {language: Stage(command, gate, prefix) for language, command in drivers.items()}
        self.stage, self.store = Stage(None, gate, prefix), kvclient.Client(gate.http, timeout=PATIENCE_S)
        self.prefix, self.bank, self.workers, self.rest_s = prefix, prefix + "bank/", workers, rest_s
        self.banks, self.money = [f"{self.bank}{i}/" for i in range(16)], ACCOUNTS * BALANCE
        self.accounts = [f"{bank}{i}" for bank in self.banks for i in range(ACCOUNTS)]
        self.elections = [f"{prefix}leaders/{i}" for i in range(8)]
        self.writes, self.violations = {}, collections.defaultdict(list)
        self.played, self.successes = collections.Counter(), collections.Counter()
        self.stopping, self.jobs, self.services = threading.Event(), [], []

    def random(self, *purpose):
        return random.Random(str((SEED, self.prefix, *purpose)))

    def check(self, holds, rule, *facts):
        if not holds:
            self.violations[rule].append(facts)

    @contextlib.contextmanager
    def restricted(self, lag_s=0):
        """Calls that overlap this block, or the time after it, may be refused."""
        earlier, self.restricted_until = self.restricted_until, math.inf
        yield
        self.restricted_until = max(earlier, time.monotonic() + lag_s)

    def open_accounts(self, store):
        if not store.get(self.accounts[0]):
            store.mput(dict.fromkeys(self.accounts, str(BALANCE)))

    def __enter__(self):
        print("seed", SEED)
        kvctl("keep-history", self.kept, "--for", "1d", "--timeout", "60s")
        self.open_accounts(self.store)
        self.began = time_of(self.store.get(self.accounts[0]).version)
        threads = self.stage.enter_context(concurrent.futures.ThreadPoolExecutor(len(self.stages) * (self.workers + 1)))
        self.proxies = [self.stage.enter_context(contextlib.closing(Proxy(self.stage.gateway(*self.gateway_options), self.random("proxy", i))))
                        for i in range(2)]
        self.clients = {language: self.stage.enter_context(stage).client(*self.proxies, attempt_timeout=2) for language, stage in self.stages.items()}
        for language, client in self.clients.items():
            client.submit("watch", prefix=self.bank, ordered=True, listing=True)
            self.jobs += [threads.submit(self.work, language, worker) for worker in range(self.workers)]
            self.services.append(threads.submit(self.serve, language))
        return self

    def __exit__(self, failure, *_):
        self.stopping.set()
        with self.stage:
            if not failure:
                self.stop()
                self.check_nothing_is_held()
                self.check_history()
                for language, client in self.clients.items():
                    self.check_copy(language, client)
                    for results in drain(client.said["saw"]):
                        self.check(amount_of(results) == self.money, "a read sees one moment", language, results)
                print("cards:", self.played.total(), "writes by their possible runs:", dict(collections.Counter(write.runs for write in self.writes.values())))

    def work(self, language, worker):
        decks = (table.deck(self.random(language, number), language) for number in itertools.islice(itertools.count(), self.decks))
        for number, (call, options) in itertools.islice(enumerate(itertools.chain.from_iterable(decks)), worker, None, self.workers):
            if self.stopping.wait(self.rest_s):
                return
            name = f"{language}-{number}-{call}"
            Card(self, language, self.random(name), name, options).play(call)
            self.played[language, worker] += 1

    def serve(self, language):
        for number in itertools.takewhile(lambda _: not self.stopping.wait(self.rest_s), itertools.count()):
            Card(self, language, self.random(), f"{language}-{number}-service", set()).play("service")

    def cards(self):
        """Return how many cards the slowest worker has played. Raise the exception of one that has failed."""
        for job in self.jobs + self.services:
            if job.done():
                job.result()
        return min(self.played[each] for each in itertools.product(self.clients, range(self.workers)))

    def has_played_all(self):
        return all(job.done() for job in self.jobs)

    def await_progress(self):
        before = self.cards()
        until(lambda: self.cards() > before)

    def stop(self):
        """End the workers and the proxies' faults. The clients stay."""
        self.stopping.set()
        for proxy in self.proxies:
            proxy.faults = ()
        for job in self.jobs + self.services:
            job.result()
        until(lambda: not any(proxy.unsettled for proxy in self.proxies))

    def check_nothing_is_held(self):
        def held():
            locks = [row["key"] for row in self.stage.read("/v1/locks") if self.prefix in json.dumps(row)]
            return locks or [key for key in self.stage.rows() if key.startswith(("leaders/", "services/")) or self.prefix + key in leased]

        leased = {key for key, write in self.writes.items() if write.is_leased}
        leased -= {entry.key.decode() for entry in self.store.items(self.prefix) if entry.value == b"old"}
        try:
            until(lambda: not held(), pause_s=0.2)
        except TimeoutError:
            self.check(False, "a caller that has gone holds nothing", held())

    def has_all_money(self, state):
        return sum(int(state[key]) for key in self.accounts) == len(self.banks) * self.money

    def check_history(self):
        self.store.put(self.prefix + "end", "")
        state, runs = {}, collections.Counter()
        events = self.store.watch(self.prefix, ordered=True, since=self.began, timeout=PATIENCE_S)
        while self.prefix + "end" not in state:
            for change in next(events).changes:
                key, value = change.key.decode(), change.value.decode()
                state[key] = value
                write = self.writes.get(key)
                if write and value != "old" and (change.kind == "put") != (write.op == "delete"):
                    runs[key] += 1
                    card = write.card
                    card.check(not card.election or state.get(card.election) == card.name, "only the leader's fenced writes succeed")
            self.check(not state or self.has_all_money(state), "the money stays")
        for key, write in self.writes.items():
            write.card.check(runs[key] in write.runs, "a write takes effect once", f"it ran {runs[key]} times, and not {write.runs}")

    def check_copy(self, language, client):
        """The client's ordered watch has shown only whole transactions, each key's in their order, up to the present."""
        copy, versions = {}, {}
        present = {entry.key.decode(): entry.version for entry in self.store.mget(self.accounts)}

        def is_current():
            for event in drain(client.said["event"]):
                if event["event"] == "reset":
                    versions.clear()
                for (_, key, value, *_), (version, _) in zip(event["changes"], event.get("details", [])):
                    self.check(version > versions.get(key, ""), "a watch has each change once", language, event)
                    copy[key], versions[key] = value, version
                if event["event"] in ("listed", "change"):
                    self.check(self.has_all_money(copy), "a read sees one moment", language, event)
            return versions == present

        until(is_current)
