"""The console in Chromium, by clicking and typing."""
import base64
import contextlib
import http.client
import http.server
import json
import threading
import urllib.parse
import urllib.request

from browser import CONTROL, SHIFT, Browser
from rig import SOURCE, Case, ask, fetch, fetch_json, kill, kvctl, metrics, restart, run, until

MARKUP = '<img src=x onerror="document.title=1"><script>alert(1)</script>&amp;'


class Proxy(http.server.BaseHTTPRequestHandler):
    """It serves a gateway under /kv/, with another Host. Any other path is an empty page.

    The answer to a write waits for `released`. The next `refusals` PUTs are refused as by a busy gateway."""

    def relay(self):
        if not self.path.startswith("/kv/"):
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n<title>other</title>")
            return
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.command == "PUT" and self.server.refusals > 0:
            self.server.refusals -= 1
            self.wfile.write(b'HTTP/1.0 503 Service Unavailable\r\nKv-Gate: 0\r\n\r\n{"error": "BUSY", "text": "busy"}')
            return
        connection = http.client.HTTPConnection(self.server.gateway)
        connection.request(self.command, self.path[len("/kv"):], body or None, {k: v for k, v in self.headers.items() if k != "Host"})
        self.server.paths.append(self.path)
        with connection.getresponse() as answer:
            if self.command != "GET" and "/where" not in self.path:
                self.server.released.wait()
            if self.command == "PUT" and self.server.answers_to_lose > 0:
                self.server.answers_to_lose -= 1
                self.send_error(502)
                return
            self.send_response(answer.status)
            for name, value in answer.getheaders():
                if name not in ("Transfer-Encoding", "Connection"):
                    self.send_header(name, value)
            self.end_headers()
            while piece := answer.read1():
                self.wfile.write(piece)

    do_GET = do_PUT = do_POST = do_DELETE = relay

    def log_message(self, *_):
        pass


class Console(Case):
    def begin(self, *options):
        self.gate = ask("cluster", "start", "--nodes", 1, *options)["gate"]
        self.browser = Browser(self)

    def open(self, key=None, address=None):
        return self.browser.open((address or self.gate["console"]) + ("" if key is None else "#key=" + urllib.parse.quote(key)))

    def proxy(self):
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy)
        server.gateway, server.paths, server.answers_to_lose = self.gate["http"][len("http://"):], [], 0
        server.url, server.handle_error = f"http://127.0.0.1:{server.server_port}", lambda *_: None
        server.released, server.refusals = threading.Event(), 0
        server.released.set()
        self.addCleanup(server.released.set)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        return server

    def open_slowly(self, key):
        proxy = self.proxy()
        page = self.open(key, proxy.url + "/kv/console/")
        page.shows("#key h2", key)
        page.call("Network.enable")
        page.call("Network.emulateNetworkConditions", offline=False, latency=400, downloadThroughput=-1, uploadThroughput=-1)
        took_ms = page.value("(async (began) => (await fetch(location.pathname), performance.now() - began))(performance.now())")
        self.assertGreater(took_ms, 300, "the browser's link is not slow")
        return page, proxy

    def log_in(self, page, user, password):
        page.fill("#user", user)
        page.fill("#password", password)
        page.press("Enter")

    def put(self, key, value):
        self.assertIn(fetch(f"{self.gate['http']}/v1/key?key={urllib.parse.quote(key)}", method="PUT", data=value)[0], (200, 201))

    def holds(self, key, value):
        key = key if isinstance(key, bytes) else key.encode()
        until(lambda: kvctl("get", "--encoding", "hex", key.hex(), code=None).stdout.strip() == value.hex(), f"{key} = {value[:200]}")

    def load(self, first, last):
        rows = "".join(f'{{"key":"n/{number // 10:06}/{number}","value":""}}\n' for number in range(first, last))
        kvctl("import", "-", "--format", "json", input=rows)

    def requests_of_first_page(self):
        proxy = self.proxy()
        page = self.open(address=proxy.url + "/kv/console/#prefix=n/")
        page.shows("#names", "000099/")
        return sorted(path for path in proxy.paths if "/v1/" in path)


