"""A ledger in production: users that can only call, errors that can be found, and values that keep their form."""
import json
import os
import pathlib
import re
import subprocess
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import zmq

from rig import PATIENCE_S, Wire, kvctl, partition_metric, program, until
from test_calls import EXAMPLES, CallCase
from web import add_user

PROGRAM = """
function who() return kv.user() end
function leak(key) error("secret " .. kv.get(key)) end
function refuse(why) kv.refuse(why) end
function take() if not kv.get("job") then kv.wait("job") end kv.remove("job") return kv.user() end
function give() kv.put("job", 1) kv.signal("job") end
function echo(a) return a end
function odd() return {["\\0"] = 1} end
function busy(a) for _ = 1, a.rounds do end if a.logged then kv.ttl_ms("x") end end
function huge() return ("x"):rep(2000000) end
function names(options) local all = {} for i, row in ipairs(kv.list("d/", options)) do all[i] = row.name:sub(3) end return table.concat(all) end
function left(a) if a.put then kv.put(a.key, 1, a.put) end return kv.ttl_ms(a.key) end
"""
PLATFORM = {"borrow": ["{platform}fee", "{platform}sellers"]}


class Ledger(CallCase):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.load(PROGRAM)
        for name in "market", "bank":
            kvctl("procedures", "load", EXAMPLES / f"{name}.lua", "--timeout=60s")

    @staticmethod
    def stats(name):
        return next(row for row in json.loads(kvctl("procedures", "stats", "-o", "json"))["result"] if row["procedure"] == name)


class Secured(Ledger):
    cluster = (*Ledger.cluster, "--secure")

    @staticmethod
    def run_as(user, *words):
        identity = f"{os.environ['KV_CLUSTER']}/keys/user-{user}.pem"
        if not os.path.exists(identity):
            kvctl("keygen", "user", user)
        done = subprocess.run([program("kvctl"), "--identity", identity, "--timeout=30s", *words], capture_output=True, text=True)
        return done.returncode, (done.stdout or done.stderr).strip()


