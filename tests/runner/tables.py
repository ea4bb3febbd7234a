"""The committed tables: tiers.txt, ledger.txt and skips.txt. Each file explains its columns."""
import collections
import dataclasses
import hashlib
import re
import time
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
Run = collections.namedtuple("Run", "result date source seconds seed product", defaults=[""] * 6)
PRODUCT_FOLDERS = "bench", "client", "cmake", "multicast", "oracle", "partition"
# A release needs these pieces after the last change to its product: the sanitizers, the live
# application, the upgrades with their rollbacks, and the data of all releases.
FINAL = re.compile(r"ci\.(asan|tsan)|system\.live(_[\w.]+)?|compat\.(live|rolling|upgrade|data|backups)[\w.]*")


class Table(dict):
    """The words of each row, by its first word."""

    def __init__(self, name):
        self.path = TOP / "tests" / name
        lines = self.path.read_text().splitlines()
        if any(line.startswith("<<<<<<<") for line in lines):
            raise SystemExit(f"{self.path} has a merge conflict; keep the newer row of each name.")
        self.comments = [line for line in lines if line.startswith("#")]
        super().__init__((line.split()[0], line.split()[1:]) for line in lines if line.strip() and not line.startswith("#"))

    def save(self):
        new = self.path.with_suffix(".new")
        new.write_text("\n".join([*self.comments, *(" ".join([name, *self[name]]) for name in sorted(self)), ""]))
        new.replace(self.path)


def cost_of(tiers, test):
    """Its recorded CPU seconds; 0 if it has none."""
    return float(tiers.get(test.name.split("@")[0], ["-"])[-1].replace("-", "0"))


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


def hash_of(folders):
    """The hash covers the build and these folders, except for the tables that a run changes."""
    digest = hashlib.sha256(b"".join(file.read_bytes() for file in sorted(TOP.glob("*Make*")) if file.is_file()))
    for folder in folders:
        for file in sorted((TOP / folder).rglob("*")):
            if file.is_file() and file.name not in ("ledger.txt", "tiers.txt") and file.suffix != ".pyc":
                digest.update(bytes(file.relative_to(TOP)) + file.read_bytes())
    return digest.hexdigest()[:10]


def source_hash():
    return hash_of([*PRODUCT_FOLDERS, "docs", "tests"])


def product_hash():
    return hash_of(PRODUCT_FOLDERS)


def now():
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime())


class Ledger(Table):
    def __init__(self):
        super().__init__("ledger.txt")

    def last(self, piece):
        return Run(*self.get(piece.name, []))

    def record(self, piece, result, source, product):
        verdict, last = {"late": "failed"}.get(result.verdict, result.verdict), self.last(piece)
        if last.result == "failed" and (verdict == "skipped" or last.source == source):
            verdict = "failed"  # Only a repair ends a failure, and not luck.
        if verdict == "skipped" and may_skip(piece, result.reasons):
            verdict = "excused"
        self[piece.name] = Run(verdict, now(), source, f"{result.seconds:.0f}", piece.environment["KV_SEED"], product)
        self.save()

    def by_urgency(self, pieces, source):
        """First the failures that may have been repaired, and then the oldest."""
        return sorted(pieces, key=lambda piece: ((last := self.last(piece)).result != "failed" or last.source == source, last.date))

    def unfinished(self, pieces, source):
        return [piece for piece in pieces if self.last(piece).source != source]

    def freeze(self):
        if self.get("FROZEN", [""])[0] != version():
            self["FROZEN"] = [version(), now()]
            self.save()

    def owed(self, pieces):
        """Those that have not passed since this version's last feature, and the final ones that have not passed on this product."""
        (frozen, since), product = self.get("FROZEN", ["", ""]), product_hash()

        def counts(piece):
            last = self.last(piece)
            return last.result in ("passed", "excused") and last.date >= since and (last.product == product or not FINAL.fullmatch(piece.name))

        return [piece for piece in pieces if frozen != version() or not counts(piece)]
