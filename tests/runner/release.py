"""Chooses the pieces of the soak that a release needs; see docs/internals/testing.md."""
import re
import zlib

import related
import tables

# A release needs these pieces after the last change to its product: the sanitizers, fresh seeds of
# every simulator profile, the live application, the upgrades with their rollbacks, and the data of all releases.
FINAL = re.compile(r"ci\.(asan|tsan|clang)|sim\.(easy|provoked)_planted|sim\.(node_)?fresh[\w.-]*"
                   r"|system\.live(_[\w.]+)?|compat\.(live|rolling|upgrade|stored|backups)[\w.]*")
# Every simulator runs most of this code, so any change in it needs them all.
SIMULATED = "client/core/", "client/lib/", "multicast/", "oracle/", "partition/", "tests/sim/"


def earlier_commits():
    """The commits of the changelog's releases before this version, with the latest first."""
    headings = re.findall(r"(?m)^## (\S+) \(([0-9a-f]+)\)$", (tables.TOP / "CHANGELOG.md").read_text())
    return [commit for version, commit in headings if version != tables.version()]


def changed_since(commit, pieces):
    """The pieces whose tests are new since that commit, or belong to its later changes."""
    base = related.base_of(commit)
    known = set(related.git("show", f"{base}:tests/tiers.txt").split())
    changed = related.changed_files(base)
    paths = {tables.TOP / file for file in changed}
    has_simulated = any(file.startswith(SIMULATED) for file in changed)

    def is_affected(piece):
        return (piece.name.split("@")[0] not in known or has_simulated and piece.name.startswith("sim.")
                or any(file.resolve() in paths for file in tables.files_of(piece)))

    return {*related.since(commit, pieces), *filter(is_affected, pieces)}


def needed(pieces):
    """The final pieces, those of what has changed, and half of the others.

    The halves alternate with the number of earlier releases. So each piece runs at least for every
    second release, and no record has to outlive a release.
    """
    if not (earlier := earlier_commits()):
        return set(pieces)
    in_turn = [piece for piece in pieces if (zlib.crc32(piece.name.encode()) + len(earlier)) % 2 == 0]
    return {*in_turn, *changed_since(earlier[0], pieces), *(piece for piece in pieces if FINAL.fullmatch(piece.name))}


def owed(pieces):
    """The open failures, and the needed pieces that have not passed since the last feature or, if they are final, on this product."""
    ledger, product, wanted = tables.Ledger(), tables.product_hash(), needed(pieces)
    frozen, since = ledger.get("FROZEN", ["", ""])

    def is_owed(piece):
        last = ledger.last(piece)
        is_current = frozen == tables.version() and last.date >= since and (last.product == product or not FINAL.fullmatch(piece.name))
        return last.result == "failed" or piece in wanted and not (is_current and last.result in ("passed", "excused"))

    return list(filter(is_owed, pieces))


def in_order(pieces, chosen):
    """Those of the chosen pieces that are owed. The final ones run last, because a fix would repeat them."""
    urgent = tables.Ledger().by_urgency([piece for piece in owed(pieces) if piece in chosen])
    return sorted(urgent, key=lambda piece: bool(FINAL.fullmatch(piece.name)))