class Tasks(Console):
    def test_it_browses_creates_moves_and_deletes(self):
        self.begin()
        self.assertIn("\nconsole " + self.gate["console"], kvctl("cluster", "status").stdout)
        page = self.open()
        page.shows("#names", "no keys yet")
        page.click("New key")
        page.fill("#key input", "app/db/host")
        page.press("Tab")
        page.type("db1")
        page.press("Enter", CONTROL)
        self.holds("app/db/host", b"db1")
        page.shows("#key dl", "3 bytes")
        page.click("app/")
        page.click("db/")
        page.click("host")
        page.shows("#key pre", "db1")

        other = 3 - ask("where", "app/db/host")[0]["partition"]
        page.click("Move")
        page.type("9")
        page.press("Enter")
        page.shows("#key", "there is no such partition")
        page.fill("#key input", str(other))
        page.press("Enter")
        page.shows("#key dl", f"Partition\n{other}")
        kvctl("put", "app/db/host", "db2")
        page.shows("#key pre", "db2")
        token = self.lock("app/db/host")
        page.shows("#key", "This key is locked")
        page.shows("#key dl", token)
        kvctl("unlock", token)
        page.click("Show history")
        page.shows("#key", "kvctl keep-history 'app/' --for 7d")
        page.click("Delete")
        page.click("Delete it")
        page.shows("#key", "does not exist")
        page.shows("#names", "No key has this prefix")

        self.load(0, 2500)
        page.fill("#search", "n/")
        page.press("Enter")
        page.click("Next page")
        page.shows("#names", "000100/")
        page.value("history.back()")
        page.shows("#names", "000000/")
        self.assertEqual([path.partition("?")[0] for path in self.requests_of_first_page()], ["/kv/v1/keys", "/kv/v1/user"])

    def test_a_save_keeps_what_was_not_touched(self):
        self.begin()
        before = '\ufeff{"id": 12345678901234567890123,\r\n "a": 1.10,\n "b": "\u00e4",\r "c": 2}\r\n'.encode()
        self.put("cfg", before)
        kvctl("txn", input="then\nexpire cfg 1h\n")
        page = self.open("cfg")
        page.shows("#key dl", "Expires")
        self.assertNotIn("never", page.text("#key dl"))
        page.click("Edit")
        page.press("Home", CONTROL)
        page.type("new\n")
        page.press("End", CONTROL)
        page.type("end")
        page.click("Save")
        self.holds("cfg", b"new\r\n" + before + b"end")
        self.assertRegex(kvctl("ttl", "cfg").stdout, r"^3\d{6}ms")

        kvctl("put", "leased", '{"id":12345678901234567890123,"x":[1.10,{}]}', "--lease", kvctl("session", "open", "--ttl", "1h", "-q").stdout.strip())
        page = self.open("leased")
        page.shows("#key pre", '{\n  "id": 12345678901234567890123,\n  "x": [\n    1.10,\n    {}\n  ]\n}')
        page.click("Edit")
        page.fill("textarea", "2")
        page.click("Save")
        page.shows("#key dl", "1 byte\n")
        page.shows("#key dl", "with its lease")

    def test_it_asks_before_it_replaces_json_with_something_else(self):
        self.begin()
        kvctl("put", "flags", '{"on":false}')
        page = self.open("flags")
        for typed, answer in ('{"on":tru', None), ('{"on":true}', "Save"), ("plain", "Save anyway"), ("{still plain", "Save"):
            before = kvctl("get", "flags").stdout
            if not page.text("#key").count("Cancel"):
                page.click("Edit")
            page.fill("textarea", typed)
            self.assertNotIn("Save anyway", page.text("#key"))
            if answer != "Save":
                page.click("Save")
                page.shows("#key", "is JSON, but yours is not")
                self.assertEqual(kvctl("get", "flags").stdout, before)
            if answer:
                page.click(answer)
                self.holds("flags", typed.encode())
                page.shows("#key dl", f"{len(typed)} bytes")
                until(lambda: "Cancel" not in page.text("#key"))

    def test_the_list_is_read_again_when_the_window_gets_the_focus(self):
        self.begin()
        page = self.open()
        page.shows("#names", "no keys yet")
        page.fill("#search", "half typed")
        kvctl("put", "greeting", "hello")
        page.value("window.dispatchEvent(new Event('focus'))")
        page.shows("#names", "greeting")
        self.assertEqual(page.value("document.getElementById('search').value"), "half typed")

    def test_an_edit_keeps_the_endings_of_its_other_lines(self):
        self.begin()
        page = self.open()
        page.shows("#names", "no keys yet")
        self.assertEqual(page.value("""import('./diff.js').then(({difference, keepEndings}) => {
            let seed = 1;
            const below = (bound) => (seed = seed * 48271 % 2147483647) % bound;
            for (let round = 0; round < 2000; round++) {
                const [a, b] = [0, 1].map(() => Array.from({length: below(9)}, () => `${below(3)}`));
                const script = difference(a, b);
                const [x, y] = ['added', 'removed'].map((other) => script.filter((kind) => kind !== other));
                const same = (lines, kinds) => lines.filter((_, i) => kinds[i] === 'same').join();
                if (x.length !== a.length || y.length !== b.length || same(a, x) !== same(b, y)) return [a, b];
                const lines = Array.from({length: 9}, (_, i) => `l${i}${['\\n', '\\r\\n', '\\r'][below(3)]}`);
                const kept = lines.filter(() => below(3) > 0);
                const edited = kept.map((line) => `${line.trim()}\\n${below(3) === 0 ? 'new\\n' : ''}`).join('');
                if (keepEndings(lines.join(''), edited).replace(/new(\\r\\n|\\r|\\n)/g, '') !== kept.join('')) return [lines, edited];
            }
            return 'ok';
        })"""), "ok")

    def test_the_second_of_two_editors_sees_both_values(self):
        self.begin()
        kvctl("put", "k", "old")
        first, second = self.open("k"), self.open("k")
        for page, text in (first, "first"), (second, "second"):
            page.click("Edit")
            page.fill("textarea", text)
        first.click("Save")
        self.holds("k", b"first")
        second.click("Save")
        second.shows("#key", "the key has changed")
        self.assertEqual((second.text("#key pre"), second.value("document.querySelector('textarea').value")), ("first", "second"))
        self.holds("k", b"first")
        second.click("Replace it with mine")
        first.shows("#key pre", "second")

        kvctl("put", "k", 10)
        first.shows("#key pre", "10")
        first.click("Edit")
        first.fill("textarea", "9")
        kvctl("incr", "k", -1)
        first.click("Save")
        first.shows("#key", "Nothing was saved, because the key has changed")

    def test_a_save_writes_what_the_form_shows(self):
        self.begin()
        kvctl("put", "prod", "precious")
        page = self.open()
        page.click("New key")
        page.fill("#key input", "prod")
        page.fill("textarea", "mine")
        page.click("Save")
        page.shows("#key", "the key exists")
        page.fill("#key input", "prod2")
        self.assertNotIn("Replace it", page.text("#key"))
        page.value("""{
            const send = fetch, released = new Promise((resolve) => window.release = resolve);
            window.fetch = (url, options) => (options.method === 'PUT' ? released.then(() => send(url, options)) : send(url, options));
        }""")
        page.click("Save")
        page.fill("textarea", "too late")
        self.assertEqual(page.value("document.querySelector('textarea').value"), "mine")
        self.assertEqual(page.text("#key button:not([aria-disabled=true])"), "")
        page.value("release()")
        self.holds("prod2", b"mine")
        self.holds("prod", b"precious")

    def test_the_history_compares_and_restores(self):
        self.begin()
        kvctl("mput", "app/flags/checkout", json.dumps({"enabled": False, "percent": 0, "regions": ["eu"]}), "app/flags/search", "{}",
              "app/flags/dark-mode", "{}", "app/flags/beta/reports", "{}", "app/flags/beta/export", "{}", "app/flags/maintenance", "{}")
        kvctl("keep-history", "app/", "--for", "1h")
        for percent, regions in (5, ["eu"]), (25, ["eu", "us"]):
            kvctl("put", "app/flags/checkout", json.dumps({"enabled": True, "percent": percent, "regions": regions}))
        page = self.open("app/flags/checkout")
        page.click("Show history")
        page.shows("#key del", '"percent": 5')
        page.shows("#key ins", '"percent": 25')
        self.assertGreater(page.look(1100, "light", 905, "console"), 200)
        self.assertLess(page.look(360, "dark", name="console-narrow"), 50)
        page.click(selector="[name=from]", index=2)
        page.shows("#key del", '"enabled": false')
        page.click("Restore", index=2)
        page.click("Restore it")
        page.shows("#key", "Set TTL")
        page.shows("#key pre", '"percent": 0')
        until(lambda: page.value("document.querySelectorAll('.changes tbody tr').length") == 4, "the own change")
        page.click("Show", index=1)
        page.shows(".history pre", '{\n  "enabled": true,\n  "percent": 25,\n  "regions": [\n    "eu",\n    "us"\n  ]\n}')
        kvctl("put", "app/flags/checkout", "{}")
        page.shows(".history", "The key has changed since")

    def test_any_bytes_stay_text(self):
        self.begin()
        large, page = bytes(range(256)) * 4096, self.open(address=self.gate["console"] + "#by=")
        for key, name, value, shown in ((MARKUP.encode(), None, MARKUP.encode(), MARKUP), (b"a%41#b&key=c+ ?", None, b"%41", "%41"),
                                        (b"..", None, b"dots", "dots"), (b"\xff\\\n\xe2\x80\xae", r"\xff\\\x0a\xe2\x80\xae", b"\xff\x00", "ff 00"),
                                        (b"large", None, large, "only the beginning")):
            self.put(key, value)
            name = name or key.decode()
            page.call("Page.reload")
            page.click(name)
            page.shows("#key h2", name)
            page.shows("#key", shown)
            self.assertEqual(page.value("document.querySelectorAll('main img, main script').length"), 0)
            version = page.text("#key dl")
            page.click("Edit")
            page.click("Save")
            until(lambda: page.text("#key dl") != version)
            self.holds(key, value)
        run("redis-cli", "-u", "redis://" + self.gate["redis"], "hset", "hash", "a", 1)
        page = self.open("hash")
        page.shows("#key", "This is a Redis hash")
        self.assertNotIn("Edit", page.text("#key"))

    def test_it_outlives_its_gateway_and_keeps_one_watch(self):
        def watches():
            return metrics(self.gate["http"]).get("kvgate_http_watches")

        self.begin()
        kvctl("mput", *(word for key in "abcdefgh" for word in (key, "value " + key)))
        page = self.open()
        for key in "abcdefgh":
            page.click(key)
            page.shows("#key pre", "value " + key)
        until(lambda: watches() == 1, "one watch")
        page.set_window("minimized")
        until(lambda: watches() == 0, "no watch")
        kvctl("put", "h", "while hidden")
        page.set_window("normal")
        page.shows("#key pre", "while hidden")
        kvctl("cluster", "kill", "gate", timeout=None)
        page.shows("#connection", "No connection")
        kvctl("put", "h", "while down")
        kvctl("cluster", "restart", "gate")
        page.shows("#key pre", "while down")
        self.assertEqual(page.text("#connection"), "")


