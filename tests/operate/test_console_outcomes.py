"""The console says what has happened to a key, and nothing else."""
import contextlib
import socket
import socketserver
import threading

from browser import Browser
from rig import ask, kill, kvctl, restart, run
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
        for _ in range(2):
            page.click_at(x, y)
        self.assertEqual(page.value(f"document.elementFromPoint({x}, {y}).textContent"), "Delete it")
        self.assertEqual(page.text("#outcomes"), "")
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