class Grants(Secured):
    def test_the_manuals_tenant_checks_out_and_can_do_nothing_else(self):
        kvctl("mput", "{platform}fee", 0, "{platform}sellers", 0)
        page = (EXAMPLES.parent / "guide/application.md").read_text()
        lua, shell, python = (page.split(f"```{language}\n")[1].split("```")[0] for language in ("lua", "sh", "python"))
        self.assertIn(lua, (EXAMPLES / "market.lua").read_text())
        said = subprocess.check_output(["bash", "-ec", shell], cwd=EXAMPLES.parents[1], text=True,
                                       env={**os.environ, "PATH": os.environ["KV_BIN"] + ":" + os.environ["PATH"]})
        self.assertEqual(said.splitlines()[-2:], ['{"by":"ann","cents":1999,"fee":60}', '{"cents":1999,"fees":60,"sales":1}'])
        kvctl("user", "password", "ann", input="secret\n")
        said = subprocess.check_output([sys.executable, "-Bc", python, self.started["http"]], text=True,
                                       env={**os.environ, "PASSWORD": "secret", "PYTHONPATH": str(EXAMPLES.parents[1] / "client/python")})
        self.assertEqual(said, python.split("# prints ")[1])
        order = ("market.checkout", '{"order":"o2","cents":1}', "--borrow", "{platform}fee")
        for words in (("put", "{ann}wallet", "9"), ("get", "{platform}fee"), ("put", "{platform}fee", "0"), ("lock", "{ann}wallet"),
                      ("call", "{ann}", "market.top_up", '{"cents":1}'), ("call", "{platform}", *order[:2]), ("call", "{bob}", *order),
                      ("call", "{ann}", *order, "--borrow", "{bob}wallet"), ("call", "{ann}", *order, "--try"), ("procedures", "stats"),
                      ("call", "{ann}", "bank.balance", '"{platform}fee"', "--read-only", "--borrow", "{platform}fee")):
            self.assertEqual(self.run_as("ann", *words)[0], 7, words)
        said = self.run_as("ann", "call", "{ann}", "market.report", "{}", "--read-only", "--borrow-read", "{platform}fee")[1]
        self.assertIn("a borrowed key is outside the user's prefixes, and no grant covers the call", said)
        self.assertEqual([kvctl("get", key) for key in ("{ann}wallet", "{platform}fee", "{platform}sellers")], ["3001", "60", "1939"])
        listed = next(user for user in json.loads(kvctl("user", "list", "-o", "json"))["users"] if user["name"] == "ann")
        self.assertEqual((listed["calls"], listed["borrows"]), (["market.checkout"], ["{platform}"]))
        self.assertRegex(kvctl("user", "list"), "ann .*market.checkout.*{platform}")
        self.assertIn("user add ann: reader, 1 prefixes, 1 prefixes to borrow, call market.checkout", kvctl("audit"))

    def test_the_books_balance_through_http_and_redis_while_a_tag_moves(self):
        kvctl("mput", "{platform}fee", 0, "{platform}sellers", 0)
        for name in "bob", "cat":
            add_user(name, "reader", "--prefix", "{%s}" % name, "--call", "market.checkout", "--borrow", "{platform}")
            kvctl("call", "{%s}" % name, "market.top_up", '{"cents":10000}')

        def by_http(order):
            fields = {"tag": "{bob}", "procedure": "market.checkout", "argument": {"order": order, "cents": 333}}
            return self.call(0, "", None, fields, user="bob", Idempotency_Key=str(order))[0]

        def by_redis():
            wire = Wire(self.gate.redis)
            wire("auth", "cat", "secret")
            loans = [word for key in PLATFORM["borrow"] for word in ("borrow", key)]
            return [wire("kv.call", "{cat}", "market.checkout", json.dumps({"order": order, "cents": 333}), *loans) for order in range(31)]

        with ThreadPoolExecutor(3) as pool:
            replies, statuses = pool.submit(by_redis), pool.map(by_http, range(31))
            for partition in 1, 2:
                kvctl("move", "--tag", "{platform}", "--to", partition, "--timeout=60s")
        self.assertEqual((sorted(statuses), replies.result()[-1]), ([200] * 30 + [409], b'-DECLINED {"code":"funds","missing":323}'))
        self.assertEqual(sum(int(kvctl("get", key)) for key in PLATFORM["borrow"]), 60 * 333)

    def test_a_whole_key_in_an_argument_drains_no_account(self):
        kvctl("put", "{fee}all", 500)
        add_user("eve", "reader", "--prefix", "{eve}", "--call", "bank.*", "--borrow", "{fee}all")
        for name, argument in ("transfer", '{"from":"{fee}all","to":"eve","amount":500}'), ("balance", '"{fee}all"'):
            self.assertEqual(self.run_as("eve", "call", "{eve}", "bank." + name, argument, "--borrow", "{fee}all")[0], 4)
        self.assertEqual(kvctl("get", "{fee}all"), "500")

    def test_only_a_grant_gets_refusals_but_no_text_of_an_error(self):
        kvctl("mput", "{a}s", 41, "{b}s", 42)
        add_user("gus", "writer", "--prefix", "{a}", "--call", "p.leak", "--borrow", "{b}s")
        self.assertEqual((self.call(1, "leak", "s", user="gus"), self.text), ((409, "first", "PROCEDURE_ERROR"), "p.lua:3: secret 41"))
        for fields in {"borrow": ["{b}s"]}, {"borrow_read": ["{b}s"], "read_only": True}:
            self.assertEqual(self.call(0, "leak", "{b}s", fields, user="gus")[2], "PROCEDURE_ERROR")
            self.assertNotIn("secret", self.text)
        self.assertEqual(self.stats("p.leak")["last_error"], "p.lua:3: secret 42")
        add_user("gus", "reader", "--prefix", "{a}", "--call", "p.*")
        for number, mark in (1, "repeat"), (2, "first"), (2, "repeat"), (0, ""):
            self.assertEqual(self.call(number, "leak", "s", user="gus"), (409, mark, "PROCEDURE_ERROR"))
            self.assertNotIn("secret", self.text)
        self.assertEqual((self.call(0, "refuse", "no", user="gus")[2], self.text), ("DECLINED", "no"))
        self.assertEqual([self.call(0, "who?", user="gus")[0], self.call(0, "", None, {"procedure": "pp.who"}, user="gus")[0]], [403, 403])

    def test_each_call_of_a_batch_has_its_own_user(self):
        names = ["ida", "j" * 64]
        add_user(names[0], "writer")
        add_user(names[1], "reader", "--prefix", "{a}", "--call", "p.who", "--borrow", "{b}")
        cases = [(name, fields) for name in names for fields in ({}, {"read_only": True}, {"borrow": ["{b}x"]}, {"wait_ms": 1})] * 10
        with ThreadPoolExecutor(16) as pool:
            seen = list(pool.map(lambda case: self.call(0, "who", None, case[1], user=case[0])[2], cases))
        self.assertEqual(seen, [json.dumps(name) for name, _ in cases])

    def test_a_grant_serves_c_procedures(self):
        subprocess.run(["install", "-D", "-t", os.environ["KV_CLUSTER"] + "/procedures", program("procedures/examples.so")], check=True)
        kvctl("procedures", "use", "examples", "--timeout=60s")
        kvctl("put", "{c}ann", 9)
        add_user("carl", "reader", "--prefix", "{c}", "--call", "transfer")
        self.assertEqual([self.run_as("carl", "call", "{c}", *words)[0] for words in (("transfer", "ann bob 5"), ("give", "x"))], [0, 7])
        self.assertEqual((kvctl("get", "{c}bob"), self.stats("transfer")["calls"]), ("5", 1))
        self.assertNotIn("carl", self.admin("procedures", "use", "examples")[1])
        self.assertIn("'transfer' of the user carl", self.admin("procedures", "drop", "examples")[1])

    def test_what_is_no_grant_is_refused(self):
        many = [word for i in range(17) for word in ("--call", f"p.f{i}")]
        for words in (["--call", "*"], ["--call", "p.a*"], ["--call", "p.who?"], ["--call", "p.a,p.b"], ["--call", ""], ["--borrow", "{b}"], many,
                      ["--call", "p.*", "--borrow", "fee"], ["--call", "p.*", "--borrow", "{b}*"], ["--call", "p.*", "--borrow", "{b}x,{b}y"]):
            self.assertEqual(self.run_as("admin", "user", "add", "nobody", "--role", "reader", "--prefix={a}", *words)[0], 2, words)

    def test_a_grant_needs_a_prefix_that_covers_a_tag(self):
        for prefixes, code in (([], 2), (["--all-keys"], 2), (["--prefix=a"], 2), (["--prefix={a}x"], 2), (["--prefix={}"], 2),
                               (["--prefix=a", "--prefix={"], 0)):
            self.assertEqual(self.run_as("admin", "user", "add", "wide", "--role", "reader", "--call=p.who", *prefixes)[0], code, prefixes)

    def test_user_add_says_that_it_has_replaced_grants(self):
        said = [kvctl("user", "add", "rita", "--role=reader", "--prefix={a}", *words, stderr=subprocess.STDOUT) for words in (["--call=p.who"], [], [])]
        self.assertEqual(["former grants" in text for text in said], [False, True, False])

    def admin(self, *words, **options):
        done = subprocess.run([program("kvctl"), "--timeout=60s", *words], capture_output=True, text=True, **options)
        return done.returncode, done.stderr

    def grants_of(self, name):
        return next(user["calls"] for user in json.loads(kvctl("user", "list", "-o", "json"))["users"] if user["name"] == name)

    def test_grants_and_programs_look_at_each_other(self):
        def load(source):
            return self.admin("procedures", "load", "-", "--name=shop", input=source)

        def dead_grants():
            findings = json.loads(kvctl("doctor", "-o", "json", "--timeout=60s", check=False))["result"]
            return [row["verdict"] for row in findings if row.get("kind") == "dead_grant" and "sam" in row["finding"]]

        add = ("user", "add", "sam", "--role=reader", "--prefix={s}")
        self.addCleanup(kvctl, "user", "remove", "sam")
        self.assertRegex(str(self.admin(*add, "--call=shop.buy")), "^.0.*'shop.buy' opens nothing")
        self.assertNotIn("grant", load("function buy() end function credit() end")[1])
        self.assertRegex(str(self.admin(*add, "--call=shop.bye")), "^.2.*no procedure .?'shop.bye.*buy credit")
        for typo in "shpo.buy", "buy", "shop", "shop:buy", ".buy":
            self.assertRegex(str(self.admin(*add, f"--call={typo}")), "^.2.*would replace the working grant")
        self.assertEqual((self.grants_of("sam"), dead_grants()), (["shop.buy"], []))
        self.assertRegex(str(self.admin(*add, "--call=shop.buy", "--call=buy")), "^.0.*opens nothing.*PROGRAM.FUNCTION")
        self.assertIn("call shop.buy shop.credit", self.admin(*add, "--call=shop.*")[1])
        self.assertNotIn("warning", self.admin(*add, "--call=shop.buy")[1])
        self.assertIn("'shop.buy' of the user sam", load("function sell() end")[1])
        until(lambda: dead_grants() == ["warning"])
        self.assertEqual(self.admin(*add, "--call=shop.buy", "--call=shop.sell")[0], 0)
        self.assertIn("'shop.sell' of the user sam", self.admin("procedures", "drop", "shop")[1])

    def test_a_new_password_ends_no_grant(self):
        add = ("user", "add", "pat", "--role=reader", "--prefix={a}")
        kvctl(*add, "--call=p.who")
        for password in "first", "secret", "secret":
            self.assertIn("the grants stay", self.admin(*add, "--password", input=password)[1])
        self.assertEqual((self.call(0, "who", "", user="pat")[0], self.grants_of("pat")), (200, ["p.who"]))
        self.assertEqual((self.admin(*add, "--prefix={b}", "--password", input="third")[0], self.grants_of("pat")), (2, ["p.who"]))
        self.assertEqual((self.admin(*add)[0], self.grants_of("pat")), (0, []))

    def test_a_caller_without_a_user_is_not_nil(self):
        said = kvctl("call", "{a}", "p.who", f"--identity={os.environ['KV_CLUSTER']}/keys/node-1.pem", check=False, stderr=subprocess.STDOUT)
        self.assertRegex(said, "PROCEDURE_ERROR.*as a user")