class Truth(Console):
    """Answers come late, the store changes meanwhile, and the user does not wait."""

    def test_a_write_tells_its_outcome_wherever_the_user_has_gone(self):
        def leave_during(label):
            proxy.released.clear()
            page.click(label)
            page.click("other")
            page.shows("#key h2", "g/other")
            proxy.released.set()

        self.begin()
        kvctl("mput", "g/1", "old", "g/other", "other")
        page, proxy = self.open_slowly("g/1")
        page.click("Edit")
        page.fill("textarea", "mine")
        kvctl("put", "g/1", "theirs")
        leave_during("Save")
        page.shows("#outcomes", "g/1 was not saved. The key has changed")
        page.click("g/1", "#outcomes a")
        self.assertEqual(page.field("textarea"), "mine")
        page.click("Save")
        page.shows("#key", "Replace it with mine")
        leave_during("Replace it with mine")
        page.shows("#outcomes", "g/1 was saved")
        self.assertNotIn("not saved", page.text("#outcomes"))

        page.click("1")
        page.click("Delete")
        kvctl("put", "g/1", "changed")
        leave_during("Delete it")
        page.shows("#outcomes", "g/1 was not deleted")
        page.click("Dismiss")
        page.click("New key")
        page.fill("#key input", "g/new")
        proxy.answers_to_lose = 1
        leave_during("Save")
        page.shows("#outcomes", "g/new may not have been saved")
        page.click("g/new", "#outcomes a")
        page.fill(".ttl", "1h")
        leave_during("Save")
        page.shows("#outcomes", "g/new was saved")
        page.shows("#names ul", "new")
        self.assertEqual(page.text("#key h2"), "g/other")
        self.assertRegex(kvctl("ttl", "g/new").stdout, r"^3\d{6}ms")

    def test_an_edit_begins_with_the_user_s_last_save(self):
        self.begin()
        kvctl("mput", "k", "old", "other", "other")
        page, proxy = self.open_slowly("k")
        page.click("Edit")
        page.fill("textarea", "new")
        page.click("Save")
        page.click("Edit")
        self.assertEqual(page.field("textarea"), "new")
        page.fill("textarea", "newer")
        proxy.released.clear()
        page.click("Save")
        page.click("other")
        page.shows("#key pre", "other")
        page.click("k")
        page.shows("#key", "Waiting for the answer")
        proxy.released.set()
        page.click("Edit")
        self.assertEqual(page.field("textarea"), "newer")

    def test_each_step_reads_the_names_again(self):
        self.begin()
        kvctl("put", "g/1", 1)
        page, _ = self.open_slowly("g/1")
        page.shows("#names ul", "1")
        for number, label in enumerate(("Go", "Go", "g/", "1", "1", "g/")):
            kvctl("put", f"g/new{number}", 1)
            page.click(label)
            page.shows("#names ul", f"new{number}")
        kvctl("cluster", "kill", "gate", timeout=None)
        page.click("Go")
        page.shows("#names", "may be out of date")
        kvctl("cluster", "restart", "gate")
        until(lambda: "may be out of date" not in page.text("#names"))

    def test_the_user_chooses_each_ttl(self):
        def ttl_is(pattern):
            page.shows("#key", "Set TTL")
            self.assertRegex(kvctl("ttl", "k").stdout, pattern)

        self.begin()
        page = self.open()
        page.click("New key")
        page.fill("#key input", "k")
        page.fill(".ttl", "soon")
        page.press("Enter")
        page.shows("#key", "TTL must be whole seconds")
        page.fill(".ttl", "1h")
        page.press("Enter")
        ttl_is(r"^3\d{6}ms")
        page.click("Set TTL")
        page.type("2h")
        page.press("Enter")
        ttl_is(r"^7\d{6}ms")

        page.click("Edit")
        page.fill("textarea", "again")
        kvctl("txn", input="then\nexpire k 1ms\n")
        until(lambda: kvctl("get", "k", code=None).returncode == 3, "the expiry")
        page.click("Save")
        page.click("Create it again")
        page.shows("#key", "Give a TTL")
        kvctl("get", "k", code=3)
        page.fill(".ttl", "1h")
        page.click("Create it again")
        ttl_is(r"^3\d{6}ms")
        page.click("Set TTL")
        page.press("Tab", SHIFT)
        page.press("ArrowDown")
        page.click("Save")
        page.shows("#key dl", "Expires\nnever")
        self.holds("k", b"again")

    def test_a_ttl_is_not_set_on_another_writer_s_equal_value(self):
        self.begin()
        kvctl("put", "leader", "yes")
        page = self.open("leader")
        page.click("Set TTL")
        page.type("1h")
        kvctl("put", "leader", "yes", "--lease", kvctl("session", "open", "--ttl", "2h", "-q").stdout.strip())
        page.press("Enter")
        page.shows("#key", "Nothing was changed. The key has changed")
        page.shows("#key dl", "with its lease")

    def test_a_history_that_has_the_last_change_is_not_called_outdated(self):
        self.begin()
        kvctl("keep-history", "k", "--for", "1h")
        kvctl("put", "k", "old")
        page = self.open("k")
        page.shows("#key pre", "old")
        page.value("""{
            const send = fetch;
            window.fetch = async (url, options) => {
                if (url.pathname.endsWith('/key')) await window.released;
                return send(url, options);
            };
        }""")
        for change, label, rows, shown in (("put", "k", "newer"), "Show history", 2, "5 bytes"), (("delete", "k"), "Reload history", 3, "does not exist"):
            page.value("void (window.released = new Promise((resolve) => window.release = resolve))")
            kvctl(*change)
            page.click(label)
            until(lambda: page.value("document.querySelectorAll('.changes tbody tr').length") == rows, "the change")
            page.value("release()")
            page.shows("#key dl" if rows == 2 else "#key", shown)
            self.assertNotIn("has changed since", page.text(".history"))

    def test_different_names_look_different(self):
        self.begin()
        names = {" ": r"\x20", " a": r"\x20a", "a  b": r"a\x20\x20b", "a b": "a b", "a\u00a0b": r"a\xc2\xa0b", "e\u0301": r"e\xcc\x81",
                 "trail": "trail", "trail ": r"trail\x20", "\u00e9": "\u00e9", "\u3164": r"\xe3\x85\xa4"}
        for key in names:
            self.put("d/" + key, key.encode())
        page = self.open(address=self.gate["console"] + "#prefix=d/")
        page.shows("#names ul", "trail")
        self.assertEqual(page.text("#names ul").split("\n"), list(names.values()))
        page.click(r"trail\x20")
        page.shows("#key h2", r"d/trail\x20")

    def test_the_keyboard_reaches_everything_in_a_few_steps(self):
        def tab_to(name, modifiers=0):
            for _ in range(6):
                page.press("Tab", modifiers)
                if page.focus() == name:
                    return page.press("Enter")
            self.fail(f"Tab does not reach {name}")

        def focus_is(name):
            until(lambda: page.focus() == name, f"the focus on {name}")

        self.begin()
        self.load(0, 3500)
        page = self.open(address=self.gate["console"] + "#prefix=n/")
        page.shows("#names", "000099/")
        self.assertTrue(page.value("[...document.links].find((link) => link.text === 'Next page').getBoundingClientRect().top > innerHeight"))
        for first in "000100/", "000200/", "000300/":
            tab_to("Next page")
            focus_is(first)
        page = self.open(address=page.value("location.href"))
        focus_is("000300/")
        tab_to("Previous page")
        focus_is("000200/")
        page.press("ArrowDown")
        page.press("Enter")
        focus_is("2010")
        page.press("End")
        page.press("Enter")
        page.shows("#key", "Set TTL")
        tab_to("Edit")
        self.assertEqual(page.value("document.activeElement.labels[0].textContent"), "Value")
        page.type("typed")
        page.press("Escape")
        page.shows("#key", "Press Escape again")
        page.press("Escape")
        focus_is("Edit")
        tab_to("Delete")
        page.press("Escape")
        focus_is("Delete")
        page.look(360, "light")
        page.click("\u2039 Keys")
        focus_is("2019")
        tab_to("New key", SHIFT)
        page.shows("#key h2", "New key")
        page.press("Escape")
        focus_is("2019")
        self.holds("n/000201/2019", b"")


