"""A command that has to lock its keys can still delete one that lives outside its home partition."""
import threading
from concurrent.futures import ThreadPoolExecutor

from rig import Case, client, kvctl, partition_metric, until

# It computes for so long that the other gateway's pushes fail every round without a lock.
SLOW_RENAME = "redis.call('llen', KEYS[1]) for i = 1, 2000000 do end return redis.call('rename', KEYS[1], KEYS[2])"


def locks_taken():
    return partition_metric("kv_command_duration_seconds_count", 'command="lock"')


class Placed(Case):
    cluster = ("--nodes", 1, "--partitions", 2)
    listeners = ("redis",)

    def rename_while_busy(self, key):
        pusher, renamer = client(self.gate.redis), client(self.another_gate("--timeout=30s", listeners=self.listeners).redis)
        done = threading.Event()
        names = []

        def push():
            count = 0
            while not done.is_set():
                pusher.rpush(key, count)
                count += 1
            return count

        def is_renamed_under_a_lock(partition):  # a round needs none while the pusher is stalled
            until(lambda: renamer.exists(key))
            kvctl("move", key, "--to", partition, "--timeout=30s")
            names.append(f"{key}:{len(names)}")
            before = locks_taken()
            self.assertEqual(renamer.eval(SLOW_RENAME, 2, key, names[-1]), b"OK")
            return locks_taken() > before

        with ThreadPoolExecutor(1) as pool:
            pushed = pool.submit(push)
            try:
                for partition in (1, 2):  # at most one of them is the key's home
                    until(lambda: is_renamed_under_a_lock(partition))
            finally:
                done.set()
        items = [int(item) for name in (*names, key) for item in renamer.lrange(name, 0, -1)]
        self.assertEqual(items, list(range(pushed.result())))

    def test_a_busy_list_that_was_moved_is_renamed_also_after_a_partition_was_added(self):
        self.hold("other")()  # a command has its metric from its first use
        self.rename_while_busy("before")
        kvctl("partition", "add", "--yes", "--timeout=120s")
        self.rename_while_busy("after")
