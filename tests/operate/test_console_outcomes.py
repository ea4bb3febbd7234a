"""The console says what has happened to a key, and nothing else."""
import contextlib
import os
import shutil
import socket
import socketserver
import threading

from browser import Browser
from rig import ask, kill, kvctl, restart, run, until
from test_console import Console


class Line(socketserver.BaseRequestHandler):
    """It relays a connection's bytes, and breaks it instead of passing on an answer while `loses()` is true."""

    def handle(self):
        def forward():
            with contextlib.suppress(OSError):
                while piece := self.request.recv(65536):
                    gateway.sendall(piece)
                gateway.shutdown(socket.SHUT_RDWR)

        with socket.create_connection(self.server.gateway) as gateway, contextlib.suppress(OSError):
            threading.Thread(target=forward, daemon=True).start()
            while (piece := gateway.recv(65536)) and not self.server.loses():
                self.request.sendall(piece)


class Outcomes(Console):
    def test_an_outage_leaves_a_save_in_doubt_and_ends(self):
        self.gate = ask("cluster", "start", "--nodes", 3)["gate"]
        self.browser = Browser(self)
        self.put("k", b"old")
        page, proxy = self.open_slowly("k")
        page.click("Edit")
        page.fill("textarea", "new")
        kill(2, 3)
        names = self.open()
        page.click("Save")
        page.shows("#key .stack .error", "The key may not have been saved. The cluster did not answer")
        proxy.refusals = 1
        page.click("Save")
        page.shows("#key .stack .error", "The key may not have been saved. Busy.")
        page.click("All keys")
        page.shows("#outcomes", "k may not have been saved")
        names.shows("#names .error", "The cluster did not answer")
        self.assertNotRegex(names.text("main"), "deadline|executed|requests|tcp:")
        restart(2)
        names.shows("#names ul", "k")
        page.click("k", "#outcomes a")
        page.click("Save")
        page.shows("#outcomes", "k was saved")
        self.holds("k", b"new")

    def test_a_double_click_answers_no_question(self):
        self.begin()
        kvctl("put", "k", "precious")
        page = self.open("k")
        page.look(340, "light")
        page.click("Delete")
        x, y = page.value("(({x, y}) => [x + 9, y + 9])(document.querySelector('#key .primary').getBoundingClientRect())")
        page.press("Escape")
        # Fonts differ, so the button is put where the answer will be.
        page.value(f"document.querySelector('.danger').style.cssText = 'position: fixed; left: {x - 9}px; top: {y - 9}px'")
        # The page's timers wait, so that a slow machine cannot stretch the time between the clicks.
        page.value("{ const set = setTimeout, held = []; window.setTimeout = (...timer) => held.push(timer); "
                   "window.resume = () => { window.setTimeout = set; held.forEach((timer) => set(...timer)); }; }")
        for offset in 0, 0, 10:
            page.click_at(x + offset, y)
        self.assertEqual(page.value(f"document.elementFromPoint({x + 10}, {y}).textContent"), "Delete it")
        self.assertEqual(page.text("#outcomes"), "")
        page.value("resume()")
        self.holds("k", b"precious")
        page.click("Delete it")
        page.shows("#outcomes", "k was deleted")

    def test_it_asks_before_it_replaces_a_number_with_text(self):
        self.begin()
        kvctl("put", "k", 500)
        page = self.open("k")
        page.click("Edit")
        page.fill("textarea", "1,000")
        page.click("Save")
        page.shows("#key", "is JSON, but yours is not")
        self.holds("k", b"500")

    def test_a_collection_has_its_count_and_size(self):
        self.begin()
        page = self.open()
        for count in 3, 5000:
            names = [f"{number:010}" for number in range(count)]
            for unit, lines in (("fields", [f"hset K {name} {name}" for name in names]), ("elements", [f"rpush K {name}" for name in names]),
                                ("members", [f"sadd K {name}" for name in names]), ("members", [f"zadd K 1 {name}" for name in names]),
                                ("entries", [f"xadd K * f {name}" for name in names])):
                key = f"{lines[0].split()[0]}{count}"
                run("redis-cli", "-u", "redis://" + self.gate["redis"], "--pipe", input="\r\n".join([*lines, ""]).replace("K", key))
                page.value(f"location.hash = '#key={key}'")
                page.shows("#key h2", key)
                page.shows("#key dl", f"Size\n{count:,} {unit}, ")
                size = int(page.text("#key dl").partition(" bytes")[0].split()[-1].replace(",", ""))
                self.assertTrue(10 * count < size < 60 * count, (key, size))

    def test_a_draft_is_named_and_shown_beside_a_change(self):
        self.begin()
        kvctl("mput", "k", "old", "other", "other")
        page = self.open("k")
        page.click("Edit")
        page.fill("textarea", "mine")
        self.assertNotRegex(page.text("#key"), "unfinished|has changed")
        page.click("other")
        page.shows("#key pre", "other")
        kvctl("put", "k", "theirs")
        page.click("k")
        page.shows("#key", "This is your unfinished edit")
        page.shows("#key", "The key has changed since you began to edit")
        self.assertEqual((page.field("textarea"), page.text("#key pre")), ("mine", "theirs"))
        kvctl("delete", "k")
        page.shows("#key", "expired or been deleted since")

    def test_a_busy_key_can_be_replaced_and_deleted(self):
        def click_after_a_write(label):
            kvctl("incr", "k")
            page.click(label)

        self.begin()
        kvctl("put", "k", 1)
        page = self.open("k")
        page.click("Edit")
        page.fill("textarea", "100")
        click_after_a_write("Save")
        page.shows("#key", "Replace it with mine")
        click_after_a_write("Replace it with mine")
        page.shows("#key", "Replace whatever it holds")
        click_after_a_write("Replace whatever it holds")
        self.holds("k", b"100")
        page.click("Delete")
        click_after_a_write("Delete it")
        page.shows("#key", "Nothing was changed")
        click_after_a_write("Delete it anyway")
        page.shows("#outcomes", "k was deleted")
        kvctl("get", "k", code=3)

    def test_only_a_key_that_has_moved_is_called_moved(self):
        self.begin()
        kvctl("mput", "k", 1, "{acme}/k", 1)
        page = self.open("k")
        page.click("Move")
        page.press("Enter")
        page.shows("#outcomes", "k is already in partition")
        page = self.open("{acme}/k")
        page.shows("#key dl", "with all of {acme}")
        page.shows("#key", "Delete")
        self.assertNotIn("Move", page.text("#key"))

    def test_answers_that_are_lost_behind_tls_cost_no_write(self):
        self.begin()
        kvctl("put", "stock", 10)
        kvctl("user", "add", "ann", "--role", "writer", "--password", "--yes", input="password of ann\n")
        certificate, key = self.work / "gate.pem", self.work / "gate.key"
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", 90, "-subj", "/CN=gate", "-keyout", key, "-out", certificate)
        gateway = self.spawn("kvgate", "--http", "127.0.0.1:0", "--console", "--tls-cert", certificate, "--tls-key", key)
        line = self.enterContext(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Line))
        line.daemon_threads, line.loses = True, lambda: False
        line.gateway = "127.0.0.1", int(gateway.stdout.readline().rpartition(":")[2])
        threading.Thread(target=line.serve_forever, daemon=True).start()
        self.addCleanup(line.shutdown)
        page = self.browser.open("about:blank")
        page.call("Security.setIgnoreCertificateErrors", ignore=True)
        page.call("Page.navigate", url=f"https://127.0.0.1:{line.server_address[1]}/console/#key=stock")
        self.log_in(page, "ann", "password of ann")

        # Another writer follows each lost answer. The repeat must neither undo that, nor blame it.
        page.click("Edit")
        page.fill("textarea", "20")
        for opener, label, done, stored in (None, "Save", "saved", "20\n"), ("Delete", "Delete it", "deleted", ""):
            if opener:
                page.click(opener)
            line.loses = lambda: kvctl("get", "stock", code=None).stdout == stored
            page.click(label)
            page.shows("#key", f"The key may not have been {done}")
            line.loses = lambda: False
            after = kvctl("incr", "stock").stdout.strip()
            page.click(label)
            page.shows("#outcomes", f"stock was {done}")
            page.shows("#key", "Set TTL")
            self.assertEqual((page.text("#key pre"), kvctl("get", "stock").stdout.strip()), (after, after))

    def test_a_full_disk_lets_it_delete(self):
        self.begin()
        kvctl("put", "k", 1)
        reserve_mib = 3 * shutil.disk_usage(self.work).free >> 20
        kvctl("cluster", "restart", 1, env={**os.environ, "KVD_OPTIONS": f"--segment-mib 1 --reserve-mib {reserve_mib}"}, code=None)
        until(lambda: kvctl("put", "other", 1, timeout="1s", code=None).returncode == 8, "a full disk")
        page = self.open("k")
        page.click("Edit")
        page.click("Save")
        page.shows("#key .stack .error", "is full")
        self.assertEqual(page.text("#key .stack .error").count("is full"), 1)
        page.click("Cancel")
        page.click("Delete")
        page.click("Delete it")
        page.shows("#outcomes", "k was deleted")
        kvctl("get", "k", code=3)

    def test_a_click_outlives_a_change_of_the_value(self):
        self.begin()
        kvctl("put", "k", 1)
        page = self.open("k")
        page.shows("#key dl", "Size")
        x, y = page.value("(({x, y}) => [x + 9, y + 9])(document.querySelector('#key .danger').getBoundingClientRect())")
        page.mouse("mousePressed", x, y)
        kvctl("incr", "k")
        page.shows("#key pre", "2")
        page.mouse("mouseReleased", x, y)
        page.click("Delete it")
        page.shows("#outcomes", "k was deleted")

    def test_move_is_not_offered_while_the_tag_is_unknown(self):
        self.begin()
        kvctl("put", "{acme}/k", 1)
        page = self.open()
        page.shows("#names ul", "acme")
        page.value("""{
            const send = window.send = fetch;
            window.fetch = async (url, options) => (url.pathname.endsWith('/tags')
                ? new Response('{"error": "BUSY"}', {status: 503, headers: {'Kv-Gate': '0'}}) : send(url, options));
            location.hash = '#key={acme}/k';
        }""")
        page.shows("#key", "Delete")
        self.assertNotIn("Move", page.text("#key"))
        page.value("void (window.fetch = send)")
        page.shows("#key dl", "with all of {acme}")
        self.assertNotIn("Move", page.text("#key"))

    def test_back_shows_nothing_of_a_user_who_has_logged_out(self):
        def visit(url):
            page.call("Page.navigate", url=url)
            until(lambda: page.value("document.readyState === 'complete' && location.href") == url, url)

        def log_out():
            page.value("window.isOld = true")
            page.click("Log out")
            until(lambda: not page.value("window.isOld") and page.focus() == "user", "the login")

        self.begin("--secure")
        kvctl("mput", "hr/a", "secret", "pub/a", 1)
        for name, prefix in ("ann", "hr/"), ("bob", "pub/"):
            kvctl("user", "add", name, "--role", "reader", "--prefix", prefix, "--password", input=f"password of {name}\n")
        page = self.open("hr/first")
        until(lambda: page.focus() == "user", "the login")
        page.value("location.hash = '#key=hr/a'")
        self.log_in(page, "ann", "password of ann")
        page.shows("#key pre", "secret")
        log_out()
        self.log_in(page, "bob", "password of bob")
        page.shows("#names ul", "pub/")
        page.value("new Promise((resolve) => { addEventListener('hashchange', resolve); history.back(); })")
        self.assertNotIn("hr/", page.value("document.body.innerHTML + document.title + location.href"))

        page = self.open("hr/a")
        self.log_in(page, "ann", "password of ann")
        page.shows("#key pre", "secret")
        page.value("window.isKept = true")
        visit(self.gate["http"] + "/livez")
        visit(self.gate["console"])
        self.log_in(page, "ann", "password of ann")
        log_out()
        page.value("history.go(-2)")
        until(lambda: page.value("window.isKept"), "the page that the browser has kept")
        self.assertNotRegex(page.value("document.body.innerHTML + document.title"), "hr/|secret")
        page.shows("#refusal", "Your login ended")


