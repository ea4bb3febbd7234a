"""Chromium, driven by its DevTools protocol with real clicks and keys. With KV_SCREENSHOTS=DIR pictures are kept there."""
import base64
import itertools
import json
import os
import subprocess
import tempfile
from pathlib import Path

from rig import PATIENCE_S, until

FLAGS = ("--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking --disable-component-update "
         "--disable-sync --disable-dev-shm-usage --no-proxy-server --hide-scrollbars --remote-debugging-pipe").split()
FLAGS += ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"] + ["--no-sandbox"] * (os.geteuid() == 0)
SCREENSHOTS = os.environ.get("KV_SCREENSHOTS")
KEY_CODES = {"Tab": 9, "Enter": 13, "Escape": 27, "End": 35, "Home": 36, "ArrowDown": 40, "a": 65}
CONTROL, SHIFT = 2, 8


class Browser:
    """It ends with the test. `errors` has the pages' uncaught exceptions."""

    def __init__(self, case):
        profile = tempfile.mkdtemp(dir=case.work)
        self.process = case.spawn("sh", "-c", 'exec chromium "$@" 3<&0 4>&1 >&2', "sh", *FLAGS, f"--user-data-dir={profile}",
                                  "about:blank", stderr=subprocess.DEVNULL)
        self.numbers, self.errors, self.unread = itertools.count(1), [], b""
        case.addCleanup(lambda: case.assertEqual(self.errors, []))
        case.addCleanup(self.process.communicate, '{"id":0,"method":"Browser.close"}\0', PATIENCE_S)

    def receive(self):
        while b"\0" not in self.unread:
            self.unread += os.read(self.process.stdout.fileno(), 1 << 20) or b"\0"
        message, _, self.unread = self.unread.partition(b"\0")
        return json.loads(message)

    def call(self, method, session=None, **params):
        number = next(self.numbers)
        print(json.dumps({"id": number, "method": method, "params": params, **(session or {})}), end="\0", file=self.process.stdin, flush=True)
        while (message := self.receive()).get("id") != number:
            if message.get("method") == "Runtime.exceptionThrown":
                self.errors.append(message["params"]["exceptionDetails"])
        return message.get("result", {})

    def open(self, url):
        """Each page has a window of its own, so that it is visible."""
        page = Page(self, self.call("Target.createTarget", url="about:blank", newWindow=True))
        page.call("Runtime.enable")
        page.call("Emulation.setDeviceMetricsOverride", width=1200, height=900, deviceScaleFactor=1, mobile=False)
        page.call("Page.navigate", url=url)
        return page


class Page:
    def __init__(self, browser, target):
        self.browser, self.target = browser, target
        self.session = browser.call("Target.attachToTarget", flatten=True, **target)

    def call(self, method, **params):
        return self.browser.call(method, self.session, **params)

    def value(self, expression):
        return self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True).get("result", {}).get("value")

    def text(self, selector):
        return self.value(f"document.querySelector({json.dumps(selector)})?.innerText") or ""

    def shows(self, selector, text):
        try:
            until(lambda: text in self.text(selector))
        except TimeoutError:
            raise TimeoutError(f"{selector} does not show {text!r}, but {self.text(selector)[:2000]!r}") from None

    def click(self, text="", selector="a, button", index=0):
        """Click on a visible element whose text is exactly this, or any. Returns the point."""
        x, y = until(lambda: self.value(f"""(() => {{
            const found = [...document.querySelectorAll({json.dumps(selector)})].filter((each) => each.offsetParent !== null &&
                each.ariaDisabled !== 'true' && !each.matches('.early') && ['', each.textContent].includes({json.dumps(text)}))[{index}];
            found?.scrollIntoView({{block: 'nearest'}});
            const box = found?.getBoundingClientRect();
            return box && [box.x + box.width / 2, box.y + box.height / 2];
        }})()"""), f"'{text}' in {selector}")
        self.click_at(x, y)
        return x, y

    def click_at(self, x, y):
        for kind in "mousePressed", "mouseReleased":
            self.mouse(kind, x, y)

    def mouse(self, kind, x, y):
        self.call("Input.dispatchMouseEvent", type=kind, x=x, y=y, button="left", clickCount=1)

    def press(self, key, modifiers=0):
        text = "\r" if key == "Enter" and not modifiers else ""
        for kind in "keyDown", "keyUp":
            self.call("Input.dispatchKeyEvent", type=kind, key=key, windowsVirtualKeyCode=KEY_CODES[key], modifiers=modifiers, text=text)

    def type(self, text):
        self.call("Input.insertText", text=text)

    def fill(self, selector, text):
        self.click(selector=selector)
        self.press("a", CONTROL)
        self.type(text)

    def field(self, selector):
        """The value of a field, once it exists."""
        return until(lambda: self.value(f"[document.querySelector({json.dumps(selector)}).value]"), selector)[0]

    def focus(self):
        """The label, id or text of the element that has the focus."""
        return self.value("(({ariaLabel, id, textContent}) => ariaLabel || id || textContent)(document.activeElement)")

    def skip(self, seconds):
        """Run the timers of so many seconds at once, each after the last one's requests. The page's clock then stands still for good."""
        self.value(f"void (window.skipped = new Promise((resolve) => setTimeout(resolve, {1000 * seconds})))")
        self.call("Emulation.setVirtualTimePolicy", policy="pauseIfNetworkFetchesPending", budget=1000 * (seconds + 1))
        self.value("window.skipped")

    def set_window(self, state):
        window = self.browser.call("Browser.getWindowForTarget", **self.target)["windowId"]
        self.browser.call("Browser.setWindowBounds", windowId=window, bounds={"windowState": state})

    def look(self, width, scheme, height=720, name=None):
        """Returns the brightness of the background."""
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=width < 500)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        until(lambda: self.value("document.documentElement.scrollWidth") == width, "a page as wide as the screen")
        if SCREENSHOTS:
            picture = base64.b64decode(self.call("Page.captureScreenshot")["data"])
            Path(SCREENSHOTS, f"{name or f'{width}-{scheme}'}.png").write_bytes(picture)
        return self.value(r"+getComputedStyle(document.body).backgroundColor.match(/\d+/)[0]")
