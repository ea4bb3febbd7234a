"""What a connection can turn on, such as CLIENT TRACKING, costs a plain GET under 1 % against the release in KV_RELEASED."""
import os
import re
import shutil
import subprocess

from rig import PATIENCE_S, Case, Wire, program

GETS = 2000


class Instructions(Case):
    listeners = ("redis",)

    def count(self, kvgate):
        """Count the instructions from a request's bytes to its reply's. Those of the store's client depend on timing, and are left out."""
        counts = self.work + "/counts"
        with subprocess.Popen(["valgrind", f"--log-file={self.work}/log", "--tool=callgrind", "--toggle-collect=server_connection_turn",
                               f"--callgrind-out-file={counts}", kvgate, "--redis=127.0.0.1:0", "--timeout=60s"], stdout=subprocess.PIPE, text=True) as gate:
            try:
                wire = Wire(gate.stdout.readline().split()[1])
                for _ in range(GETS):
                    self.assertEqual(wire("get", "key"), b"$value")
            finally:
                gate.terminate()
                gate.wait(PATIENCE_S)
        with open(counts) as file:
            return int(re.search(r"^summary: (\d+)", file.read(), re.M)[1]) / GETS

    def test_a_get_without_tracking_costs_what_it_did(self):
        released = os.environ["KV_RELEASED"] + "/bin/kvgate"
        if not os.path.exists(released) or not shutil.which("valgrind"):
            self.skipTest("this needs valgrind and the released programs")
        Wire(self.gate.redis)("set", "key", "value")
        before, now = self.count(released), self.count(program("kvgate"))
        print(f"instructions for a GET: {before:.0f} in the release, {now:.0f} now")
        self.assertGreater(before, 500)
        self.assertLess(now, 1.01 * before)