class Lasting(Secured):
    def wait_as(self, pool, user):
        before = self.stats("p.take")["total_ms"]
        waiter = pool.submit(self.run_as, user, "call", "{a}", "p.take", "--wait", "60s")
        until(lambda: self.stats("p.take")["total_ms"] > before)
        return waiter

    def test_a_waiting_call_keeps_its_user_through_a_restart_and_ends_with_its_grant(self):
        add_user("wes", "reader", "--prefix", "{a}", "--call", "p.take")
        self.assertEqual(self.run_as("wes", "call", "{a}", "p.take")[0], 4)
        with ThreadPoolExecutor(1) as pool:
            waiter = self.wait_as(pool, "wes")
            kvctl("user", "add", "wes", "--role", "reader", "--prefix", "{a}", "--call", "p.who")
            kvctl("call", "{a}", "p.give")
            self.assertNotEqual(waiter.result(PATIENCE_S)[0], 0)
            self.assertEqual(kvctl("call", "{a}", "p.take"), '"admin"')
            kvctl("user", "add", "wes", "--role", "reader", "--prefix", "{a}", "--call", "p.take")
            waiter = self.wait_as(pool, "wes")
            kvctl("checkpoint")
            kvctl("cluster", "restart", 1, "--timeout=60s")
            kvctl("call", "{a}", "p.give", "--timeout=60s")
            self.assertEqual(waiter.result(PATIENCE_S), (0, '"wes"'))

    def test_grants_reach_a_restored_cluster_and_a_standby(self):
        def grants(cluster):
            return [user["calls"] for user in json.loads(kvctl("user", "list", "-o", "json", "--cluster", cluster))["users"] if user["name"] == "bea"]

        copy, standby = self.work + "/copy", self.work + "/standby"
        add_user("bea", "reader", "--prefix", "{a}", "--call", "p.who")
        kvctl("backup", self.work + "/backup")
        for cluster, words in (copy, ("restore", self.work + "/backup")), (standby, ("cluster", "start", "--secure")):
            self.addCleanup(kvctl, "cluster", "destroy", "--dir", cluster)
            kvctl(*words, "--dir", cluster, "--nodes", 1, "--timeout=60s")
        self.assertEqual(grants(copy), [["p.who"]])
        source = os.environ["KV_CLUSTER"]
        kvctl("keep-history", "", "--for", "1h")
        self.addCleanup(kvctl, "keep-history", "", "--off", "--yes")
        for calls in ["p.who"], ["p.*", "bank.transfer"], []:
            kvctl("user", "add", "bea", "--role", "reader", "--prefix", "{a}", *(f"--call={name}" for name in calls))
            kvctl("mirror", source, "--cluster", standby, "--once", "--yes", f"--source-identity={source}/keys/user-admin.pem", "--timeout=60s")
            self.assertEqual(grants(standby), [calls])

    def test_a_mirror_of_a_prefix_advises_no_grant_beyond_it(self):
        source, standby = os.environ["KV_CLUSTER"], self.work + "/partial"
        self.addCleanup(kvctl, "cluster", "destroy", "--dir", standby)
        kvctl("cluster", "start", "--secure", "--dir", standby, "--nodes", 1, "--timeout=60s")
        for name, here, there in (("inside", "--call=p.who", ""), ("lender", "--call=p.who --borrow={b}", ""), ("shared", "--call=p.who", "--prefix={z}"),
                                  ("owner", "", "--prefix={z} --call=z.pay")):
            kvctl("user", "add", name, "--role=reader", "--prefix={m}", *here.split())
            self.addCleanup(kvctl, "user", "remove", name)
            kvctl("user", "add", name, "--role=reader", "--prefix={m}", *there.split(), "--cluster", standby)
        kvctl("keep-history", "{m}", "--for", "1h")
        self.addCleanup(kvctl, "keep-history", "{m}", "--off", "--yes")
        kvctl("mirror", source, "--prefix={m}", "--cluster", standby, "--once", "--yes", f"--source-identity={source}/keys/user-admin.pem", "--timeout=60s")
        said = kvctl("mirror", "--cluster", standby, check=False, stderr=subprocess.STDOUT)
        self.assertEqual((re.findall(r"user add '(inside|lender|shared|owner)'", said), said.count("by hand")), (["inside"], 3), said)

    def test_the_audit_log_names_each_change(self):
        for words, entry in ((["freeze", "{z}"], "freeze"), (["freeze", "{z}", "--off"], "thaw"), (["keep-history", "z/", "--for=1h"], "keep-history"),
                             (["procedures", "mode", "{z}", "order"], "procedures mode"), (["rebalance", "off"], "rebalance off"),
                             (["rebalance", "keys"], "rebalance keys"), (["rebalance", "on"], "rebalance on"),
                             (["move", "--tag", "{z}", "--to", 2], "move --tag"), (["partition", "add"], "partition add")):
            before = len(json.loads(kvctl("audit", "-o", "json"))["audit"])
            kvctl(*words, "--timeout=60s")
            entries = [part for row in json.loads(kvctl("audit", "-o", "json"))["audit"][before:] for part in row["what"].split(", ")]
            self.assertIn(entry, entries)
        self.assertNotRegex(kvctl("audit"), "directory|{z}")


