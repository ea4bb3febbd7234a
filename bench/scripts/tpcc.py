#!/usr/bin/env python3
"""Runs the order-entry workload of `kvbench tpcc` on three durable kv nodes and on PostgreSQL.

Each round starts, loads, measures and removes one system after the other, so that none works in
the background of another. The data are in $TMPDIR, which should be on a disk. PostgreSQL needs
Debian's packages postgresql and libpq-dev; no existing server is used.
"""
import argparse
import contextlib
import json
import os
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

TOP = Path(__file__).resolve().parents[2]
SYSTEMS = {"procedures": "kv, procedures", "lua": "kv, Lua", "kv": "kv, interactive",
           "other": "kv, other nodes",
           "locks": "PostgreSQL, row locks", "serializable": "PostgreSQL, serializable"}
CALLS = "procedures", "lua"
KV_ONLY = "store_kv.c", "procedures.c"
LIBRARY = ["bench/load/histogram.c", "bench/load/interrupt.c", "bench/load/option_table.c",
           "bench/load/parse.c", "client/format/parse.c", "multicast/base/assert.c", "multicast/base/bytes.c",
           "multicast/base/prng.c"]
ELSEWHERE = "KV_ENDPOINTS", "KV_IDENTITY", "KV_LOCK_TOKEN", "KVGATE_OPTIONS"
TABLE = "CREATE TABLE tpcc (key text PRIMARY KEY, value text NOT NULL) WITH (fillfactor = 80)"
SETTINGS = """
listen_addresses = ''
fsync = on
synchronous_commit = on
shared_buffers = 1GB
max_wal_size = 8GB
# Each statement is planned once, and walks the index.
plan_cache_mode = force_generic_plan
enable_seqscan = off
enable_bitmapscan = off
max_parallel_workers_per_gather = 0
jit = off
# Predicate locks stay on rows, and never grow to cover the only table.
max_pred_locks_per_transaction = 4096
max_pred_locks_per_page = 64
# Serialization failures are routine.
log_min_messages = fatal
"""

Report = dict[str, Any]
Results = dict[tuple[str, int], list[Report]]  # by system and terminals, and then by round


def run(*words: object, **options: Any) -> str:
    """Return the command's output, or exit with its errors."""
    command = [str(word) for word in words]
    done = subprocess.run(command, capture_output=True, text=True, **options)
    if done.returncode != 0:
        sys.exit(f"tpcc.py: {' '.join(command)} ended with {done.returncode}:\n{done.stderr}")
    return str(done.stdout)


def find_postgres() -> Path:
    if shutil.which("pg_config"):
        programs, headers = map(Path, run("pg_config", "--bindir", "--includedir").splitlines())
        if (programs / "initdb").exists() and (headers / "libpq-fe.h").exists():
            return programs
    sys.exit("tpcc.py: PostgreSQL is not installed; run 'apt install postgresql libpq-dev', "
             "or give --systems procedures kv")


def compile_client(program: Path) -> None:
    sources = [path for path in TOP.glob("bench/tpcc/*.c") if path.name not in KV_ONLY]
    headers, libraries = run("pg_config", "--includedir", "--libdir").splitlines()
    run("cc", "-O2", "-std=c11", "-D_GNU_SOURCE", "-I.", "-I" + headers, "-L" + libraries, *sources,
        *LIBRARY, "-lpq", "-ljansson", "-lm", "-pthread", "-o", program, cwd=TOP)


def load(client: list[object], options: argparse.Namespace) -> None:
    run(*client, "--seconds", 0, "--warehouses", options.warehouses,
        "--customers", options.customers, "--items", options.items)


@contextlib.contextmanager
def loaded_kv(system: str, options: argparse.Namespace) -> Iterator[list[object]]:
    """Yield the command that measures a new cluster."""
    with tempfile.TemporaryDirectory(prefix="kv-tpcc-") as work:
        os.environ["KV_CLUSTER"] = work + "/cluster"
        nodes = options.other if system == "other" else options.bin
        client = [options.bin / "kvbench", "tpcc", *["--" + system] * (system in CALLS)]
        try:
            run(nodes / "kvctl", "cluster", "start", "--nodes", 3, "--tags",
                "--partitions", options.warehouses)
            load(client, options)
            run(nodes / "kvctl", "checkpoint", "--timeout", "600s")
            yield client
        finally:
            subprocess.run([nodes / "kvctl", "cluster", "destroy", "-q"], stdout=subprocess.DEVNULL)


