"""The status page in Chromium, driven by its DevTools protocol. With KV_SCREENSHOTS=DIR pictures are kept there."""
import base64
import itertools
import json
import os
import subprocess
from pathlib import Path

from rig import PATIENCE_S, Case, kill, until

FLAGS = ("--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking --disable-component-update "
         "--disable-sync --disable-dev-shm-usage --no-proxy-server --hide-scrollbars --remote-debugging-pipe").split()
FLAGS += ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"] + ["--no-sandbox"] * (os.geteuid() == 0)
SCREENSHOTS = os.environ.get("KV_SCREENSHOTS")


class Page(Case):
    def open(self, url):
        self.browser = self.spawn("sh", "-c", 'exec chromium "$@" 3<&0 4>&1 >&2', "sh", *FLAGS, f"--user-data-dir={self.work}/browser",
                                  "about:blank", stderr=subprocess.DEVNULL)
        self.numbers, self.session = itertools.count(1), {}
        self.addCleanup(self.browser.communicate, '{"id":0,"method":"Browser.close"}\0', PATIENCE_S)
        self.session = self.call("Target.attachToTarget", flatten=True, **self.call("Target.createTarget", url="about:blank"))
        self.call("Page.navigate", url=url)

    def call(self, method, **params):
        number = next(self.numbers)
        print(json.dumps({"id": number, "method": method, "params": params, **self.session}), end="\0", file=self.browser.stdin, flush=True)
        while True:
            message = json.loads("".join(iter(lambda: self.browser.stdout.read(1) or "\0", "\0")))
            if message.get("id") == number:
                return message.get("result", {})

    def value(self, expression):
        return self.call("Runtime.evaluate", expression=expression, returnByValue=True).get("result", {}).get("value")

    def shows(self, selector, text):
        until(lambda: text in (self.value(f"document.querySelector('{selector}').innerText") or ""), f"'{text}' in {selector}")

    def look(self, width, scheme):
        """Returns the brightness of the background."""
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=720, deviceScaleFactor=1, mobile=width < 500)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        until(lambda: self.value("document.documentElement.scrollWidth") == width, "a page as wide as the screen")
        if SCREENSHOTS:
            Path(SCREENSHOTS, f"{width}-{scheme}.png").write_bytes(base64.b64decode(self.call("Page.captureScreenshot")["data"]))
        return self.value(r"+getComputedStyle(document.body).backgroundColor.match(/\d+/)[0]")

    def test_it_follows_the_cluster_on_any_screen(self):
        self.open(self.start(3, "--partitions", 3)[1])
        self.lock("invoice:2041")
        self.spawn("kvctl", "lock", "invoice:2041")
        self.spawn("kvbench", "run", "-w", "a", "-n", 1000, "--clients", 16 if SCREENSHOTS else 1, "--seconds", 600, stderr=subprocess.DEVNULL)
        self.shows("#verdict", "serving")
        self.shows("#groups", "3 of 3")
        self.shows("#gateways", "redis 127.0.0.1:")
        self.shows("#commands", "get")
        self.shows("#locks", "waits")
        until(lambda: self.value("document.querySelector('path').getAttribute('d')").count("L") >= (40 if SCREENSHOTS else 1))
        self.assertGreater(self.look(1300, "light"), 200)
        self.assertLess(self.look(360, "dark"), 50)

        markup = "<b>grüße</b> &amp; " + "x" * 300
        self.lock(markup)
        self.shows("#locks", markup)
        self.look(375, "light")
        kill(3)
        self.shows("#problems", "node 3 does not answer")
        self.shows("#verdict", "serving, 1 node down")
        kill(1)
        self.shows("#verdict", "unavailable: a group has no majority")
        kill(2)
        self.shows("#verdict", "no answer")
