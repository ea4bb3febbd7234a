"""Locks on other keys do not starve a move. [oracle_gap.h, LG7]"""
import concurrent.futures
import itertools
import threading

from test_gaps import Overlaps


class StrangersLocks(Overlaps):
    def test_a_tag_moves_although_locks_on_other_keys_are_always_about_to_expire(self):
        def let_locks_expire():
            for number in itertools.takewhile(lambda _: not done.wait(0.3), itertools.count()):
                self.post(f"stranger/{number}", ttl=1 + number % 2 * 3)

        done = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            stranger = thread.submit(let_locks_expire)
            try:
                self.move_beside([(lambda key: self.post(key, wait_ms=100000), self.unlock)] * 4, 6)
            finally:
                done.set()
            stranger.result()
