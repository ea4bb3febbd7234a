"""Each package installs outside the checkout without the network, brings its types, and passes a scenario there."""
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

import scenarios
from harness import DRIVERS, ROOT, Stage, run
from rig import Case

MODULE = "kv.example/kv.git/client/go"


def example(language):
    return (ROOT / "client" / language / "README.md").read_text().split(f"```{language}\n")[1].split("```")[0]


class Install(Case):
    listeners = ("http",)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.built, cls.repository = (pathlib.Path(cls.work, name) for name in ("built", "repository"))
        run(ROOT / "cmake/packaging/clients.sh", cls.built, cwd=cls.work)
        # A source archive has no history, and a checkout may have changes.
        for language in ("python", "go"):
            shutil.copytree(ROOT / "client" / language, cls.repository / "client" / language)
        for words in (("init", "-b", "main"), ("add", "."), ("-c", "user.name=test", "-c", "user.email=test@kv.example", "commit", "-m", "packages")):
            run("git", *words, cwd=cls.repository)

    def setUp(self):
        self.app = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def play(self, *command):
        with Stage(command, self.gate, self.id() + "/") as stage:
            scenarios.a_transaction_runs_again_after_a_conflict_and_only_then(stage)

    def install_python(self, source):
        # The system's setuptools stands in for the one that pip would download.
        run(sys.executable, "-m", "venv", "--system-site-packages", "--without-pip", "venv", cwd=self.app)
        python = self.app / "venv/bin/python"
        run(python, "-m", "pip", "install", "--quiet", "--no-index", "--no-build-isolation", source, cwd=self.app)
        self.play(python, shutil.copy(DRIVERS / "driver.py", self.app))
        return python

    def install_go(self, version, **environment):
        environment.update(GOPATH=self.app / "path", GOFLAGS="-modcacherw -buildvcs=false")
        module = self.app / "module"
        module.mkdir()
        shutil.copy(DRIVERS / "driver.go", module)
        for words in (("mod", "init", "driver"), ("get", f"{MODULE}@{version}"), ("build",)):
            run("go", *words, cwd=module, **environment)
        self.play(module / "driver")
        (module / "driver.go").write_text(example("go"))
        run("go", "build", cwd=module, **environment)
        self.assertRegex(subprocess.check_output([module / "driver", self.gate.http]), b"^[12] <nil>")

    def test_python_from_its_wheel(self):
        python = self.install_python(*self.built.glob("*.whl"))
        self.assertEqual(subprocess.check_output([python, "-c", example("python"), self.gate.http]), b"70 30\n")
        run(python, "-m", "mypy", "--strict", shutil.copy(ROOT / "docs/examples/orders.py", self.app), cwd=self.app)

    def test_python_from_git(self):
        self.install_python(f"git+file://{self.repository}#subdirectory=client/python")

    @unittest.skipUnless(shutil.which("npm"), "it needs npm")
    def test_javascript_from_its_tarball(self):
        (self.app / "package.json").write_text('{"type": "module"}')
        run("npm", "install", "--offline", "--no-audit", "--no-fund", "--no-update-notifier", *self.built.glob("*.tgz"), cwd=self.app)
        self.play("node", shutil.copy(DRIVERS / "driver.mjs", self.app))
        (self.app / "example.js").write_text(example("javascript"))
        self.assertEqual(subprocess.check_output(["node", self.app / "example.js", self.gate.http]), b"greeting hello\n")
        (self.app / "typed.ts").write_text("""import { Client } from 'kvclient';
            const sum: Promise<bigint> = new Client('').incr('key');
            // @ts-expect-error
            new Client('').put('key', 5);""")
        modules = subprocess.check_output([ROOT / "cmake/javascript-tools.sh"], text=True).strip()
        run(f"{modules}/.bin/tsc", "--strict", "--noEmit", "--target", "es2022", "--module", "node16", "typed.ts", cwd=self.app)

    def test_go_from_its_module_proxy(self):
        self.install_go("latest", GOPROXY=f"file://{self.built}/go", GONOSUMDB="kv.example")

    def test_go_from_git(self):
        run("git", "config", "--global", f"url.file://{self.repository}.insteadOf", "https://kv.example/kv", cwd=self.app)
        self.install_go("main", GOPROXY="direct", GOPRIVATE="kv.example")
