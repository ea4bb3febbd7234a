"""A typed time has one meaning in kvctl, over HTTP and in the packages. Go's takes no text.

The cluster refuses a time in the future, and its error names the moment that it has understood.
"""
import calendar
import json
import os
import pathlib
import re
import subprocess
import sys
import urllib.error
import urllib.parse
import urllib.request
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from rig import Case, kvctl, program

CLIENTS = pathlib.Path(__file__).parents[2] / "client"
ZONE = "Europe/Berlin"
SUMMER, WINTER = "2094-07-14T12:34:00", "2094-01-14T13:34:00"

# A text, the moment in UTC or None for a refusal, and the words of that refusal.
CASES = [(text, SUMMER, "") for text in (
    "2094-07-14 14:34", "2094-07-14t14:34", "2094-07-14t12:34:00z", "2094-07-14 12:34 utc", "2094/07/14 14:34:00", "20940714T143400",
    "2094-07-14 2:34 pm", "2094-07-14T07:34-05:00", "2094-07-14 07:34:00-05:00", "14 Jul 2094 14:34", "Wed Jul 14 14:34:00 2094",
    "Wed Jul 14 14:34:00 CEST 2094", "Wed 2094-07-14 14:34:00 cest", "Wed Jul 14 15:34:00 2094 +0300", "14/Jul/2094:15:34:00 +0300",
    "[14/Jul/2094:15:34:00 +0300]", "14/Jul/2094:14:34:00", "Wed, 14 Jul 2094 12:34:00 GMT", "2094-07-14 05:34:00 -0700 PDT m=+0.01",
    "Wed Jul 14 2094 18:04:00 GMT+0530 (India Standard Time)", "Wed Jul 14 15:34:00 +03 2094", "2094-07-14 15:34 UTC+03:00")] + [
    ("Thu Jan 14 14:34:00 2094", WINTER, ""),
    ("2094/07/14", "2094-07-13T22:00:00", ""),
    ("2094-07-14 CEST", "2094-07-13T22:00:00", ""),
    ("2094-07-14 14:34CEST", SUMMER, ""),
    ("2094-07-14 07:34-05:00", SUMMER, ""),
    ("Wed 2094-07-14", "2094-07-13T22:00:00", ""),
    ("2094-07-14 +01:00", "2094-07-13T23:00:00", ""),
    ("2094-10-31 02:30 CET", "2094-10-31T01:30:00", ""),
    ("2094-10-31 02:30 CEST", "2094-10-31T00:30:00", ""),
    ("2094-10-31 02:30", None, "occurs twice"),
    ("2094-07-14 14:34.56", None, "fraction of a second"),
    ("2094-07-14 12:34-13:00", None, "end of a range"),
    ("2094-07-14 09:00-10:00", None, "end of a range"),
    ("Mon Jul 14 14:34:00 2094", None, "another weekday"),
    ("2094-07-14 12:34 IST", None, "several zones"),
    ("07/04/2094 12:00", None, "day and month"),
    ("2094-02-30 12:00", None, "does not exist"),
    ("yesterday 2094-07-14", None, ""),
]
CAUSES = {cause for _, _, cause in CASES if cause}

PYTHON = """
import logging, sys, kvclient
logging.basicConfig(stream=sys.stdout)
for at in sys.argv[2:]:
    try:
        print(kvclient.Client(sys.argv[1]).get("key", at=at).value.decode())
    except kvclient.Error as error:
        print(error)
    print(end="\\0")
"""
NODE = f"""
import {{ Client }} from '{CLIENTS}/javascript/src/index.js';
process.on('warning', (warning) => console.log(warning.message));
for (const at of process.argv.slice(2)) {{
  console.log(String(await new Client(process.argv[1]).get('key', {{ at }}).then((item) => item.value, (error) => error)));
  await new Promise(setImmediate);
  process.stdout.write('\\0');
}}
"""


