"""A gateway of the release in KV_RELEASED beside those of this version."""
import os
import unittest
from unittest import mock

from rig import Case, Wire, until


@unittest.skipUnless(os.path.exists(os.environ.get("KV_RELEASED", "") + "/built"), "the release is not built; that needs a clone with history")
class BesideRelease(Case):
    def test_an_older_gateway_sees_all_plain_channels_and_no_sharded_one(self):
        with mock.patch.dict(os.environ, KV_BIN=os.environ["KV_RELEASED"] + "/bin"):
            old = self.another_gate("--timeout=30s")
        asker, subscriber, wire = Wire(old.redis), Wire(old.redis), Wire(self.gate.redis)
        subscriber("psubscribe", "*")
        listeners = [Wire(self.gate.redis), Wire(self.started["redis"])]
        for listener in listeners:
            listener("ssubscribe", "sharded")
            listener("subscribe", "plain")
        until(lambda: asker("pubsub", "numsub", "plain")[2] == b":2")
        self.assertEqual([asker("pubsub", "channels"), asker("pubsub", "numpat")], [[b"*", b"$plain"], b":1"])
        wire("eval", "for i = 1, 4 do redis.call(i % 2 == 0 and 'publish' or 'spublish', 'news', i) end", 0)
        wire("publish", "news", 5)
        self.assertEqual([subscriber.read()[-1] for _ in range(3)], [b"$2", b"$4", b"$5"])