class Errors(Ledger):
    def test_each_call_counts_once_and_only_the_command_shows_a_text(self):
        kvctl("mput", "{a}s", 41, "{b}s", 42)
        for number, fields in (1, {}), (1, {}), (0, {"borrow": ["{b}s"]}), (0, {"read_only": True}), (0, {"wait_ms": 1}):
            self.assertEqual(self.call(number, "leak", "s", fields)[2], "PROCEDURE_ERROR")
        for number in 2, 2, 0:
            self.assertEqual(self.call(number, "refuse", "no")[2], "DECLINED")
        self.assertEqual([self.call(0, name)[2] for name in ("huge", "who", "absent")], ["TOO_LARGE", "null", "UNSUPPORTED"])
        monitor = json.loads(kvctl("status", "-o", "json"))["nodes"][0]["monitor"]
        page = urllib.request.urlopen(monitor + "/status.json").read().decode()
        for name, counts in ("p.leak", [4, 0, 4]), ("p.refuse", [2, 2, 0]), ("p.huge", [1, 0, 1]), ("p.who", [1, 0, 0]):
            shown = next(row for row in json.loads(page)["tables"]["procedures"] if row["procedure"] == name)
            for field, count in zip(("calls", "refusals", "errors"), counts):
                metric = partition_metric(f"kv_procedure_{field}_total", f'"{name}"')
                self.assertEqual((self.stats(name)[field], shown[field], metric), (count,) * 3, (name, field))
        self.assertEqual([self.stats(name)["last_error"] for name in ("p.leak", "p.refuse")], ["p.lua:3: secret 41", None])
        self.assertNotIn("p.absent", kvctl("procedures", "stats"))
        log = "".join(path.read_text() for path in pathlib.Path(os.environ["KV_CLUSTER"]).rglob("*log") if path.is_file())
        self.assertIn("p.leak", log)
        self.assertNotIn("secret", log + page + urllib.request.urlopen(monitor + "/metrics").read().decode())

    def test_names_beyond_the_limit_share_a_row(self):
        self.addCleanup(self.load, PROGRAM)
        self.addCleanup(kvctl, "cluster", "restart", 1, "--timeout=60s")
        self.load("".join(f"function f{i}() end\n" for i in range(300)))
        kvctl("pipe", input="".join('{"op":"call","tag":"{a}","procedure":"p.f%d"}\n' % i for i in range(300)))
        rows = json.loads(kvctl("procedures", "stats", "-o", "json"))["result"]
        counted = sum(row["calls"] for row in rows if row["procedure"].startswith(("p.f", "(others)")))
        self.assertEqual((len(rows), counted), (257, 300))

    def test_a_slow_call_has_its_procedure_and_its_run_is_execution(self):
        kvctl("log", "--slow", "20ms")
        for argument, fields in ({}, {}), ({}, {"borrow": ["{0}x"]}), ({}, {"read_only": True}), ({}, {"wait_ms": 1}), ({"logged": True}, {}):
            began, before = time.time(), sum(row["total_ms"] for row in json.loads(kvctl("procedures", "stats", "-o", "json"))["result"])
            self.assertEqual(self.call(0, "busy", {"rounds": 30000000, **argument}, fields)[0], 200)
            ran = sum(row["total_ms"] for row in json.loads(kvctl("procedures", "stats", "-o", "json"))["result"]) - before
            rows = [row for row in json.loads(kvctl("slow", "-o", "json"))["result"] if row["time_us"] > 1e6 * began and row["procedure"]]
            self.assertEqual([rows[-1][field] for field in ("command", "key", "procedure")], ["call", "{a}", "p.busy"])
            self.assertGreater(sum(row["execution_ms"] for row in rows), 0.8 * ran, (fields, rows))


