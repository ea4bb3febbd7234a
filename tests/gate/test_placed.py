"""A command that has to lock its keys can still delete one that lives outside its home partition."""
import threading
from concurrent.futures import ThreadPoolExecutor

from rig import Case, client, kvctl, until

# It computes for so long that the other gateway's pushes fail every round without a lock.
SLOW_RENAME = "redis.call('llen', KEYS[1]) for i = 1, 2000000 do end return redis.call('rename', KEYS[1], KEYS[2])"


class Placed(Case):
    cluster = ("--nodes", 1, "--partitions", 2)
    listeners = ("redis",)

    def rename_while_busy(self, key):
        pusher, renamer = client(self.gate.redis), client(self.another_gate("--timeout=30s", listeners=self.listeners).redis)
        done = threading.Event()

        def push():
            count = 0
            while not done.is_set():
                pusher.rpush(key, count)
                count += 1
            return count

        with ThreadPoolExecutor(1) as pool:
            pushed = pool.submit(push)
            try:
                for partition in (1, 2):  # at most one of them is the key's home
                    until(lambda: renamer.exists(key))
                    kvctl("move", key, "--to", partition, "--timeout=30s")
                    self.assertEqual(renamer.eval(SLOW_RENAME, 2, key, f"{key}:{partition}"), b"OK")
            finally:
                done.set()
        items = [int(item) for name in (f"{key}:1", f"{key}:2", key) for item in renamer.lrange(name, 0, -1)]
        self.assertEqual(items, list(range(pushed.result())))

    def test_a_busy_list_that_was_moved_is_renamed_also_after_a_partition_was_added(self):
        self.rename_while_busy("before")
        kvctl("partition", "add", "--yes", "--timeout=120s")
        self.rename_while_busy("after")
