"""Finds the tests of real processes that belong to a change, whatever their tier.

The history knows them: a feature's script was written and fixed in the same commits as its source.
"""
import collections
import math
import os
import subprocess
from pathlib import PurePath

import tables

SCRIPTS_PER_FILE = 3
ADVICE = "Choose tests by name with 'make soak AREA=WORD'; tests/tiers.txt lists the names."


def git(*words):
    return subprocess.run(["git", "-C", tables.TOP, *words], check=True, capture_output=True, text=True).stdout


def base_of(revision):
    """The last commit that the checkout shares with this revision."""
    try:
        if not (tables.TOP / ".git").exists() or git("rev-parse", "--is-shallow-repository").strip() == "true":
            raise SystemExit(f"This checkout lacks the history, which tells the tests of a change. {ADVICE}")
        return git("merge-base", revision, "HEAD").strip()
    except FileNotFoundError:
        raise SystemExit(f"The history cannot be read, because git is not installed. {ADVICE}")
    except subprocess.CalledProcessError as error:
        raise SystemExit(f"{error.stderr}The changes since '{revision}' are unknown; SINCE must name a commit. {ADVICE}")


def commits(revision):
    """Yields the files that each commit has changed, by their latest names."""
    latest = {}
    for commit in git("log", "--format=%x00", "--name-status", "--find-renames", revision).split("\0"):
        rows = [line.split("\t") for line in commit.splitlines() if line]
        yield {latest.get(row[-1], row[-1]) for row in rows if row[0] != "R100"}
        latest.update({row[1]: latest.get(row[2], row[2]) for row in rows if row[0].startswith("R")})


def script_of(test):
    script = test.command[1]
    if script.endswith("unittest.sh"):
        script = test.command[2].split(".")[0] + ".py"
    return os.path.relpath(os.path.realpath(os.path.join(test.directory, script)), tables.TOP)


def sources_among(files):
    return [PurePath(file) for file in sorted(files) if file.startswith(tables.PRODUCT_FOLDERS) and not file.endswith((".txt", ".md"))]


def weights_of(scripts, history):
    """How often each script was committed with each source file and folder. A small commit says more than a large one."""
    weights = collections.defaultdict(collections.Counter)
    for files in history:
        sources, tested = sources_among(files), sorted(files & scripts)
        for path in {path for source in sources for path in (source, *list(source.parents)[:-1])}:
            weights[path].update({script: 1 / len(tested) / math.sqrt(len(sources)) for script in tested})
    return weights


def closeness_of(scripts, changed, weights):
    """A changed script is closest. Each changed source file has one vote, which its scripts share, or else those of its folder."""
    closeness = collections.Counter(dict.fromkeys(changed & scripts, math.inf))
    for source in sources_among(changed):
        known = next((weights[path] for path in (source, *source.parents) if weights[path]), collections.Counter())
        closeness.update({script: weight / sum(known.values()) for script, weight in known.most_common(SCRIPTS_PER_FILE)})
    return closeness


def changed_files(base):
    return set((git("diff", "--name-only", "--no-renames", base) + git("ls-files", "--others", "--exclude-standard")).splitlines())


def since(revision, tests):
    """The tests of the changes since that revision, committed or not, with the closest first."""
    base = base_of(revision)
    changed = changed_files(base)
    script = {test: script_of(test) for test in tests if {"system", "story", "operate"} & {*test.labels} and not test.requires}
    scripts = set(script.values())
    closeness = closeness_of(scripts, changed, weights_of(scripts, commits(base)))
    return sorted((test for test in script if closeness[script[test]]), key=lambda test: -closeness[script[test]])