def run(*words):
    return subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, cwd=CLIENTS / "python", env={**os.environ, "TZ": ZONE}).stdout


def fetch(url, text):
    try:
        return urllib.request.urlopen(f"{url}/v1/keys/key?at={urllib.parse.quote(text)}").read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return str(json.load(error))


class Times(Case):
    listeners = ("http",)
    cluster = ("--nodes", 1, "--partitions", 1)

    def answers(self, texts):
        """Yield each front end's name and its answers. The packages use a gateway in another zone."""
        near, far = (self.another_gate(listeners=self.listeners, environment={"TZ": zone}).http for zone in (ZONE, "America/Chicago"))
        yield "kvctl", [run(program("kvctl"), "get", "key", "--at", text) for text in texts]
        yield "HTTP", [fetch(near, text) for text in texts]
        yield "Python", run(sys.executable, "-Bc", PYTHON, far, *texts).split("\0")[:-1]
        yield "JavaScript", run("node", "--no-warnings", "--input-type=module", "-e", NODE, far, *texts).split("\0")[:-1]

    def setUp(self):
        kvctl("keep-history", "key", "--for", "1h")

    def test_each_form_names_the_same_moment_everywhere(self):
        cases = list(CASES)
        today = datetime.now(ZoneInfo(ZONE))
        last = today.replace(day=calendar.monthrange(today.year, today.month)[1], hour=23, minute=50, second=0)
        tonight = last.replace(day=today.day)
        if tonight - today > timedelta(minutes=10):
            forms = ((last, "%b %d %T"), (tonight, "%R"), (tonight, "today %R"))
            cases += [(time.strftime(form), time.astimezone(ZoneInfo("UTC")).strftime("%FT%T"), "") for time, form in forms]
        for name, answers in self.answers([text for text, _, _ in cases]):
            for (text, moment, cause), answer in zip(cases, answers, strict=True):
                with self.subTest(name, text=text, answer=answer):
                    found = re.search(r"(\S+)Z is in the future", answer)
                    self.assertTrue(found and moment in found[1] if moment else not found and "time" in answer)
                    self.assertEqual({word for word in CAUSES if word in answer}, {cause} - {""})

    def test_past_forms_are_understood_everywhere(self):
        for name, answers in self.answers(["yesterday 23:50", "Yesterday", "1.5h", "10 m", "0.5 hours ago"]):
            self.assertEqual(["oldest moment" in answer for answer in answers], [True] * 5, (name, answers))

    def test_python_refuses_a_time_that_the_clocks_skip(self):
        script = PYTHON.replace("at=at", "at=eval(at)")
        for hour in (2, 3):
            times = [f"'2094-03-28 0{hour}:30'", f"datetime(2094, 3, 28, {hour}, 30)", f"datetime(2094, 3, 28, {hour}, 30, tzinfo=ZoneInfo('{ZONE}'))"]
            answers = run(sys.executable, "-Bc", "from datetime import datetime; from zoneinfo import ZoneInfo" + script, self.gate.http, *times)
            self.assertEqual(["the local time" in answer for answer in answers.split("\0")[:-1]], [hour == 2] * 3, answers)

    def test_python_sends_the_last_day_of_its_calendar(self):
        script = "from datetime import datetime" + PYTHON.replace("at=at", "at=datetime.fromisoformat(at)")
        self.assertNotIn("year 10000", run(sys.executable, "-Bc", script, self.gate.http, "9999-12-31"))

    def test_a_restore_warns_of_a_time_that_is_still_to_come(self):
        offset = f"{datetime.now(ZoneInfo('UTC')).hour * -1 + 11:+03}:00"  # There it is between 11:00 and 12:00.
        for text, advice in ((f"23:50 {offset}", "write 'yesterday 23:50"), ("2094-07-14", "check its date")):
            self.assertIn(advice, run(program("kvctl"), "restore", self.work, "--at", text, "--dir", self.work + "/restored"))
