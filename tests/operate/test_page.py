"""The status page in Chromium, driven by its DevTools protocol. With KV_SCREENSHOTS=DIR pictures are kept there."""
import json
import os
import signal
import subprocess

from browser import SCREENSHOTS, Browser
from rig import Case, ask, fetch_json, kill, kvctl, restart, run, until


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


class Diagnosis(Case):
    """The page says what it knows, and what it does not."""

    def test_what_is_unknown_is_not_called_none(self):
        def unreachable():
            return page.value("[...document.querySelectorAll('#placement td .unreachable')].map((each) => each.parentNode.cellIndex)")

        urls = self.start(3, "--partitions", 3)
        page = Browser(self).open(urls[0])
        page.shows("#procedures", "none")
        kvctl("partition", "retire", 3)
        page.shows("#placement", "3 (retired)")
        self.assertEqual(page.text("#placement").count("retired"), 1)
        self.lock("held")
        page.shows("#locks", "held")
        kill(3)
        page.shows("#procedures", "unknown for node 3, which does not answer")
        until(lambda: unreachable() == [3] * 4, "the replicas of node 3")
        page.shows("#problems", "kvctl node replace")
        kill(2)
        page.shows("#verdict", "unavailable: a group has no majority")
        page.shows("#locks", "unknown, because the oracle does not answer")
        self.assertIn("start the missing nodes", page.text("#problems li"))
        self.assertNotIn("node replace", page.text("#problems") + kvctl("doctor", code=None, timeout="2s").stdout)
        self.assertIn("\nlocks: unknown", kvctl("top", timeout="1s").stdout)

    def test_calls_that_a_restart_has_forgotten_are_not_called_none(self):
        urls = self.start(3, "--partitions", 1)
        (self.work / "p.lua").write_text("function f() return 1 end")
        kvctl("procedures", "load", self.work / "p.lua")
        leader = ask("cluster", "status")["groups"][1]["leader"]
        kvctl("call", "{t}", "p.f")
        page = Browser(self).open(urls[leader % 3])
        page.shows("#procedures", "p.f")
        kill(leader)
        restart(leader)
        page.shows("#procedures", f"none since node {leader} last started")

    def test_a_node_that_hangs_is_never_blamed_on_the_network(self):
        def blames_the_node():
            view = fetch_json(url + "/status.json")
            self.assertNotRegex(json.dumps(view), "from here|other nodes reach it")
            return "restart it if it hangs" in str(view["problems"])

        urls = self.start(3)
        status = ask("cluster", "status")
        leader = status["groups"][0]["leader"]
        url, pid = urls[leader % 3], status["processes"][leader - 1]["pid"]
        self.assertFalse(blames_the_node())
        os.kill(pid, signal.SIGSTOP)
        self.addCleanup(os.kill, pid, signal.SIGCONT)
        until(blames_the_node)

    def test_a_command_that_does_not_wait_says_that_the_node_may_hang(self):
        self.start(3)
        status = ask("cluster", "status")
        pid = status["processes"][status["groups"][0]["leader"] - 1]["pid"]
        os.kill(pid, signal.SIGSTOP)
        self.addCleanup(os.kill, pid, signal.SIGCONT)
        for command in [self.spawn("kvctl", name, "--timeout", "1s") for name in ("status", "doctor")]:
            text = command.stdout.read()
            self.assertIn("node", text)
            for line in text.splitlines():
                if "from here" in line or "other nodes reach it" in line:
                    self.assertIn("has hung for less than 3 s", line)

    def test_a_new_secured_cluster_has_refused_nobody(self):
        url = self.start(1, "--secure")[0] + "/status.json"
        began_ms = until(lambda: fetch_json(url))["time_ms"]
        # A node waits 2 s for a handshake.
        view = until(lambda: (view := fetch_json(url))["time_ms"] > began_ms + 3000 and view)
        self.assertEqual(view["tables"]["nodes"][0]["refused"], 0, self.log(1))

    def test_a_selection_outlives_a_refresh_before_the_drag(self):
        page = Browser(self).open(self.start(1)[0])
        page.shows("#nodes", "tcp://")
        x, y, width = page.value("(({x, y, width}) => [x + 1, y + 12, width])(document.querySelectorAll('#nodes td')[2].getBoundingClientRect())")
        page.mouse("mousePressed", x, y)
        drawn = page.text("figure small")
        until(lambda: page.text("figure small") != drawn, "a refresh")
        page.mouse("mouseMoved", x + width - 4, y)
        page.mouse("mouseReleased", x + width - 4, y)
        self.assertRegex(page.value("getSelection().toString()"), r"^tcp://127.0.0.1:\d+$")