class Values(Ledger):
    listeners = ("redis", "http", "zeromq")

    def test_json_goes_both_ways_as_it_is(self):
        head = '{"id":[1,{"argument":[2]}],"op":"call","tag":"{a}","procedure":"p.%s","\\u0061rgument": %s ,"keys":["k"]}'
        socket = self.enterContext(self.enterContext(zmq.Context()).socket(zmq.REQ))
        socket.rcvtimeo, socket.linger = 1000 * PATIENCE_S, 0
        socket.connect(self.gate.zeromq)
        for name, field, value in (("echo", "result", '{"a":0.1,"b":9223372036854775807,"c":"],\\""}'), ("echo", "result", "[]"),
                                   ("echo", "result", '["%s"]' % ("x" * 300000)), ("refuse", "why", '{"missing":0.1}')):
            line = head % (name, value)
            socket.send_string(line)
            connection = self.send("GET", "/")
            connection.getresponse().read()
            connection.request("POST", "/v1/call", line, {"Content-Type": "application/json"})
            for answer in connection.getresponse().read().decode(), socket.recv_string(), kvctl("pipe", input=line, check=False):
                self.assertTrue(f'"{field}":{value},' in answer, answer[:300])
        self.assertEqual(self.call(0, "echo", None, {"argument": {"hex": "31"}})[2], "1")
        self.assertEqual(self.call(0, "echo", None, {"argument": 1})[0], 400)
        self.assertEqual(self.call(0, "odd", None, {"argument": {}})[2], {"\0": 1})

    def test_only_a_table_is_marked_as_json_also_in_a_repeat(self):
        for number, why in enumerate(({"a": 1}, '{"a":1}'), 1):
            body = {"tag": "{a}", "procedure": "p.refuse", "argument": json.dumps(why)}
            for query in "", *[f"?once={self.slot}.{number}"] * 2:
                answer = self.expect(409, "POST", "/v1/call" + query, body)
                self.assertEqual((answer["error"], answer["why"], "why_is_json" in answer), ("DECLINED", '{"a":1}', number == 1))

    def test_a_listing_stops_before_a_name_in_its_direction(self):
        kvctl("mput", *[word for name in "abcde" for word in ("{a}d/" + name, 1)])
        for options, names in (({"before": "d/c"}, "ab"), ({"after": "d/a", "before": "d/dd"}, "bcd"), ({"before": "z"}, "abcde"), ({"before": ""}, ""),
                               ({"after": "d/d", "before": "d/b"}, ""), ({"reverse": True, "before": "d/c"}, "ed"), ({"before": "d/d", "limit": 1}, "a"),
                               ({"reverse": True, "after": "d/e", "before": "d/a"}, "dcb"), ({"reverse": True, "before": ""}, "edcba")):
            self.assertEqual(self.call(0, "names", options)[2], json.dumps(names), options)

    def test_a_rows_time_left_follows_plain_puts_and_the_calls_own(self):
        def left(put=None, **more):
            return json.loads(self.call(0, "left", {"key": key, "put": put}, {"borrow": ["{b}t"], **more} if key == "{b}t" else more)[2])

        for key in "{a}t", "{b}t":
            self.assertIsNone(left())
            kvctl("put", key, 1, "--ttl", "10m")
            for seen in left(), left(read_only=True), left({"keep_ttl": True}):
                self.assertAlmostEqual(seen, 570000, delta=31000)
            self.assertEqual(left({"ttl_ms": 90000}), 90000)
            self.assertAlmostEqual(left(), 60000, delta=30000)
            self.assertEqual([left({}), left(), left({"keep_ttl": True})], [None] * 3)
