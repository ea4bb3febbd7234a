#!/usr/bin/env -S python3 -B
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
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import harness
from harness import TOP, run

SYSTEMS = {"procedures": "kv, procedures", "lua": "kv, Lua", "kv": "kv, interactive",
           "other": "kv, other nodes",
           "locks": "PostgreSQL, row locks", "serializable": "PostgreSQL, serializable"}
CALLS = "procedures", "lua"
KV_ONLY = "store_kv.c", "procedures.c"
LIBRARY = ["bench/load/histogram.c", "bench/load/interrupt.c", "bench/load/option_table.c",
           "bench/load/parse.c", "client/format/parse.c", "multicast/base/assert.c",
           "multicast/base/bytes.c", "multicast/base/decimal.c", "multicast/base/duration.c",
           "multicast/base/prng.c"]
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
Results = dict[str, list[dict[int, Report]]]  # by system, round and terminals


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
    run("cc", "-O2", "-std=c23", "-D_GNU_SOURCE", "-I.", "-I" + headers, "-L" + libraries, *sources,
        *LIBRARY, "-lpq", "-ljansson", "-lm", "-pthread", "-o", program, cwd=TOP)


def load(client: list[object], options: argparse.Namespace) -> None:
    run(*client, "--seconds", 0, "--warehouses", options.warehouses,
        "--customers", options.customers, "--items", options.items)


@contextlib.contextmanager
def loaded_kv(system: str, options: argparse.Namespace) -> Iterator[list[object]]:
    """Yield the command that measures a new cluster."""
    nodes = options.other if system == "other" else options.bin
    with harness.cluster(nodes, "--partitions", options.warehouses) as kv:
        client = [options.bin / "kvbench", "tpcc", "--cluster", kv.directory / "cluster",
                  *["--" + system] * (system in CALLS)]
        load(client, options)
        kv.kvctl("checkpoint")
        yield client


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


def measure(system: str, program: Path, options: argparse.Namespace) -> dict[int, Report]:
    if system in (*CALLS, "kv", "other"):
        loaded = loaded_kv(system, options)
    else:
        loaded = loaded_postgres([program, system], options)
    reports = {}
    with loaded as client:
        for terminals in options.terminals:
            reports[terminals] = report = json.loads(run(
                *client, "--terminals", terminals, "--seconds", options.seconds, "-o", "json",
                *["--local"] * options.local, *["--by-district"] * options.by_district))
            print(f"{SYSTEMS[system]}, terminals {terminals}: {report['throughput']:.0f} a second",
                  file=sys.stderr)
            if options.reports:
                print(json.dumps({"system": system, **report}), file=options.reports, flush=True)
    return reports


def row(results: Results, system: str, terminals: int) -> list[object]:
    reports = [one[terminals] for one in results[system]]
    totals = [report["by_kind"]["all"] for report in reports]
    rates = [report["throughput"] for report in reports]
    bases = [one[terminals]["throughput"] for one in results.get("locks", [])]
    entries = [report["log_entries_per_transaction"] for report in reports]
    return [terminals, SYSTEMS[system], rates, harness.ratios(rates, bases),
            [total["p99_us"] / 1000 for total in totals],
            [total["attempts"] / total["count"] for total in totals],
            sum(total["failed"] + total["in_doubt"] for total in totals),
            [count for count in entries if count is not None]]


def read_options() -> argparse.Namespace:
    parser = harness.parser(__doc__, rounds=5, seconds=10, warehouses=4, customers=300, items=10000,
                            terminals=[1, 10, 40])
    add = parser.add_argument
    add("--by-district", action="store_true", help="a delivery takes ten transactions")
    add("--local", action="store_true", help="no transaction uses a second warehouse")
    usual = [*CALLS, "kv", "locks", "serializable"]
    add("--systems", nargs="+", choices=usual, default=usual, help="default: all")
    add("--other", type=harness.programs, metavar="BIN",
        help="also run this kvbench on another build's nodes")
    add("--reports", type=argparse.FileType("w"), metavar="FILE", help="keep each run's JSON")
    options = parser.parse_args()
    options.systems += ["other"] * (options.other is not None)
    return options


def main() -> None:
    options = read_options()
    for name in list(os.environ):  # These could lead to somebody's real data.
        if name.startswith("PG"):
            del os.environ[name]
    with tempfile.TemporaryDirectory(prefix="kv-tpcc-") as work:
        program = Path(work, "tpcc-postgres")
        if {"locks", "serializable"} & set(options.systems):
            find_postgres()
            compile_client(program)
        results = harness.interleaved(options.rounds, options.systems,
                                      lambda system: measure(system, program, options))
    print("Derived from TPC-C, and not comparable with published TPC-C results.\n")
    harness.table(["terminals for each warehouse", "system", "transactions a second",
                   "relative to row locks", "p99, ms", "attempts", "failed in all", "log entries"],
                  (row(results, system, terminals)
                   for terminals in options.terminals for system in options.systems))


if __name__ == "__main__":
    harness.main(main)
