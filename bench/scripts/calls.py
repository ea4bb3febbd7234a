#!/usr/bin/env -S python3 -B
"""The throughput of C procedures in each mode, on three nodes (docs/bench/procedures.md).

The calls sleep on 16 imitated cores, or compute on the real ones.
"""
import harness


def main() -> None:
    parser = harness.parser(__doc__, rounds=5, ms=1500)
    kinds = "sleep", "compute"
    parser.add_argument("--kinds", nargs="+", choices=kinds, default=kinds, help="default: both")
    options = parser.parse_args()
    for kind in options.kinds:
        preload = f"{options.bin}/libmany_cores.so" if kind == "sleep" else ""
        with harness.cluster(options.bin, "--partitions", 1, LD_PRELOAD=preload,
                             KVD_PROCEDURES=f"{options.bin}/procedures") as kv:
            kv.kvctl("procedures", "use", "work")
            for mode in "order", "declared", "turns", "verify":
                kv.kvctl("procedures", "mode", "{" + mode + "}", mode)
            print(f"Calls that {kind}:\n", flush=True)
            print(kv.run("kvcalls", kind, options.rounds, options.ms, kv.addresses[0]))


if __name__ == "__main__":
    harness.main(main)