@contextlib.contextmanager
def loaded_postgres(client: list[object], options: argparse.Namespace) -> Iterator[list[object]]:
    """Yield the command that measures a new server, whose socket is in a private directory."""
    programs = find_postgres()
    with tempfile.TemporaryDirectory(prefix="kv-tpcc-") as work:
        owner: dict[str, Any] = {"cwd": work}
        if os.geteuid() == 0:  # PostgreSQL does not run as root.
            shutil.chown(work, "postgres", "postgres")
            owner.update(user="postgres", group="postgres", extra_groups=[])
        os.environ.update(PGHOST=work, PGDATA=work + "/data", PGUSER="tpcc", PGDATABASE="postgres")
        run(programs / "initdb", "--locale=C", "--auth=trust", "--username=tpcc", **owner)
        with open(work + "/data/postgresql.conf", "a") as file:
            print(SETTINGS, file=file)
            print(f"unix_socket_directories = '{work}'", file=file)
            print("max_connections =", options.warehouses * max(options.terminals) + 20, file=file)
        try:
            run(programs / "pg_ctl", "start", "--log", "log", **owner)
            run(programs / "psql", "-X", "-c", TABLE)
            load(client, options)
            run(programs / "psql", "-X", "-c", "VACUUM ANALYZE tpcc", "-c", "CHECKPOINT")
            yield client
        except SystemExit:
            sys.stderr.write(Path(work, "log").read_text())
            raise
        finally:
            subprocess.run([programs / "pg_ctl", "stop", "--silent", "--mode=immediate"], **owner)


def measure(system: str, program: Path, options: argparse.Namespace, results: Results) -> None:
    if system in (*CALLS, "kv", "other"):
        loaded = loaded_kv(system, options)
    else:
        loaded = loaded_postgres([program, system], options)
    with loaded as client:
        for terminals in options.terminals:
            report = json.loads(run(*client, "--terminals", terminals, "--seconds", options.seconds,
                                    "-o", "json", *["--local"] * options.local,
                                    *["--by-district"] * options.by_district))
            reports = results.setdefault((system, terminals), [])
            reports.append(report)
            print(f"round {len(reports)}, {SYSTEMS[system]}, terminals {terminals}: "
                  f"{report['throughput']:.0f} a second", file=sys.stderr)
            if options.reports:
                print(json.dumps({"system": system, **report}), file=options.reports, flush=True)


def spread(figures: list[float], digits: int) -> str:
    if not figures:
        return "-"
    low, median, high = min(figures), statistics.median(figures), max(figures)
    return f"{median:.{digits}f} ({low:.{digits}f}..{high:.{digits}f})"


def cells(reports: list[Report], baselines: list[Report]) -> list[str]:
    def overall(figure: Callable[[Report], float], digits: int) -> str:
        return spread([figure(report["by_kind"]["all"]) for report in reports], digits)

    rates = [report["throughput"] for report in reports]
    bases = [report["throughput"] for report in baselines]
    entries = [report["log_entries_per_transaction"] for report in reports]
    return [spread(rates, 0),
            spread([rate / base for rate, base in zip(rates, bases) if base > 0], 2),
            overall(lambda total: total["p99_us"] / 1000, 0),
            overall(lambda total: total["attempts"] / total["count"], 2),
            overall(lambda total: total["failed"] + total["in_doubt"], 0),
            spread([count for count in entries if count is not None], 1)]


def print_table(options: argparse.Namespace, results: Results) -> None:
    print("Derived from TPC-C, and not comparable with published TPC-C results.\n")
    print("| terminals for each warehouse | system | transactions a second | relative to row locks "
          "| p99, ms | attempts | failed | log entries |\n" + "|---" * 8 + "|")
    for terminals in options.terminals:
        for system in options.systems:
            row = cells(results[system, terminals], results.get(("locks", terminals), []))
            print(f"| {terminals} | {SYSTEMS[system]} | {' | '.join(row)} |")


def positive(text: str) -> int:
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def read_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("bin", nargs="?", type=Path, default=TOP / "build/bin", help="default: build/bin")
    for name, default in dict(rounds=5, seconds=10, warehouses=4, customers=300,
                              items=10000).items():
        add("--" + name, type=positive, default=default, metavar="N", help=f"default: {default}")
    add("--terminals", type=positive, nargs="+", default=[1, 10, 40], metavar="N",
        help="for each warehouse; default: 1 10 40")
    add("--by-district", action="store_true", help="a delivery takes ten transactions")
    add("--local", action="store_true", help="no transaction uses a second warehouse")
    usual = [*CALLS, "kv", "locks", "serializable"]
    add("--systems", nargs="+", choices=usual, default=usual, help="default: all")
    add("--other", type=Path, metavar="BIN", help="also run this kvbench on another build's nodes")
    add("--reports", type=argparse.FileType("w"), metavar="FILE", help="keep each run's JSON")
    options = parser.parse_args()
    options.bin = options.bin.resolve()
    if options.other:
        options.other = options.other.resolve()
        options.systems.append("other")
    for program in options.bin / "kvbench", (options.other or options.bin) / "kvctl":
        if not program.exists():
            parser.error(f"{program} does not exist; run make, or name the programs' directory")
    return options


def main() -> None:
    options = read_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    for name in list(os.environ):  # These could lead to somebody's real data.
        if name.startswith("PG") or name in ELSEWHERE:
            del os.environ[name]
    results: Results = {}
    with tempfile.TemporaryDirectory(prefix="kv-tpcc-") as work:
        program = Path(work, "tpcc-postgres")
        if {"locks", "serializable"} & set(options.systems):
            find_postgres()
            compile_client(program)
        for number in range(options.rounds):
            first = number % len(options.systems)
            for system in options.systems[first:] + options.systems[:first]:
                measure(system, program, options, results)
    print_table(options, results)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
