"""Runs the tests of a finished build; see docs/internals/testing.md. -R, -E, -L and -LE select tests, as for ctest."""
import argparse
import collections
import math
import os
import random
import signal
import sys
import time
from pathlib import Path

import related
import release
import schedule
import tables

SELECTORS = ("-R", "-E", "-L", "-LE")
OUTPUT_LINES_MAX = 150
RETRIES_MAX = 5  # More timeouts than that are no accident.


def parse():
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("build", type=Path)
    parser.add_argument("--strict", action="store_true", help="a skip fails, unless tests/skips.txt lists it")
    parser.add_argument("--soak", action="store_true", help="run the soak's pieces, and note each in tests/ledger.txt")
    parser.add_argument("--release", action="store_true", help="of the soak, run what the release needs and has not passed")
    parser.add_argument("--minutes", type=float, default=math.inf, help="with --soak or --since, start no test after that time")
    parser.add_argument("--area", default="", help="only names that contain one of these words")
    parser.add_argument("--since", help="only the tests of real processes that belong to the changes since this commit")
    parser.add_argument("--needs", action="store_true", help="print the tests' option for cmake/install-dependencies.sh, and run nothing")
    parser.add_argument("--list", action="store_true", help="print the names, and run nothing")
    parser.add_argument("--record", action="store_true", help="copy the CPU seconds of the latest runs to tests/tiers.txt, and run nothing")
    if not os.environ.get("KV_PATIENCE", "1").lstrip("0").isdigit():
        parser.error("KV_PATIENCE must be a whole number from 1 on")
    options, selection = parser.parse_known_args()
    if unknown := [word for word in selection if word.startswith("-") and word not in SELECTORS]:
        parser.error(f"{unknown[0]} is unknown; of ctest's options, only {', '.join(SELECTORS)} apply")
    if not options.minutes > 0 or options.minutes != math.inf and not (options.soak or options.since):
        parser.error("MINUTES must be above 0, and limits only the soak and test-change")
    return options, selection


def in_area(tests, area):
    words = area.replace(",", " ").lower().split()
    for word in words:
        if not any(word in test.name.lower() for test in tests):
            sys.exit(f"No test of this tier has '{word}' in its name; tests/tiers.txt lists the names.")
    return [test for test in tests if not words or any(word in test.name.lower() for word in words)]


def needs_of(tests):
    if any("extras" in test.labels for test in tests):
        return "--all"
    return "--quick" if all("quick" in test.labels for test in tests) else "--checks"


class Report:
    def __init__(self, total):
        self.total, self.results, self.notes = total, {}, []

    def add(self, test, result, logs):
        self.results[test] = result
        logs /= test.name
        print(f"[{len(self.results)}/{self.total}] {result.verdict:7} {test.name} ({result.seconds:.1f} s, CPU {result.cpu_seconds:.1f} s)")
        if result.verdict == "passed":
            (logs / "cpu").write_text(tables.durations_of(result))
        if result.reasons:
            self.notes.append(f"{result.verdict}: {test.name}: {'; '.join(result.reasons)}")
        if result.verdict in ("late", "failed") and result.seconds:
            print(*(logs / "output").read_text(errors="replace").splitlines()[-OUTPUT_LINES_MAX:], sep="\n")
            kept = logs.rename(logs.with_name(f"{test.name}-{time.strftime('%m%d-%H%M%S')}-{os.getpid()}-{len(self.notes)}"))
            self.notes[-1] += f"; its logs are in {kept}"

    def close(self):
        counts = collections.Counter(result.verdict for result in self.results.values())
        failed = counts["failed"] + counts["late"]
        print(*(f"* {note}" for note in self.notes), f"{counts['passed']} passed, {failed} failed, {counts['skipped']} skipped", sep="\n")
        return int(failed > 0)


def run_once(tests, options):
    logs, report = options.build / "logs", Report(len(tests))

    def run(some, until=math.inf):
        for test, result in schedule.run(some, logs, until):
            if options.strict and result.verdict == "skipped" and not tables.may_skip(test, result.reasons):
                result = schedule.Result("failed", ["tests/skips.txt does not allow this skip", *result.reasons])
            report.add(test, result, logs)

    run(tests, time.monotonic() + 60 * options.minutes)
    if left := [test.name for test in tests if test not in report.results]:
        report.notes.append(f"MINUTES left no time for: {' '.join(left)}")
    for test in [test for test, result in report.results.items() if result.verdict == "late"][:RETRIES_MAX]:
        run([test])
        report.notes.append(f"retried: {test.name} ran once more, alone: {report.results[test].verdict}")
    return report


