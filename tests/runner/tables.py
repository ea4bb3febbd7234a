"""The committed tables: tiers.txt, ledger.txt and skips.txt. Each file explains its columns."""
import collections
import dataclasses
import hashlib
import os
import re
import time
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
Run = collections.namedtuple("Run", "result date source seconds seed product test cause", defaults=[""] * 8)
WAIT_S_MIN = 10  # A shorter wait hardly delays the end of a run.
PRODUCT_FOLDERS = "bench", "client", "cmake", "multicast", "oracle", "partition"
# Runs and editors write these files.
NO_SOURCE = re.compile(r"(ledger|tiers)\.txt|.*\.pyc|\..*\.sw[a-p]|.*~|\.?#.*")
EMPTY_LEDGER = """\
# `make soak` notes each piece here: its name, last result, time in UTC, source hash, seconds, seed,
# product hash and test hash. Any further words are the cause of its last failure.
# The result "excused" is a skip that skips.txt lists, or that of a loaded piece, which is not root.
# `make release-check` adds the row FROZEN, and counts only later results. Delete that row if the
# version gets another feature, and this file once the version is released.
"""


class Table(dict):
    """The words of each row, by its first word."""

    def __init__(self, name, default=None):
        self.path = TOP / "tests" / name
        lines = (default if default and not self.path.exists() else self.path.read_text()).splitlines()
        if any(line.startswith("<<<<<<<") for line in lines):
            raise SystemExit(f"{self.path} has a merge conflict; keep the newer row of each name.")
        self.comments = [line for line in lines if line.startswith("#")]
        super().__init__((line.split()[0], line.split()[1:]) for line in lines if line.strip() and not line.startswith("#"))

    def save(self):
        path = self.path.resolve()  # The ledger of a release check's clone is a link to the checkout's.
        new = path.with_suffix(".new")
        new.write_text("\n".join([*self.comments, *(" ".join([name, *self[name]]).rstrip() for name in sorted(self)), ""]))
        new.replace(path)


def durations_of(result):
    """The figures for a row of tiers.txt. Only a test that mostly waits gets its elapsed seconds."""
    mostly_waits = result.seconds > 2 * result.cpu_seconds + WAIT_S_MIN
    return f"{result.cpu_seconds:.1f}" + (f" {result.seconds:.0f}" if mostly_waits else "")


def tiers_of(tests, logs):
    """The rows of tiers.txt. A test without one is in the gate, and one without seconds has those of its last run here."""
    tiers = Table("tiers.txt")
    for test in tests:
        row = tiers.setdefault(test.name, ["gate"])
        if row[1:] in ([], ["-"]) and (cpu := logs / test.name / "cpu").exists():
            row[1:] = cpu.read_text().split()
    return tiers


def figures_of(tiers, test):
    return [float(word) for word in tiers.get(test.name.split("@")[0], [])[1:] if word != "-"] or [0]


def cost_of(tiers, test):
    """Its recorded CPU seconds; 0 if it has none."""
    return figures_of(tiers, test)[0]


def length_of(tiers, test):
    """About how many seconds it runs."""
    return max(figures_of(tiers, test))


def wants_seed(test):
    """Without --first, a simulator takes its seeds from the clock."""
    return {"--seeds", "--all-planted"} & {*test.command} and "--first" not in test.command


def may_skip(test, reasons):
    listed = Table("skips.txt").get(test.name)
    return test.mode == "loaded" or bool(listed) and all(re.search(" ".join(listed), reason) for reason in reasons)


def pieces_of(tests):
    """The soak: its own tests, and the other tiers' tests of real processes in both modes."""
    real = [test for test in tests if "loaded" in test.labels or "soak" not in test.labels and "ci" not in test.labels and "clusters" in test.slots]
    needed = {fixture for test in tests if "soak" in test.labels or test in real for fixture in test.requires}
    timed = [test for test in tests if "soak" in test.labels or test in real or needed.intersection(test.provides)]
    return ([dataclasses.replace(test, mode="timed") for test in timed]
            + [dataclasses.replace(test, mode="loaded", name=test.name + "@loaded") for test in real])


def version():
    return re.search(r"project\(kv VERSION (\S+)", (TOP / "CMakeLists.txt").read_text())[1]


def is_source(file):
    return file.is_file() and not NO_SOURCE.fullmatch(file.name)


def hash_of(folders):
    """The hash covers the build and these folders."""
    digest = hashlib.sha256(b"".join(file.read_bytes() for file in sorted(TOP.glob("*Make*")) if is_source(file)))
    for folder in folders:
        for file in sorted((TOP / folder).rglob("*")):
            if is_source(file):
                digest.update(bytes(file.relative_to(TOP)) + file.read_bytes())
    return digest.hexdigest()[:10]


def source_hash():
    return hash_of([*PRODUCT_FOLDERS, "docs", "tests"])


def product_hash():
    return hash_of(PRODUCT_FOLDERS)


def files_of(test):
    """The scripts, programs and Python modules that its command names, but no shared helper."""
    named = [Path(test.directory, name) for word in test.command for name in (word, word.split(".")[0] + ".py")]
    return [file for file in named if os.path.isfile(file) and file.name not in ("bash", "unittest.sh")]


def test_hash(test):
    return hashlib.sha256(b"".join(file.read_bytes() for file in files_of(test))).hexdigest()[:10]


def now():
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime())


class Ledger(Table):
    def __init__(self):
        super().__init__("ledger.txt", EMPTY_LEDGER)

    def last(self, piece):
        words, columns = self.get(piece.name, []), Run._fields.index("cause")
        return Run(*words[:columns], cause=" ".join(words[columns:]))

    def may_be_repaired(self, piece, product):
        """A failure ends only with a repair or an explanation, and not by luck."""
        last = self.last(piece)
        return last.result == "failed" and bool(last.cause or last.product != product or last.test != test_hash(piece))

    def record(self, piece, result, source, product):
        verdict, last = {"late": "failed"}.get(result.verdict, result.verdict), self.last(piece)
        if verdict == "skipped" and may_skip(piece, result.reasons):
            verdict = "excused"
        run = Run(verdict, now(), source, f"{result.seconds:.0f}", piece.environment["KV_SEED"], product, test_hash(piece))
        if verdict == "failed":
            self[piece.name] = run
        elif last.result != "failed" or verdict == "passed" and self.may_be_repaired(piece, product):
            self[piece.name] = run._replace(cause=last.cause)
        else:
            self[piece.name] = last._replace(date=run.date, source=source)
        self.save()

    def by_urgency(self, pieces):
        """First the failures that may have been repaired, and then the oldest."""
        product = product_hash()
        return sorted(pieces, key=lambda piece: (not self.may_be_repaired(piece, product), self.last(piece).date))

    def unfinished(self, pieces, source):
        return [piece for piece in pieces if (last := self.last(piece)).source != source or last.result == "failed" and last.cause]

    def freeze(self):
        if self.get("FROZEN", [""])[0] != version():
            self["FROZEN"] = [version(), now()]
            self.save()
