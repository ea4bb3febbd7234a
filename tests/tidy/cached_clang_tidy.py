"""usage: cached_clang_tidy.py BUILD HEADER_FILTER OPTION... <SOURCES

Runs clang-tidy on each source, from the top of the tree. A clean result is kept in the cache as an
empty file. Its name is a hash of clang-tidy's version, rules and options, of the compiler's flags,
and of every file that the source includes. A finding is never kept.
"""
import collections
import contextlib
import functools
import hashlib
import json
import os
import re
import shlex
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

BUILD, HEADER_FILTER, *OPTIONS = sys.argv[1:]


def run(*words, **options):
    return subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace", **options)


CACHE = run(Path(__file__).parent / "../../cmake/cache-directory.sh", "clang-tidy").stdout.strip()
RULES = [re.findall(".*version.*", run("clang-tidy-22", "--version").stdout), OPTIONS]
COMMANDS = collections.defaultdict(list)
for entry in json.loads(Path(BUILD, "compile_commands.json").read_text()):
    COMMANDS[Path(entry["file"]).resolve()].append(entry)


@functools.cache
def describe(path, name, _changed_ns):
    return [name, bool(re.search(HEADER_FILTER, name)), hashlib.sha256(Path(path).read_bytes()).hexdigest()]


def entry_of(source):
    """The entry for the source as it is now; None if there is no cache, or its headers are unknown."""
    commands = COMMANDS.get(Path(source).resolve())
    if not CACHE or not commands:
        return None
    inputs = RULES + [rules.read_text() for folder in Path(source).parents for rules in folder.glob(".clang-tidy")]
    for command in commands:
        words = shlex.split(command["command"])
        words[words.index("-o") + 1] = "-"
        listed = run(*words, "-M", cwd=command["directory"])
        if listed.returncode != 0:
            return None
        inputs.append(words)
        for name in re.split(r"(?<!\\)\s+", listed.stdout.replace("\\\n", "").strip())[1:]:
            path = os.path.join(command["directory"], name.replace("\\", ""))
            inputs.append(describe(path, name, os.stat(path).st_ctime_ns))
    return Path(CACHE, hashlib.sha256(repr(inputs).replace(os.getcwd(), ".").encode()).hexdigest())


def check(source):
    entry = entry_of(source)
    if entry and entry.exists():
        return "cached"
    result = run("clang-tidy-22", "-p", BUILD, "--header-filter=" + HEADER_FILTER, *OPTIONS, source)
    print(re.sub(r"(?m)^\d+ warnings? generated\.\n", "", result.stdout), end="", flush=True)
    if result.returncode != 0:
        return "failed"
    if entry and entry == entry_of(source):  # Nobody has edited it meanwhile.
        with contextlib.suppress(OSError):
            entry.touch()
    return "clean"


with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
    verdicts = collections.Counter(pool.map(check, sys.stdin.read().splitlines()))
print(f"check_clang_tidy: {verdicts['clean']} clean, {verdicts['cached']} clean and unchanged, {verdicts['failed']} with findings")
sys.exit(1 if verdicts["failed"] else 0)