def run_soak(pieces, options, source):
    logs, report = options.build / "logs", Report(len(pieces))
    product = tables.product_hash()
    ledger, fresh = tables.Ledger(), os.environ.get("KV_SEED") or str(random.randrange(1, 2**30))
    print(f"The soak has {len(pieces)} pieces to run, {'without a limit' if options.minutes == math.inf else f'for {options.minutes:g} minutes'}.")
    for piece in pieces:
        last = ledger.last(piece)
        seed = last.seed if last.result == "failed" else fresh
        piece.environment = {**piece.environment, "KV_SEED": seed, "KVBENCH_SEED": seed}
        if tables.wants_seed(piece):
            piece.command = [*piece.command, "--first", seed]
    for piece, result in schedule.run(pieces, logs, time.monotonic() + 60 * options.minutes):
        tables.Ledger().record(piece, result, source, product)
        report.add(piece, result, logs)
    if left := len(pieces) - len(report.results):
        report.notes.append(f"{left} pieces are left; the same command continues with them.")
    if failures := [name for name, row in tables.Ledger().items() if row[0] == "failed"]:
        report.notes.append(f"The ledger keeps these failures: {' '.join(failures)}. Each must pass after a change of the product or of that test, "
                            "or after you have appended its cause to its row in tests/ledger.txt.")
    return report


def record(tests, tiers, logs):
    for test in tests:
        row = tiers.setdefault(test.name, ["gate", "-"])
        if (cpu := logs / test.name / "cpu").exists():
            row[1:] = cpu.read_text().split()
    tiers.save()


def main():
    options, selection = parse()
    tests, began = schedule.declared(options.build, *selection), time.monotonic()
    if options.record:
        return record(in_area(tests, options.area), tables.Table("tiers.txt"), options.build / "logs")
    tiers = tables.tiers_of(tests, options.build / "logs")
    if not tests:
        sys.exit("No test is selected. Unit tests need cmocka, and tests/tiers.txt lists the names.")
    # Those that need the machine for themselves start first, then the builds, then the longest.
    tests.sort(key=lambda test: (-test.slots.get("clusters", 1), -len(test.slots), not test.provides, -tables.length_of(tiers, test)))
    if options.soak:
        tests, ledger, source = tables.pieces_of(tests), tables.Ledger(), tables.source_hash()
    chosen = in_area(tests, options.area)
    if options.since:
        chosen = [test for test in related.since(options.since, tests) if test in chosen]
        if not chosen:
            return print(f"No test belongs to the changes since {options.since}; SINCE=COMMIT looks further back. {related.ADVICE}", file=sys.stderr)
    if options.soak:
        if options.release and not options.list:
            ledger.freeze()
        chosen = release.in_order(tests, chosen) if options.release else ledger.by_urgency(ledger.unfinished(chosen, source) or chosen)
    chosen = schedule.fixtures_first(chosen, tests)
    if options.needs:
        return print(needs_of(chosen))
    if options.list:
        return print(*(test.name for test in chosen), sep="\n")
    report = run_soak(chosen, options, source) if options.soak else run_once(chosen, options)
    print(f"The tests took {time.monotonic() - began:.0f} s, and {sum(result.cpu_seconds for result in report.results.values()):.0f} s of CPU time.")
    if owed := options.release and release.owed(tests):
        report.notes.append(f"The release still needs {len(owed)} pieces to pass, such as {owed[0].name}.")
    return report.close() or int(bool(owed))


if __name__ == "__main__":
    sys.stdout.reconfigure(line_buffering=True, errors="replace")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # A user's settings must not lead a test to a real cluster, nor make's into the makes that tests run.
    for name in ("KV_ENDPOINTS", "KV_CLUSTER", "KV_IDENTITY", "KV_LOCK_TOKEN", "KVGATE_OPTIONS",
                 "MAKEFLAGS", "MAKELEVEL", "AREA", "MINUTES", "SINCE"):
        os.environ.pop(name, None)
    os.environ["KVBENCH_SEED"] = "1"
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        print("Interrupted; the running tests are stopping their processes.")
        sys.exit(130)