class Access(Console):
    def test_the_next_user_sees_no_key_of_the_last(self):
        def sees_all_keys():
            page.shows("#names ul", "pub/")
            self.assertNotIn("hr/", page.value("document.body.innerHTML + document.title + location.href"))

        self.begin("--secure")
        kvctl("mput", "hr/dismissals/bob", 1, "pub/a", 1, "{pub}a", 1)
        kvctl("user", "add", "ann", "--role", "writer", "--password", input="password of ann\n")
        kvctl("user", "add", "bob", "--role", "reader", "--prefix", "pub/", "--prefix", "{pub}", "--password", input="password of bob\n")
        page = self.open("hr/dismissals/bob")
        self.log_in(page, "ann", "password of ann")
        page.shows("#key pre", "1")
        page.call("Page.reload")
        self.log_in(page, "ann", "password of ann")
        page.shows("#key h2", "hr/dismissals/bob")
        page.click("dismissals/")
        page.click("Log out")
        until(lambda: page.focus() == "user", "the login")
        self.assertNotIn("hr/", page.value("location.href"))
        self.log_in(page, "bob", "password of bob")
        sees_all_keys()
        page.value("new Promise((resolve) => { addEventListener('hashchange', resolve); history.back(); })")
        sees_all_keys()
        page.click("{pub}a")
        page.shows("#key dl", "with all of {pub}")

    def test_each_user_has_its_own_rights(self):
        self.begin("--secure")
        kvctl("mput", "shop/a", "1", "bank/a", "2")
        kvctl("user", "add", "ann", "--role", "writer", "--prefix", "shop/", "--password", input="gr\u00fc\u00dfe: 12345\n")
        kvctl("user", "add", "bob", "--role", "reader", "--password", input="reads only 123\n")
        kvctl("keep-history", "bank/", "--for", "1h")
        kvctl("put", "bank/a", "2")
        page = self.open("shop/a")
        self.log_in(page, "ann", "wrong")
        page.shows("#refusal", "missing or wrong")
        self.log_in(page, "ann", "gr\u00fc\u00dfe: 12345")
        page.click("Edit")
        page.fill("textarea", "3")
        page.click("Save")
        self.holds("shop/a", b"3")
        page.click("All keys")
        page.shows("#names ul", "shop/")
        self.assertNotIn("bank", page.text("#names"))
        page.value("location.hash = '#key=bank/a'")
        page.shows("#key", "outside the user's prefixes")
        self.assertEqual(page.value("localStorage.length + sessionStorage.length + document.cookie.length"), 0)

        page.click("Log out")
        self.log_in(page, "bob", "reads only 123")
        page.click("bank/")
        page.click("a")
        page.shows("#key", "You may read this key, but not change it")
        page.shows("#names", "bank/")
        page.click("Show history")
        page.click("Show")
        self.assertNotRegex(page.text("main"), "Edit|TTL|Move|Delete|Restore|New key")
        kvctl("user", "add", "bob", "--role", "writer")
        page.click("Edit")
        page.fill("textarea", "4")
        kvctl("user", "add", "bob", "--role", "reader")
        page.click("Save")
        page.shows("#key .stack .error", "requires the writer role")
        self.assertEqual(page.text("#key .stack .error"), "Permission denied for reader 'bob': this requires the writer role.")
        self.holds("bank/a", b"2")

    def test_a_refusal_is_told_once_and_at_once(self):
        self.begin("--secure")
        kvctl("mput", "shop/a", "1", "bank/a", "2")
        kvctl("user", "add", "ann", "--role", "writer", "--prefix", "shop/", "--password", input="password of ann\n")
        proxy = self.proxy()
        page, hurried = (self.open("bank/a", proxy.url + "/kv/console/") for _ in range(2))
        for each in page, hurried:
            self.log_in(each, "ann", "password of ann")
            each.shows("#names", "Permission denied. You may use only keys that begin with shop/")
            each.shows("#key", "Permission denied for writer 'ann': a key is outside")
        self.assertNotRegex(page.text("main"), "New key|Create")
        asked = sum("/where" in path for path in proxy.paths)
        hurried.skip(30)  # longer than the pauses of polling and retrying
        self.assertEqual(sum("/where" in path for path in proxy.paths), asked)
        kvctl("user", "add", "ann", "--role", "writer", "--prefix", "bank/")
        page.click("Try again")
        page.shows("#key pre", "2")
        kvctl("user", "add", "ann", "--role", "writer", "--prefix", "shop/")
        page.shows("#key", "Permission denied")
        self.assertEqual(page.text("#key pre"), "")
        login = {"Authorization": "Basic " + base64.b64encode(b"ann:password of ann").decode()}
        until(lambda: json.loads(fetch(self.gate["http"] + "/v1/user", headers=login)[1]) == {"name": "ann", "role": "writer", "prefixes": ["shop/"]})

    def test_a_draft_outlives_a_login_only_for_its_user(self):
        def end_login(password):
            kvctl("user", "add", "ann", "--role", "writer", "--password", input=password + "\n")
            page.click("Save")
            page.shows("#refusal", "Your login has ended")
            self.assertNotIn("secret", page.value("document.querySelector('main').innerHTML + document.title"))

        self.begin("--secure")
        for name in "ann", "bob":
            kvctl("user", "add", name, "--role", "writer", "--password", input=f"password of {name}\n")
        kvctl("put", "first", 1)
        page = self.open()
        self.log_in(page, "ann", "password of ann")
        until(lambda: page.focus() == "first", "the focus on the first name")
        page.click("New key")
        page.fill("#key input", "secret key")
        page.fill("textarea", "secret value")
        end_login("second password")
        self.log_in(page, "ann", "second password")
        self.assertEqual(page.field("textarea"), "secret value")
        page.shows("#outcomes", "secret key was not saved")
        end_login("third password")
        self.log_in(page, "bob", "password of bob")
        page.click("New key")
        self.assertEqual((page.field("#key input"), page.field("textarea")), ("", ""))
        self.assertNotIn("secret", page.value("document.body.innerHTML"))

    def test_the_first_password_is_explained(self):
        self.begin()
        kvctl("put", "k", "open")
        page = self.open("k")
        page.shows("#names ul", "k")
        kvctl("user", "add", "ann", "--role", "reader", "--password", "--yes", input="password of ann\n")
        page.shows("#refusal", "The gateway now requires a login")
        page.call("Page.reload")
        until(lambda: page.focus() == "user" and page.text("#refusal") == "", "a login without a reason")
        self.log_in(page, "ann", "password of ann")
        page.shows("#key", "You may read this key, but not change it")

    def test_it_works_under_a_sub_path_and_repeats_a_save_safely(self):
        self.begin()
        kvctl("put", "k", "old")
        proxy = self.proxy()
        page = self.open("k", proxy.url + "/kv/console")
        page.click("Edit")
        page.fill("textarea", "new")
        proxy.answers_to_lose = 1
        page.click("Save")
        page.shows("#key", "status 502")
        page.click("Save")
        page.shows("#outcomes", "k was saved")
        page.shows("#key pre", "new")
        self.assertNotIn("Nothing was saved", page.text("#key"))

    def test_another_origin_can_neither_read_nor_write(self):
        self.begin()
        kvctl("put", "k", "secret")
        page = self.open(address=self.proxy().url)
        until(lambda: page.value("document.title") == "other")
        self.assertEqual(page.value(f"""Promise.all([
            ['key?key=k', {{}}], ['key?key=k', {{method: 'PUT', body: 'x'}}], ['key?key=k', {{method: 'DELETE'}}],
            ['txn', {{method: 'POST', mode: 'no-cors', body: '{{"ops":[["delete","k"]]}}'}}],
        ].map(([route, options]) => fetch('{self.gate["http"]}/v1/' + route, options).then((answer) => answer.text(), () => '')))"""), [""] * 4)
        self.holds("k", b"secret")


