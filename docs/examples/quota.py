#!/usr/bin/env python3
"""Soft quotas: freeze the tenants that are above their limits, and thaw them once they are below.

    quota.py frozen.json 50 acme/=200 --under tenants/

A tenant is a name that `kvctl du` lists and that ends with ':' or '/'. Run this as an admin, every
minute or so. It thaws only the prefixes that it has frozen, and keeps those in the file.
"""
import argparse
import collections
import json
import os
import pathlib
import subprocess
import sys
from typing import Any

MIB = 1024 * 1024
NAMES_MAX = 1000000


def kvctl(*words: str) -> Any:
    return json.loads(subprocess.check_output(["kvctl", "-o", "json", *words]))


def warn(text: str) -> None:
    print(f"quota: {text}", file=sys.stderr)


def freeze(name: str, option: str, word: str) -> bool:
    """One name that fails must not keep the others from their turn. kvctl prints the reason."""
    has_worked = subprocess.call(["kvctl", "freeze", "-o", "json", option, "--", name],
                                 stdout=subprocess.DEVNULL) == 0
    print(word if has_worked else "failed", json.dumps(name))
    return has_worked


def own_limit(text: str) -> tuple[str, float]:
    name, _, mib = text.rpartition("=")
    if not name.endswith((":", "/")):
        raise argparse.ArgumentTypeError(f"'{text}' is not like acme/=200")
    return name, float(mib)


def measure(under: str) -> collections.Counter[str]:
    """A name has one row for each Redis database. A binary name is no string, and is left out."""
    sizes: collections.Counter[str] = collections.Counter()
    for row in kvctl("du", "--limit", str(NAMES_MAX), "--", under)["result"]:
        if isinstance(row["name"], str) and row["name"].endswith((":", "/")):
            sizes[row["name"]] += row["bytes"]
    return sizes


def descend(under: str, sizes: collections.Counter[str]) -> str:
    """Below 'tenants', du lists 'tenants/' as one name, which has the keys of all tenants."""
    for level in under + "/", under + ":":
        if level in sizes and under and not under.endswith((":", "/")):
            warn(f"--under {under} is taken as {level}")
            return level
    return under


def save(file: pathlib.Path, names: set[str]) -> None:
    partial = file.with_name(file.name + ".partial")
    with partial.open("w") as stream:
        json.dump(sorted(names), stream)
        stream.flush()
        os.fsync(stream.fileno())
    partial.replace(file)


def main() -> bool:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("file", type=pathlib.Path, help="the prefixes that this script has frozen")
    parser.add_argument("mib", type=float, help="the limit of each tenant")
    parser.add_argument("limits", type=own_limit, nargs="*", metavar="NAME=MIB", help="other limits")
    parser.add_argument("--under", default="", metavar="PREFIX", help="what all names begin with")
    options = parser.parse_args()
    sizes = measure(options.under)
    under = descend(options.under, sizes)
    if under != options.under:
        sizes = measure(under)
    if not sizes:
        warn(f"no tenant has keys under {json.dumps(under)}; a tenant's name ends with / or :")
    limits = {under + name.removeprefix(under): mib for name, mib in options.limits}
    for name in sorted(limits.keys() - sizes.keys()):
        warn(f"{json.dumps(name)} has a limit, but is no tenant that has keys; check its spelling")
    over = {name for name, size in sizes.items() if size > limits.get(name, options.mib) * MIB}
    states = {row["prefix"]: row["state"] for row in kvctl("freeze")["prefixes"]
              if isinstance(row["prefix"], str)}
    ours = set(json.loads(options.file.read_text())) if options.file.exists() else set()
    ours = {name for name in ours if states.get(name) == "allows-deletes"}
    added = over - set(states)
    save(options.file, ours | added)  # This comes first, so that a failure below forgets nothing.
    thawed = {name for name in sorted(ours - over) if freeze(name, "--off", "thawed")}
    frozen = {name for name, _ in sizes.most_common()
              if name in added and freeze(name, "--allow-deletes", "frozen")}
    save(options.file, (ours | added) - thawed)
    return thawed == ours - over and frozen == added


if __name__ == "__main__":
    try:
        sys.exit(0 if main() else "quota: some names have failed; the next run tries them again")
    except (subprocess.CalledProcessError, OSError, ValueError) as failure:
        sys.exit(f"quota: {failure}")
