"""A page of SCAN in a script covers only that page, at any number of keys."""
from concurrent.futures import ThreadPoolExecutor

from rig import Case, Wire, client, kvctl, pack

PAGE = "return redis.call('scan', ARGV[1], 'match', ARGV[2])"
# Rspamd's expiry keeps its cursor in this way.
STEP = """local page = redis.call('scan', tonumber(redis.call('get', 'cursor') or 0), 'match', 'RS*_*', 'count', 1000)
redis.call('set', 'cursor', tostring(tonumber(page[1])))
return page"""
LOOP = """local function list(pattern)
    local cursor, all = '0', {}
    repeat
        local page = redis.call('scan', cursor, 'match', pattern)
        for _, key in ipairs(page[2]) do all[#all + 1] = key end
        cursor = page[1]
    until cursor == '0'
    return all
end
"""
TOKENS = [b"RS_%05d" % i for i in range(12500)]


class Pages(Case):
    has_passwords = True
    listeners = ("redis",)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.redis = client(cls.gate.redis)
        cls.redis.mset(dict.fromkeys(TOKENS, 1))

    def test_a_stored_cursor_goes_through_all_keys_at_any_gateway(self):
        gates = [self.redis, client(self.another_gate("--timeout=30s").redis)]
        self.redis.delete("cursor")
        pages = [gates[i % 2].eval(STEP, 0) for i in range(13)]
        self.assertEqual(pages[-1][0], b"0")
        self.assertTrue([key for _, keys in pages for key in keys] == TOKENS)

    def test_an_unknown_cursor_or_one_of_0_8_begins_again(self):
        first = self.redis.eval(PAGE, 0, 0, "RS*")
        for cursor in (1, int(first[0]) ^ (1 << 30), 1801439850948198):
            self.redis.set("cursor", cursor)
            self.assertEqual(self.redis.eval(STEP, 0)[0], first[0])

    def test_a_page_does_not_depend_on_the_keys_of_other_pages(self):
        cursor = self.redis.eval(PAGE, 0, 0, "RS*")[0]
        for key in (TOKENS[999], TOKENS[2000]):
            self.addCleanup(self.hold(key))
        self.assertTrue(self.redis.eval(PAGE, 0, cursor, "RS*")[1] == TOKENS[1000:2000])

    def test_only_matches_count_towards_a_page(self):
        own, locks = client(self.gate.redis, db=3), [b"u:%d:lock" % i for i in range(5)]
        own.mset(dict.fromkeys(TOKENS[:3000] + locks, 1))
        self.assertEqual(own.eval(PAGE, 0, 0, "*:lock"), [b"0", locks])
        self.assertTrue(own.eval(PAGE, 0, 0, "*_00*") == [b"0", TOKENS[:1000]])
        self.assertEqual(self.redis.eval(PAGE, 0, 0, "RS_0*9999"), [b"0", [TOKENS[9999]]])

    def test_a_page_with_few_matches_ends_after_10000_keys(self):
        cursor, keys = self.redis.eval(PAGE, 0, 0, "RS*000")
        self.assertEqual(keys, TOKENS[:10000:1000])
        self.assertEqual(self.redis.eval(PAGE, 0, cursor, "RS*000"), [b"0", TOKENS[10000::1000]])

    def test_a_count_above_10000_gives_all_keys_or_an_error(self):
        script = "return #redis.call('scan', 0, 'match', ARGV[1], 'count', 10001)[2]"
        self.assertEqual(self.redis.eval(script, 0, "RS_0*"), 10000)
        self.assertRaisesRegex(Exception, "at most 10000 keys", self.redis.eval, script, 0, "RS*")

    def test_a_cursor_is_refused_outside_scripts_with_that_cause(self):
        self.assertRaisesRegex(Exception, "only in scripts", self.redis.scan, self.redis.eval(PAGE, 0, 0, "RS*")[0])

    def test_a_loop_covers_up_to_10000_keys(self):
        self.assertEqual(self.redis.eval(LOOP + "return {#list('RS_0*'), #redis.call('keys', 'RS_0*'), #list('RS_01*')}", 0), [10000, 10000, 1000])
        self.assertEqual(self.redis.eval(LOOP + "local n = 0 for i = 10, 59 do n = n + #list('RS_0' .. i .. '*') end return n", 0), 5000)
        self.assertRegex(Wire(self.gate.redis)("eval", LOOP + "return #list('RS*')", 0), b"^-ERR .* at most 10000 keys")

    def test_the_scripts_own_writes_show_once_on_their_pages(self):
        own, keys = client(self.gate.redis, db=1), [b"w%04d" % i for i in range(2500)]
        own.mset(dict.fromkeys(keys, 1))
        found = own.eval(LOOP + "redis.call('del', 'w0000') redis.call('mset', 'w', 1, 'w1000', 2, 'w1000x', 1, 'wz', 1) return list('*')", 0)
        self.assertTrue(sorted(found) == sorted(keys[1:] + [b"w", b"w1000x", b"wz"]))

    def test_a_reader_with_a_prefix_has_cursors_but_no_other_keys(self):
        kvctl("user", "add", "ann", "--role=reader", "--prefix=RS_1", "--password", "--yes", input="a long secret\n")
        client(self.gate.redis, db=2).mset(dict.fromkeys(TOKENS[9900:11500], 1))
        for database in (0, 2):
            ann = client(self.gate.redis, db=database, username="ann", password="a long secret")
            cursor = ann.eval_ro(PAGE, 0, 0, "RS_1*")[0]
            self.assertEqual(ann.eval_ro(PAGE, 0, cursor, "RS_1*")[1][0], TOKENS[11000])
            self.assertRaisesRegex(Exception, "prefixes", ann.eval_ro, PAGE, 0, 0, "RS*")

    def test_a_page_in_the_middle_is_atomic_with_its_script(self):
        """Each script adds a key that is named by the number of keys that it has found, so a stale page loses one."""
        script = "local n = #redis.call('scan', ARGV[1], 'match', 'n*:*')[2] redis.call('set', 'n1500:' .. n .. ':' .. ARGV[2], 1) return n"

        def add(address):
            wire, counts = Wire(address), []
            while len(counts) < 10:
                reply = wire("eval", script, 0, cursor, address)
                counts += [] if reply.startswith(b"-TRYAGAIN") else [int(reply[1:])]
            return counts

        self.redis.mset({f"n{i:04}": 1 for i in range(3000)})
        cursor = self.redis.eval(PAGE, 0, 0, "n*")[0]
        counts = ThreadPoolExecutor(2).map(add, [self.gate.redis, self.another_gate("--timeout=30s").redis])
        self.assertEqual(sorted(sum(counts, [])), list(range(20)))

    def test_a_script_cannot_use_cursors_without_bound(self):
        self.assertRegex(Wire(self.gate.redis)("eval", "for i = 1, 501 do redis.call('scan', i, 'match', 'none*') end", 0), b"^-ERR .* 500 cursors")

    def test_a_login_may_end_while_its_script_waits_for_a_cursor(self):
        wire, release = Wire(self.gate.redis), self.hold(b"\0kvgate\0cursor\0s777".hex(), "--encoding=hex")
        self.addCleanup(release)
        kvctl("user", "add", "bea", "--role=writer", "--password", "--yes", input="a long secret\n")
        wire("auth", "bea", "a long secret")
        wire("eval", "return", 0)
        wire.send(pack("ping") + pack("eval", PAGE, 0, 777, "none*"))
        wire.read()
        kvctl("user", "remove", "bea")
        self.assertRegex(wire.read(), b"^-TRYAGAIN")
        self.assertTrue(self.redis.ping())
