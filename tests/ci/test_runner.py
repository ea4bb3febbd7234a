"""The runner's verdicts, retries and ledger, on stand-in tests that use the real rigs."""
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import textwrap
import unittest
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
# A daemon that has ended when this returns. The runner adopts it, since its parent ends first.
DEATH = """cp /bin/sh kvd; mkfifo go; pid=$(./kvd -c 'read x <go; exit 3' >/dev/null & echo $!); echo >go; await 60 test ! -e /proc/$pid"""
THREAD = "import threading; thread = threading.Thread(target=self.fail); thread.start(); thread.join()"
LATE_ONCE = "[ -e again ] || { touch again; await 0 false; }"


class Runner(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kv runner ")))
        self.build = self.top / "build"
        self.build.mkdir()
        (self.top / "oracle").mkdir()
        shutil.copytree(TESTS / "runner", self.top / "tests/runner")
        self.append("CMakeLists.txt", "project(kv VERSION 1.0.0 LANGUAGES C)")
        for name in "tests/skips.txt", "CHANGELOG.md":
            self.append(name, "")

    def append(self, name, line):
        with open(self.top / name, "a") as file:
            print(line, file=file)

    def declare(self, name, command, tier="gate", properties="RESOURCE_GROUPS clusters:1", cost=1):
        self.append("build/CTestTestfile.cmake", f"add_test({name} {command})\nset_tests_properties({name} PROPERTIES LABELS {tier} {properties})")
        self.append("tests/tiers.txt", f"{name} {tier} {cost}")

    def script(self, name, text, **options):
        self.append(f"build/{name}.sh", f". '{TESTS}/system/lib.sh'\n{text}\ndone_")
        self.declare(name, f"bash {name}.sh", **options)

    def python(self, name, *cases, **options):
        body = "".join(f"def test_{i}(self): {case}\n" for i, case in enumerate(cases))
        self.append(f"build/{name}.py", "import subprocess, unittest\nclass Case(unittest.TestCase):\n" + textwrap.indent(body, "  "))
        self.declare(name, f'bash "{TESTS}/support/unittest.sh" {name}', **options)

    def command(self, *options, program="main.py"):
        return [sys.executable, "-B", self.top / "tests/runner" / program, self.build, *options]

    def says(self, code, *options, **which):
        done = subprocess.run(self.command(*options, **which), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def commit(self, *changed):
        for name in changed:
            (self.top / name).parent.mkdir(exist_ok=True)
            self.append(name, "# an edit")
        settings = "-c user.name=test -c user.email=test@example.com -c commit.gpgsign=false".split()
        for words in ["init"], ["add", "--force", "."], ["commit", "-m", "a change"]:
            subprocess.run(["git", "-C", self.top, *settings, *words], check=True, capture_output=True)

    def make_history(self):
        for name, labels in ("far", "system;soak"), ("near", "story;gate"), ("other", "system;quick"), ("rare", "operate;extras"):
            self.script(name, "", tier=f'"{labels}"')
        self.commit()
        self.commit("oracle/a.c", "build/far.sh", "build/near.sh")
        self.commit("oracle/a.c", "build/near.sh")
        self.commit("client/b.c", "build/other.sh")

    def test_a_change_runs_the_tests_that_were_committed_with_its_files_and_the_closest_first(self):
        self.make_history()
        self.append("oracle/a.c", "a change")
        self.assertEqual(self.says(0, "--since=HEAD", "--list").split(), ["near", "far"])
        self.commit("build/rare.sh")
        self.assertIn("3 passed", self.says(0, "--since=HEAD~"))
        self.assertIn("no time for: rare near far\n", self.says(0, "--since=HEAD~", "--minutes=1e-12"))

    def test_a_new_file_takes_the_tests_of_its_folder(self):
        self.make_history()
        self.append("client/new.c", "")
        self.assertEqual(self.says(0, "--since=HEAD", "--list").split(), ["other"])

    def test_a_change_needs_only_the_packages_of_its_tests(self):
        self.make_history()
        for name, needs in ("client/b.c", "--quick"), ("oracle/a.c", "--checks"), ("build/rare.sh", "--all"):
            self.append(name, "")
            self.assertEqual(self.says(0, "--since=HEAD", "--needs").strip(), needs)

    def test_a_change_without_history_or_tests_names_the_soak(self):
        self.script("a", "")
        self.assertRegex(self.says(1, "--since=HEAD"), "lacks the history.*make soak AREA=")
        self.commit()
        self.assertRegex(self.says(0, "--since=HEAD"), "No test belongs.*make soak AREA=")
        self.assertIn("SINCE must name a commit", self.says(1, "--since=typo"))

    def test_a_test_that_waits_starts_early_and_its_wait_costs_no_budget(self):
        self.declare("computes", "true", cost=5)
        self.declare("waits", "true", cost="0.1 9999")
        self.assertEqual(self.says(0, "--list").split(), ["waits", "computes"])
        self.says(0, program="check_tiers.py")

    def test_a_timeout_runs_once_more_is_named_and_keeps_the_logs_of_that_moment(self):
        self.script("a", f"""mkdir $work/gate; echo first >$work/gate/log; trap 'echo later >>$work/gate/log; complain x >/dev/null; finish' EXIT
            {LATE_ONCE}""")
        self.assertRegex(self.says(0), "retried: a .*\n1 passed, 0 failed, 0 skipped\n$")
        self.assertEqual([log.read_text() for log in self.build.glob("logs/a-*/gate/log")], ["first\n"])

    def test_a_second_timeout_fails(self):
        self.script("a", "echo >>runs; await 0 false")
        self.python("b", "raise TimeoutError")
        self.script("hangs", "tail -f /dev/null", properties="TIMEOUT 1")
        self.assertRegex(self.says(1), "(?s)retried: b .*0 passed, 3 failed")
        self.assertEqual((self.build / "runs").read_text(), "\n\n")

    def test_no_other_failure_is_retried(self):
        causes = ["same answer 1 2", "(same answer 1 2)", "expect 0 false", "echo ALARM >$work/log", "echo AddressSanitizer >$work/a.log", DEATH,
                  "sh -c 'exit 3' kvd & await 60 test ! -e /proc/$!"]
        for i, cause in enumerate(causes):
            self.script(f"a{i}", cause + "; await 0 false")
        self.python("b", "self.fail()", "raise TimeoutError")
        self.python("c", "subprocess.run(['kvmissing'])")
        self.python("d", THREAD + "; raise TimeoutError")
        self.python("e", "\n try: self.fail()\n finally: raise TimeoutError")
        said = self.says(1)
        self.assertNotIn("retried", said)
        self.assertRegex(said, "(?s)kvd ended with 3.*0 passed, 11 failed")

    def test_a_failure_that_the_test_has_not_noticed_counts(self):
        self.script("a", "(same answer 1 2)")
        self.script("b", DEATH.replace("exit 3", "kill -SEGV $$"))
        self.script("c", "redis-absent; same unrelated 1 1; same answer 1 2")
        self.python("d", THREAD)
        self.assertRegex(self.says(1), "(?s)kvd ended with SIGSEGV.*0 passed, 4 failed")

    def test_a_skip_is_counted_with_its_reason_and_fails_in_ci_unless_it_is_listed(self):
        self.script("a", "expect 0 redis-absent", properties="FIXTURES_SETUP tool")
        self.script("user", "expect 0 false", properties="FIXTURES_REQUIRED tool")
        self.script("part", "echo skipped: absent part")
        self.python("b", "pass", "self.skipTest('absent case')")
        self.python("c", "subprocess.run(['absent-browser'])")
        self.assertRegex(self.says(0), "(. skipped: .*absent.*\n){5}0 passed, 0 failed, 5 skipped")
        self.append("tests/skips.txt", "a redis-absent\nb another reason")
        self.assertIn("0 passed, 4 failed, 1 skipped", self.says(1, "--strict"))

    def test_a_daemon_counts_and_does_not_outlive_its_test(self):
        self.script("a", """setsid -f perl -e '1 until (times)[0] > 0.3; $| = 1; print $$; sleep' >pid; await 60 test -s pid""", cost="-")
        self.says(0)
        self.says(0, "--record")
        self.assertGreaterEqual(float((self.top / "tests/tiers.txt").read_text().split()[-1]), 0.3)
        self.assertFalse(os.path.exists("/proc/" + (self.build / "pid").read_text()))

    def test_only_the_soak_checks_durations_and_it_retries_nothing(self):
        self.script("slow", "on_time kept_time it 2 1")
        self.says(0)
        self.script("late", LATE_ONCE, tier="soak")
        self.assertRegex(self.says(1, "--soak"), "(?s)passed +slow@loaded.*1 passed, 2 failed")

    def test_the_soak_resumes_after_a_kill_with_failures_first(self):
        for name, text in ("a", ""), ("b", "expect 0 test -e mended"), ("c", "[ -e mended ] || tail -f /dev/null"):
            self.script(name, text, tier="soak", properties="RESOURCE_LOCK one")
        self.assertIn("3 pieces are left", self.says(0, "--soak", "--minutes=1e-12"))
        with subprocess.Popen(self.command("--soak"), stdout=subprocess.PIPE, text=True) as soak:
            next(line for line in soak.stdout if line.startswith("[2/3]"))
            soak.send_signal(signal.SIGKILL)
            soak.stdout.read()
        self.assertEqual(self.says(0, "--soak", "--list").split(), ["c"])
        self.append("oracle/source.c", "a change")
        self.assertEqual(self.says(0, "--soak", "--list").split(), ["b", "c", "a"])
        self.append("build/mended", "")
        self.assertIn("2 passed", self.says(0, "--soak", "--area=b c"))
        self.assertIn("'typo'", self.says(1, "--soak", "--area=b typo"))

    def test_a_failure_of_the_soak_keeps_its_seed_and_ends_only_with_a_change_of_the_product(self):
        self.script("a", "echo $KV_SEED >>seeds; " + LATE_ONCE, tier="soak")
        self.says(1, "--soak", "--release")
        self.assertIn("1 passed", self.says(1, "--soak", "--release"))
        for unrelated in "tests/source.c", "oracle/.source.c.swp", "Makefile~":
            self.append(unrelated, "an edit")
        self.assertRegex(self.says(1, "--soak", "--release"), "(?s)keeps these failures: a.*1 passed")
        self.append("oracle/source.c", "a fix")
        self.says(0, "--soak", "--release")
        self.assertEqual(len(set((self.build / "seeds").read_text().split())), 1)

    def test_a_change_of_a_test_ends_only_its_own_failure(self):
        self.script("a", "expect 0 test -e lucky", tier="soak")
        self.python("b", "open('lucky')", tier="soak")
        self.script("c", "expect 0 test -e lucky", tier="soak")
        self.says(1, "--soak")
        for name in "lucky", "a.sh", "b.py":
            self.append(f"build/{name}", "# an edit")
        self.assertIn("keeps these failures: c.", self.says(0, "--soak"))

    def test_a_recorded_cause_covers_one_failure_and_the_piece_must_still_pass(self):
        def explain():
            ledger.write_text(ledger.read_text().rstrip() + " the disk was full\n")

        ledger = self.top / "tests/ledger.txt"
        self.script("a", "expect 0 test -e lucky", tier="soak")
        self.says(1, "--soak", "--release")
        explain()
        self.says(1, "--soak", "--release")
        self.append("build/lucky", "")
        self.assertIn("1 passed", self.says(1, "--soak", "--release"))
        explain()
        self.says(0, "--soak", "--release")
        self.assertRegex(ledger.read_text(), "a passed .* the disk was full")

    def test_a_patch_after_a_release_needs_no_soak(self):
        self.script("ci.tsan", "", tier="soak")
        self.says(0, program="check_tiers.py")
        self.says(0, "--soak")
        self.append("oracle/source.c", "a comment")
        self.says(0, program="check_tiers.py")
        self.assertIn("1 passed", self.says(0, "--soak", "--release"))

    def test_a_release_needs_every_piece_but_not_again_after_a_fix(self):
        self.script("a", "[ -e tool ] || skip no tool", tier="soak")
        self.assertIn("still needs 1", self.says(1, "--soak", "--release"))
        self.assertIn("calls 1.0.0 released", self.says(1, program="check_tiers.py"))
        self.append("build/tool", "")
        self.says(0, "--soak", "--release")
        self.append("tests/source.c", "a fix")
        self.says(0, program="check_tiers.py")

    def test_a_release_needs_the_final_pieces_again_after_a_change_of_the_product(self):
        for name in "ci.tsan", "system.live_long", "compat.stored.data_0.9", "system.lives", "sim.node_fresh.catch-up", "sim.fresh.locks", "sim.node":
            self.script(name, "", tier="soak")
        for name in "ci.clang", "sim.easy_planted", "sim.provoked_planted", "sim.node_planted":
            self.script(name, "", tier="soak")
        self.says(0, "--soak", "--release")
        self.append("tests/source.c", "a test")
        self.says(0, program="check_tiers.py")
        self.append("oracle/source.c", "a fix")
        self.assertIn("8 pieces", self.says(1, program="check_tiers.py"))
        self.assertIn("8 passed", self.says(0, "--soak", "--release"))
        self.says(0, program="check_tiers.py")

    def release(self, version):
        """Commits everything as the release before this version, and begins this one."""
        self.commit()
        commit = subprocess.check_output(["git", "-C", self.top, "rev-parse", "HEAD"], text=True).strip()
        changelog, released = self.top / "CHANGELOG.md", re.search(r"VERSION (\S+)", (self.top / "CMakeLists.txt").read_text())[1]
        changelog.write_text(f"## {released} ({commit})\n{changelog.read_text()}")
        (self.top / "CMakeLists.txt").write_text(f"project(kv VERSION {version} LANGUAGES C)")
        return set(self.says(0, "--soak", "--release", "--list").split())

    def test_unchanged_pieces_take_turns_from_release_to_release(self):
        names = {f"piece{i}" for i in range(20)}
        for name in *names, "ci.tsan":
            self.declare(name, "true", tier="soak")
        first, second, third = map(self.release, ("1.0.1", "1.1.0", "2.0.0"))
        self.assertEqual((first | second, first & second, third), (names | {"ci.tsan"}, {"ci.tsan"}, first))
        self.assertTrue(5 < len(first) < 16, first)

    def test_a_release_needs_what_is_changed_new_or_failed_whoever_has_the_turn(self):
        self.make_history()
        self.script("broken", "expect 0 false", tier="soak")
        self.says(1, "--soak", "--area=broken")
        for version in "1.1.0", "1.2.0":
            self.release(version)
            self.append("oracle/a.c", "a change")
            new = {f"new{i}_{version}" for i in range(8)}
            for name in new:
                self.declare(name, "true", tier="soak")
            self.assertLessEqual({"far", "near", "near@loaded", "broken", *new}, set(self.says(0, "--soak", "--release", "--list").split()))

    def test_a_release_needs_changed_scripts_and_the_simulators_of_changed_code(self):
        simulators, scripts = {f"sim.s{i}" for i in range(8)}, {f"app{i}" for i in range(8)}
        self.make_history()
        for name in simulators:
            self.declare(name, "true", tier="soak")
        self.append("tests/app.sh", "true")
        for name in scripts:
            self.declare(name, f'bash "{self.top}/tests/app.sh"', tier="soak")
        needed = self.release("1.1.0")
        self.assertTrue(simulators - needed and scripts - needed, needed)
        self.append("oracle/a.c", "a change")
        self.append("tests/app.sh", "true")
        self.assertLessEqual(simulators | scripts, set(self.says(0, "--soak", "--release", "--list").split()))

    def test_ci_has_a_budget_and_no_seed_from_the_clock(self):
        self.append("CHANGELOG.md", "## 1.0.0 (not released)")
        self.declare("explores", "true --seeds 1", tier="soak", cost=9999)
        self.says(0, program="check_tiers.py")
        self.declare("a", "true --seeds 1", cost=9999)
        self.declare("b", "true", tier="slow")
        self.assertRegex(self.says(1, program="check_tiers.py"), "a takes its seeds from the clock.*\n.*b has the tier 'slow'.*\n.*9999 CPU seconds")

    def test_a_test_needs_no_row_and_counts_with_its_last_run(self):
        self.append("tests/tiers.txt", "")
        self.append("build/CTestTestfile.cmake", "add_test(new true)\nset_tests_properties(new PROPERTIES LABELS gate RESOURCE_GROUPS cores:1)")
        self.says(0, program="check_tiers.py")
        self.says(0)
        (self.build / "logs/new/cpu").write_text("9999.0")
        self.assertIn("9999 CPU seconds", self.says(1, program="check_tiers.py"))