class Cut(Case):
    """Node 1 and the browser are on a bridge in the test's own network. The others have a namespace each."""

    def inside(self, node, *words):
        return (*(("nsenter", "-n", "-t", self.holders[node].pid) if node > 1 else ()), *words)

    def setUp(self):
        super().setUp()
        is_own = [link["ifname"] for link in json.loads(run("ip", "-j", "link", "show", "up").stdout)] == ["lo"]
        if not is_own or run("ip", "link", "add", "hub", "up", "type", "bridge", code=None).returncode != 0:
            self.skipTest("it needs namespaces and network devices of its own")
        self.addCleanup(run, "ip", "link", "delete", "hub")
        run("ip", "address", "add", "10.0.0.1/24", "dev", "hub")
        self.holders = {node: self.spawn("unshare", "-n", "sh", "-c", "echo; exec cat") for node in (2, 3)}
        for node, holder in self.holders.items():
            holder.stdout.readline()
            run("ip", "link", "add", f"port{node}", "up", "master", "hub", "type", "veth", "peer", "name", "line", "netns", holder.pid)
            run(*self.inside(node, "sh", "-ec", f"ip link set lo up; ip link set line up; ip address add 10.0.0.{node}/24 dev line"))
        file = self.work / "cluster.yaml"
        file.write_text("cluster: cut\nsecurity: none\npartitions: 1\nnodes:\n" +
                        "".join(f"  - {{id: {node}, endpoint: 'tcp://10.0.0.{node}:7400'}}\n" for node in (1, 2, 3)))
        for node in 1, 2, 3:
            self.spawn(*self.inside(node, "kvd", "--config", file, "--node", node, "--dir", self.work / f"node-{node}"), stderr=subprocess.DEVNULL)

    def test_the_page_tells_a_broken_link_from_a_lost_node_and_a_lost_majority(self):
        status = until(lambda: (status := ask("--endpoints", "10.0.0.1:7400", "status", code=None)).get("healthy") and status)
        page = Browser(self).open(status["nodes"][0]["monitor"])
        page.shows("#verdict", "serving")

        # Packets to a wrong hardware address vanish, as behind a firewall.
        run("ip", "neighbour", "replace", "10.0.0.3", "lladdr", "02:00:00:00:00:99", "dev", "hub")
        page.shows("#problems", "node 3 does not answer: other nodes reach it")
        page.shows("body", "its link to node 3 is down")
        self.assertNotRegex(page.text("#problems"), "start its kvd|node replace|no quorum")
        run("ip", "link", "set", "port3", "nomaster")
        page.shows("#problems", "node 3 does not answer: start its kvd")
        page.shows("#verdict", "serving, 1 node down")
        self.assertNotIn("other nodes reach it", page.text("#problems"))

        run("ip", "link", "set", "port2", "nomaster")
        page.shows("#verdict", "unavailable: a group has no majority")
        self.assertIn("repair the network", page.text("#problems li"))
        self.assertNotIn("node replace", page.text("#problems"))
        page.shows("#locks", "unknown")

        run("ip", "neighbour", "delete", "10.0.0.3", "dev", "hub")
        for node in self.holders:
            run("ip", "link", "set", f"port{node}", "master", "hub")
        until(lambda: page.text("#verdict").startswith("serving") and "does not answer" not in page.text("#problems"), "the repair")
        page.shows("#locks", "none")
