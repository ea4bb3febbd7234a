"""The status page in Chromium, driven by its DevTools protocol. With KV_SCREENSHOTS=DIR pictures are kept there."""
import subprocess

from browser import SCREENSHOTS, Browser
from rig import Case, ask, kill, kvctl, until


class Page(Case):
    def test_it_follows_the_cluster_on_any_screen(self):
        page = Browser(self).open(self.start(3, "--partitions", 3)[1])
        self.lock("invoice:2041")
        self.spawn("kvctl", "lock", "invoice:2041")
        self.spawn("kvbench", "run", "-w", "a", "-n", 1000, "--clients", 16 if SCREENSHOTS else 1, "--seconds", 600, stderr=subprocess.DEVNULL)
        page.shows("#verdict", "serving")
        page.shows("#groups", "3 of 3")
        page.shows("#gateways", "redis 127.0.0.1:")
        page.shows("#commands", "get")
        page.shows("#locks", "waits")
        until(lambda: page.value("document.querySelector('path').getAttribute('d')").count("L") >= (40 if SCREENSHOTS else 1))
        self.assertGreater(page.look(1300, "light", 860, "status-page"), 200)
        self.assertLess(page.look(360, "dark"), 50)

        markup = "<b>grüße</b> &amp; " + "x" * 300
        self.lock(markup)
        page.shows("#locks", markup)
        self.lock(" a b ")
        page.shows("#locks", r"\x20a b\x20")
        page.look(375, "light")
        kill(3)
        page.shows("#problems", "node 3 does not answer")
        page.shows("#verdict", "serving, 1 node down")
        remedy = next(each["advice"] for each in ask("doctor", code=None, timeout="2s") if "node 3 does not answer" in each["finding"])
        page.shows("#problems", remedy)
        self.assertRegex(page.value("document.title"), "^serving, 1 node down")
        colors = page.value("[...document.querySelectorAll('#placement thead th')].map((each) => getComputedStyle(each).color)")
        self.assertEqual([color == colors[0] for color in colors[1:4]], [True, True, False])
        page.value("getSelection().selectAllChildren([...document.querySelectorAll('#problems li')].find((each) => /its kvd/.test(each.innerText)))")
        drawn = page.text("#nodes")
        until(lambda: page.text("#nodes") != drawn, "a refresh")
        self.assertIn(remedy, page.value("getSelection().toString()"))
        page.value("getSelection().selectAllChildren(document.querySelector('#nodes td'))")
        until(lambda: "Not updated" in page.value("getComputedStyle(document.querySelector('#nodes div'), '::after').content"))
        kill(1)
        page.shows("#verdict", "unavailable: a group has no majority")
        kill(2)
        page.shows("#verdict", "no answer")
        self.assertRegex(page.value("document.title"), "^no answer")

    def test_the_picture_shows_leaders_load_and_moves(self):
        def column(selector):
            return page.value(f"[...document.querySelectorAll('#placement tbody tr')].map((row) => {selector})")

        def longest(bar):
            return column(f"row.querySelectorAll('.bar')[{bar}].style.getPropertyValue('--share') === '100%'")

        def load(*words):
            return self.spawn("sh", "-c", 'while kvctl "$@" >/dev/null; do :; done', "sh", *words)

        page = Browser(self).open(self.start(3, "--partitions", 2)[1])
        for key, partition in ("a", 1), ("b", 2), ("c", 2):
            kvctl("create", key, 0, "--on", partition)
        until(lambda: column("row.querySelector('.leader')?.parentNode.cellIndex") ==
              [group["leader"] for group in ask("top", "--count", 1)["tables"]["groups"]], "the leaders")
        until(lambda: longest(0) == [False, False, True], "most keys on partition 2")
        writer = load("mput", "a", 1, "b", 1)
        until(lambda: float(page.text("#traffic").partition(" % ")[0] or 0) > 10, "commands that span partitions")
        writer.kill()
        load("mput", "b", 1, "c", 1)
        page.shows("#placement h2", "Partitions 0 % of commands span partitions; the oracle runs 0 %")

        self.lock("b")
        self.spawn("kvctl", "partition", "retire", 2, stderr=subprocess.DEVNULL)
        page.shows("#traffic", "buckets still to move")
        until(lambda: column("row.querySelector('.moves')?.textContent[0] ?? ''") == ["", "+", "\u2212"], "the direction")

    def test_63_partitions_fit_a_screen(self):
        page = Browser(self).open(self.start(1, "--partitions", 63)[0])
        until(lambda: page.value("document.querySelectorAll('#placement tbody .leader').length") == 64, "all leaders")
        page.look(1300, "light", 1000, "status-63")
        self.assertLess(page.value("document.querySelector('#placement').offsetHeight"), 900)
        page.look(360, "dark", name="status-63-narrow")