class Routes(Case):
    """These need no browser."""

    def setUp(self):
        super().setUp()
        self.gate = ask("cluster", "start", "--nodes", 1)["gate"]

    def test_the_files_forbid_inline_scripts_and_framing(self):
        connection = self.enterContext(contextlib.closing(http.client.HTTPConnection(self.gate["http"][len("http://"):])))
        for file in (SOURCE / "client/gate/http/console").glob("*.[jch][st]*"):
            if file.suffix != ".json":
                connection.request("GET", "/console/" + file.name.replace("index.html", ""))
                answer = connection.getresponse()
                self.assertEqual(answer.read(), file.read_bytes(), file.name)
                self.assertIn("frame-ancestors 'none'", answer.headers["Content-Security-Policy"])
                self.assertNotIn("unsafe", answer.headers["Content-Security-Policy"])
                self.assertNotIn("innerHTML", file.read_text())

    def test_a_read_tells_the_ttl_and_the_lock(self):
        def ttl_of(key):
            with urllib.request.urlopen(f"{self.gate['http']}/v1/key?key={key}&with_ttl=true") as answer:
                return answer.headers["Kv-Ttl"]

        kvctl("put", "plain", 1)
        kvctl("put", "brief", 1, "--ttl", "1h")
        kvctl("put", "leased", 1, "--lease", kvctl("session", "open", "--ttl", "1h", "-q").stdout.strip())
        self.assertEqual((ttl_of("plain"), ttl_of("leased")), (None, "lease"))
        self.assertTrue(3000000 < int(ttl_of("brief")) <= 3600000)
        tokens = [self.lock(key) for key in ("a", "ab")]
        listed = fetch(self.gate["http"] + "/v1/locks?key=a")[1]
        self.assertEqual([token in listed for token in tokens], [True, False])

    def test_a_gateway_tells_no_rights_before_it_knows_them(self):
        self.assertEqual(fetch_json(self.gate["http"] + "/v1/user"), {"name": "", "role": "admin", "prefixes": []})
        kvctl("user", "add", "ann", "--role", "reader", "--password", "--yes", input="password of ann\n")
        kill(1)
        url = self.spawn("kvgate", "--http", "127.0.0.1:0").stdout.readline().split()[1] + "/v1/user"
        self.assertEqual(fetch(url)[0], 503)
        restart(1)
        until(lambda: fetch(url)[0] == 401, "the demand for a login")

    def test_only_the_console_s_own_origin_may_write(self):
        kvctl("put", "k", 0)
        plain = self.spawn("kvgate", "--http", "127.0.0.1:0").stdout.readline().split()[1]
        self.assertEqual(fetch(plain + "/console/")[0], 404)
        for address, headers, status in (
                (plain, {"Origin": plain, "Sec-Fetch-Site": "same-origin"}, 403),
                (self.gate["http"], {"Origin": self.gate["http"]}, 200),
                (self.gate["http"], {"Origin": plain}, 403),
                (self.gate["http"], {"Origin": "null"}, 403),
                (self.gate["http"], {"Origin": self.gate["http"], "Sec-Fetch-Site": "same-site"}, 403),
                (self.gate["http"], {"Origin": "http://other.test", "Host": "other.test", "Sec-Fetch-Site": "same-origin"}, 403)):
            self.assertEqual(fetch(address + "/v1/keys/k", method="PUT", data=b"1", headers=headers)[0], status, headers)


class Million(Console):
    def test_the_first_page_takes_as_many_requests_as_with_a_thousand_keys(self):
        self.begin()
        self.load(0, 1000)
        few = self.requests_of_first_page()
        self.load(1000, 1000000)
        self.assertEqual(self.requests_of_first_page(), few)
