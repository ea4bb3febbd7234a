"""CLIENT TRACKING costs a connection that does not use it under 1 % of the instructions of a GET."""
import re
import shutil
import subprocess

from rig import PATIENCE_S, Case, Wire, program

GETS = 2000


class Instructions(Case):
    listeners = ("redis",)

    def count(self, function):
        """Return the instructions for one GET within the functions of this pattern, with all that they call."""
        counts = self.work + "/counts"
        with subprocess.Popen(["valgrind", f"--log-file={self.work}/log", "--tool=callgrind", f"--toggle-collect={function}",
                               f"--callgrind-out-file={counts}", program("kvgate"), "--redis=127.0.0.1:0", "--timeout=60s"],
                              stdout=subprocess.PIPE, text=True) as gate:
            try:
                wire = Wire(gate.stdout.readline().split()[1])
                for _ in range(GETS):
                    self.assertEqual(wire("get", "key"), b"$value")
            finally:
                gate.terminate()
                gate.wait(PATIENCE_S)
        with open(counts) as file:
            return int(re.search(r"^summary: (\d+)", file.read(), re.M)[1]) / GETS

    def test_tracking_that_is_off_costs_a_get_under_one_percent(self):
        if not shutil.which("valgrind"):
            self.skipTest("valgrind is not installed")
        Wire(self.gate.redis)("set", "key", "value")
        tracking, whole = self.count("server_tracking_*"), self.count("ev_run")
        print(f"instructions for a GET: {whole:.0f}, of which tracking takes {tracking:.0f}")
        self.assertGreater(tracking, 0)
        self.assertLess(tracking, 0.01 * whole)
