"""What the tests of operating share: each has a directory, and a cluster in it. KV_BIN has the programs."""
import json
import os
import subprocess
import tempfile
import time
import unittest
import urllib.error
import urllib.request
from pathlib import Path

PATIENCE_S = 60 * int(os.environ.get("KV_PATIENCE", 1))
# False if the machine may be too busy for checks of a duration, a rate or peak memory.
TIMED = os.environ.get("KV_TIMED") != "0"
SOURCE = Path(__file__).resolve().parents[2]
SMALL_LOG = "--segment-mib 1 "
os.environ.update(PATH=os.environ["KV_BIN"] + ":" + os.environ["PATH"], KV_ENDPOINTS="", no_proxy="*", KVD_OPTIONS=SMALL_LOG)


def until(condition, what="the condition"):
    """Returns its first true value."""
    end = time.monotonic() + PATIENCE_S
    while not (value := condition()):
        if time.monotonic() >= end:
            raise TimeoutError(f"{what} did not come true")
        time.sleep(0.05)
    return value


def run(*words, code=0, **options):
    """code=None: any."""
    done = subprocess.run(list(map(str, words)), capture_output=True, **{"text": True, **options})
    if code == 0 and done.returncode in (5, 6) and words[0] == "kvctl":
        raise TimeoutError(done)
    assert code in (None, done.returncode), done
    return done


def kvctl(*words, timeout=f"{PATIENCE_S}s", **options):
    return run("kvctl", *(("--timeout", timeout) if timeout else ()), *words, **options)


def ask(*words, **options):
    """The last line of JSON; without an answer, {}."""
    answer = json.loads(["{}", *kvctl("-o", "json", *words, **options).stdout.splitlines()][-1])
    return answer.get("result", answer)


def fetch(url, **request):
    """Status and text; 0 if there is no answer."""
    try:
        with urllib.request.urlopen(urllib.request.Request(url, **request), timeout=PATIENCE_S) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError:
        return 0, ""


def fetch_json(url):
    status, text = fetch(url)
    return json.loads(text) if status == 200 else {}


def metrics(url):
    samples = (line.rsplit(" ", 1) for line in fetch(url + "/metrics")[1].splitlines() if not line.startswith("#"))
    return {name: float(value) for name, value in samples}


def monitors():
    return [node["monitor"] for node in ask("status", code=None)["nodes"]]


def restart(node, options="", **environment):
    kvctl("cluster", "restart", node, env={**os.environ, "KVD_OPTIONS": SMALL_LOG + options, **environment})


def kill(*nodes):
    kvctl("cluster", "kill", *nodes, timeout=None)


def await_health():
    until(lambda: kvctl("status", code=None, timeout="2s").returncode == 0, "health")


class Case(unittest.TestCase):
    def setUp(self):
        self.work = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kv-operate-", ignore_cleanup_errors=True)))
        self.cluster = self.work / "cluster"
        os.environ.update(KV_CLUSTER=str(self.cluster), HOME=str(self.work), XDG_CONFIG_HOME=str(self.work))
        self.addCleanup(self.destroy)

    def destroy(self):
        kvctl("cluster", "destroy", "-q", timeout=None, code=None)

    def start(self, nodes, *options):
        """Returns where the monitors are."""
        kvctl("cluster", "start", "--nodes", nodes, *options)
        await_health()
        return monitors()

    def spawn(self, *words, **options):
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        process = self.enterContext(subprocess.Popen(list(map(str, words)), text=True, **{**pipes, **options}))
        self.addCleanup(process.kill)
        return process

    def lock(self, key):
        return kvctl("lock", "--ttl", "10m", key).stdout.strip()

    def log(self, node):
        return (self.cluster / f"node-{node}/log").read_text()
