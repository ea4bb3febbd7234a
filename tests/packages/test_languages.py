"""What only one language can do to its package: fork, interrupt, and catch the error of a read."""
import contextlib
import os
import pathlib
import signal
import subprocess
import sys

from rig import PATIENCE_S, Case, kvctl, until

CLIENTS = pathlib.Path(__file__).parents[2] / "client"
sys.path.insert(0, str(CLIENTS / "python"))
import kvclient  # noqa: E402


class Languages(Case):
    listeners = ("http",)

    def setUp(self):
        self.kv = self.enterContext(kvclient.Client(self.started["http"]))

    def test_a_forked_child_does_not_end_its_parents_lock(self):
        with self.kv.lock("forked", ttl=600) as lock:
            if os.fork() == 0:
                lock.release()
                os._exit(lock.held)
            self.assertEqual(os.wait()[1], 0)
            self.assertRaises(kvclient.Conflict, self.kv.lock, "forked", wait=0)

    def test_an_interrupted_request_for_a_lock_is_withdrawn(self):
        self.addCleanup(signal.signal, signal.SIGALRM, signal.signal(signal.SIGALRM, signal.default_int_handler))
        with self.kv.lock("wanted", ttl=600):
            try:
                signal.setitimer(signal.ITIMER_REAL, 0.5)
                self.kv.lock("wanted", ttl=600)
            except KeyboardInterrupt as interrupt:
                self.traceback = interrupt.__traceback__  # It keeps the connection alive.
            until(lambda: "waits" not in kvctl("locks"))
        self.kv.lock("wanted", wait=PATIENCE_S).release()

    def test_nothing_is_committed_after_a_read_whose_error_was_caught(self):
        def careless(tx):
            with contextlib.suppress(kvclient.Error):
                tx.get("outside")
            tx.put("in/k", "default")

        self.assertRaises(kvclient.Invalid, self.kv.transact, careless, prefix="in/")
        script = f"""import {{ Client }} from '{CLIENTS}/javascript/src/index.js';
            await new Client('{self.started["http"]}').transact(async (tx) => tx.put('in/k', await tx.get('outside').catch(() => 'default')),
                                                               {{ prefix: 'in/' }}).catch((error) => console.log(error.constructor.name));"""
        self.assertEqual(subprocess.check_output(["node", "--input-type=module", "-e", script], text=True, timeout=PATIENCE_S), "Invalid\n")
        self.assertIsNone(self.kv.get("in/k"))