class LostAnswers(Console):
    def setUp(self):
        super().setUp()
        self.begin()
        kvctl("put", "k", 10)
        self.page = self.open("k")
        self.page.shows("#key pre", "10")
        # The fate befalls the next write. A request for an earlier outcome has a version that no key has.
        self.page.value("""{
            const send = fetch;
            window.fetch = async (url, options) => {
                const isWrite = ['PUT', 'DELETE'].includes(options.method) && !options.headers['If-Match']?.startsWith('"00000000');
                const isNew = isWrite && !(window.sent ??= new Set()).has(url.href);
                if (isWrite) sent.add(url.href);
                const fate = isNew && window.fate;
                if (fate) window.fate = null;
                if (fate === 'busy') return new Response('{"error": "BUSY", "text": "busy"}', {status: 503, headers: {'Kv-Gate': '0'}});
                if (fate === 'late') window.deliver = () => send(url, {...options, signal: null}).then((answer) => answer.status);
                if (fate === 'lost') await send(url, options);
                if (fate) throw new TypeError('no answer');
                return send(url, options);
            };
        }""")

    def press(self, label, shown, fate=None, typed=None):
        if typed is not None:
            self.page.fill("textarea", typed)
        self.page.value(f"window.fate = '{fate or ''}'")
        self.page.click(selector="#key h2")  # so that no two clicks look like a double click
        self.page.click(label)
        self.page.shows("body", shown)

    def test_a_replacement_is_written_once(self):
        self.press("Edit", "Cancel")
        kvctl("incr", "k")
        self.press("Save", "Nothing was saved", typed="20")
        self.press("Replace it with mine", "may not have been saved", "lost")
        self.assertNotRegex(self.page.text("#key"), "Nothing was saved|Replace it")
        kvctl("incr", "k")
        self.press("Save", "k was saved")
        self.holds("k", b"21")

    def test_a_forced_delete_is_executed_once(self):
        self.press("Delete", "Delete this key?")
        kvctl("incr", "k")
        self.press("Delete it", "Nothing was changed")
        self.press("Delete it anyway", "may not have been deleted", "lost")
        kvctl("put", "k", "again")
        self.press("Delete it", "k was deleted")
        self.holds("k", b"again")

    def test_a_value_that_is_typed_again_is_written_again(self):
        self.press("Edit", "Cancel")
        for typed in "2", "3":
            self.press("Save", "may not have been saved", "lost", typed)
            self.holds("k", typed.encode())
        self.press("Save", "k was saved", typed="2")
        self.holds("k", b"2")

    def test_a_refusal_tells_of_the_earlier_save(self):
        self.press("Edit", "Cancel")
        self.press("Save", "may not have been saved", "lost", "20")
        kvctl("incr", "k")
        self.press("Save", "was saved by your earlier attempt, but not by this one. Busy", "busy", "25")
        self.press("Save", "Your earlier save was executed. This one was not")
        self.holds("k", b"21")
        self.press("Cancel", "Set TTL")
        self.press("Set TTL", "Cancel")
        self.page.type("1h")
        self.press("Save", "may not have been saved", "lost")
        self.page.value("{ const select = document.querySelector('#key select'); select.value = 'keep'; select.oninput(); }")
        self.press("Save", "Your earlier attempt was executed, but this one was not")

    def test_an_attempt_that_has_not_arrived_is_never_executed(self):
        self.press("Edit", "Cancel")
        self.press("Save", "may not have been saved", "late", "20")
        self.press("Save", "The key was not saved. Busy", "busy", "25")
        self.assertEqual(self.page.value("deliver()"), 422)
        self.holds("k", b"10")

    def test_dismiss_ends_no_doubt(self):
        self.press("Delete", "Delete this key?")
        self.press("Delete it", "may not have been deleted", "late")
        for label in "All keys", "Dismiss", "k":
            self.page.click(label)
        self.press("Delete", "Delete this key?")
        self.press("Delete it", "The key was not deleted. Busy", "busy")
        self.assertEqual(self.page.value("deliver()"), 422)

    def test_a_later_form_knows_of_a_delete_in_doubt(self):
        def delete_and_return(fate):
            self.press("Delete", "Delete this key?")
            self.press("Delete it", "may not have been deleted", fate)
            self.page.click("All keys")
            self.page.shows("#key", "Choose a key")
            if fate == "lost":
                kvctl("put", "k", "again")
            self.page.click("k", "#outcomes a")
            self.page.shows("#key", "Set TTL")
            self.press("Delete", "Delete this key?")

        delete_and_return("late")
        self.assertEqual(self.page.value("deliver()"), 200)
        self.press("Delete it", "k was deleted.")
        kvctl("put", "k", 10)
        self.page.shows("#key pre", "10")
        delete_and_return("lost")
        self.press("Delete it", "k was deleted.")
        kvctl("get", "k", code=3)

    def test_cancel_finds_out_and_keeps_the_notice_until_then(self):
        self.press("Delete", "Delete this key?")
        self.press("Delete it", "may not have been deleted", "late")
        self.page.value("{ const send = window.reach = fetch; window.fetch = (url, options) => "
                        "(options.method === 'DELETE' ? Promise.reject(new TypeError('no answer')) : send(url, options)); }")
        self.press("Cancel", "Set TTL")
        self.assertIn("k may not have been deleted", self.page.text("#outcomes"))
        self.page.value("void (window.fetch = reach)")
        self.page.shows("#outcomes", "k was not deleted")
        self.assertNotIn("may not", self.page.text("#outcomes"))
        self.assertEqual(self.page.value("deliver()"), 422)
        self.press("Edit", "Cancel")
        self.press("Save", "may not have been saved", "lost", "20")
        self.press("Cancel", "k was saved by your earlier attempt")

    def cut_off(self, name):
        """No write of this key gets an answer, until the page calls mend()."""
        self.page.value("{ const send = fetch; window.mend = () => { window.fetch = send; }; window.fetch = (url, options) => "
                        f"(['PUT', 'DELETE'].includes(options.method) && url.href.includes('{name}') "
                        "? Promise.reject(new TypeError('no answer')) : send(url, options)); }")

    def test_a_new_key_in_doubt_does_not_hold_up_another(self):
        def begin(name):
            self.page.click("New key")
            self.page.shows("#key h2", "New key")
            self.page.fill("#key input", name)

        begin("first")
        self.press("Save", "may not have been saved", "lost", "1")
        self.cut_off("first")
        self.press("Cancel", "first may not have been saved")
        begin("second")
        self.press("Save", "second was saved", typed="2")
        self.holds("second", b"2")
        self.assertIn("first may not have been saved", self.page.text("#outcomes"))
        self.page.value("mend()")
        self.page.shows("#outcomes", "first was saved by your earlier attempt")
        self.assertNotIn("may not", self.page.text("#outcomes"))

    def test_a_write_that_was_never_sent_is_not_in_doubt(self):
        self.press("Edit", "Cancel")
        self.press("Save", "may not have been saved", "lost", "20")
        self.cut_off("k")
        self.press("Save", "The key was not saved. Your earlier attempt is still in doubt", typed="25")
        self.assertIn("k may not have been saved", self.page.text("#outcomes"))
        self.press("Cancel", "Set TTL")
        self.press("Delete", "Delete this key?")
        self.press("Delete it", "The key was not deleted")
        self.assertIn("k may not have been saved", self.page.text("#outcomes"))
        self.page.value("mend()")
        self.page.shows("#outcomes", "k was saved by your earlier attempt")
        self.assertNotIn("may not", self.page.text("#outcomes"))
        self.holds("k", b"20")

    def test_the_question_about_json_hides_no_save(self):
        self.press("Edit", "Cancel")
        self.press("Save", "This is not saved yet", typed="1,000")
        self.press("Save anyway", "may not have been saved", "lost")
        self.press("Save", "k was saved.")
        kvctl("put", "k", 10)
        self.page.shows("#key pre", "10")
        self.press("Edit", "Cancel")
        self.press("Save", "may not have been saved", "lost", "20")
        self.press("Save", "This is not saved yet", typed="2,000")
        self.page.shows("#outcomes", "k was saved by your earlier attempt")
        self.press("Save anyway", "k was saved.")
        self.holds("k", b"2,000")

    def test_a_new_key_is_told_after_its_name_has_been_changed(self):
        self.page.click("New key")
        self.page.shows("#key h2", "New key")
        self.page.fill("#key input", "first")
        self.press("Save", "may not have been saved", "lost", "1")
        self.page.fill("#key input", "k")
        self.press("Save", "because the key exists")
        self.page.shows("#outcomes", "first was saved by your earlier attempt")
