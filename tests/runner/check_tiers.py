"""usage: check_tiers.py BUILD

The tiers keep their budgets, only the soak takes seeds from the clock, and a version that is being
released has passed its part of the soak.
"""
import sys
from pathlib import Path

import release
import schedule
import tables

# CPU seconds, with a warm cache. Each is what its time on two cores leaves after the build.
BUDGETS = {("quick",): 300, ("quick", "gate"): 2100}


def faults(tests, tiers):
    tier_of = {test: tiers.get(test.name, ["gate"])[0] for test in tests}
    for test, tier in tier_of.items():
        if tier not in ("quick", "gate", "soak"):
            yield f"{test.name} has the tier '{tier}' in tests/tiers.txt; write quick, gate or soak"
        if tier != "soak" and tables.wants_seed(test):
            yield f"{test.name} takes its seeds from the clock; give it --first, or move it to the soak"
    for names, budget in BUDGETS.items():
        chosen = schedule.fixtures_first([test for test in tests if tier_of[test] in names], tests)
        yield from (f"{test.name} prepares a test of an earlier tier; move it there" for test in chosen if tier_of[test] not in names)
        if (total := sum(tables.cost_of(tiers, test) for test in chosen)) > budget:
            yield f"the tests of {' and '.join(names)} take {total:.0f} CPU seconds, of at most {budget}; move some to a later tier"
    is_released = f"## {tables.version()} (not released)" not in (tables.TOP / "CHANGELOG.md").read_text()
    if is_released and "FROZEN" in tables.Ledger() and (owed := release.owed(tables.pieces_of(tests))):
        yield (f"CHANGELOG.md calls {tables.version()} released, but {len(owed)} pieces of the soak have not passed; "
               "mark it '(not released)' until 'make release-check' passes, and delete tests/ledger.txt after the release")


if __name__ == "__main__":
    build = Path(sys.argv[1])
    declared = schedule.declared(build)
    sys.exit("\n".join(f"check_tiers: {fault}" for fault in faults(declared, tables.tiers_of(declared, build / "logs"))) or 0)
