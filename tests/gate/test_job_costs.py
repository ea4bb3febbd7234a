"""A BullMQ job takes few ordered commands. A command counts once in each partition that orders it."""
import os
import subprocess

from rig import PATIENCE_S, Case, partition_metric, place

JOBS = 1000


class JobCosts(Case):
    cluster = ("--nodes", 3, "--partitions", 2)
    listeners = ("redis",)

    def commands_per_job(self, workers, *addresses):
        before = partition_metric("kv_group_commands_total")
        words = [os.environ.get("KV_JOB_LOAD", "backlog"), JOBS, workers, *(place(address)[1] for address in addresses)]
        subprocess.run(["node", os.path.join(os.path.dirname(__file__), "apps", "jobs.js"), *map(str, words)], check=True, timeout=3 * PATIENCE_S)
        commands = (partition_metric("kv_group_commands_total") - before) / JOBS
        print(f"{workers} workers, {len(addresses)} gateways: {commands:.1f} commands per job")
        return commands

    def test_eight_workers(self):
        self.assertLess(self.commands_per_job(8, self.started["redis"]), 3.5)

    def test_one_worker(self):
        self.assertLess(self.commands_per_job(1, self.started["redis"]), 5.5)

    def test_eight_workers_at_two_gateways(self):
        self.assertLess(self.commands_per_job(8, self.started["redis"], self.another_gate("--paging=on").redis), 10)
