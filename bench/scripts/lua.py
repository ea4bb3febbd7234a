#!/usr/bin/env -S python3 -B
"""Transfers on one tag, by redis-benchmark (docs/bench/procedures.md).

They are a Lua procedure on three nodes, a script at the gateway, and the same script at one server
that syncs every write. --requests are for one connection; 64 send twelve times as many.
"""
import re
from argparse import Namespace

import harness

ACCOUNTS = 10000
SCRIPT = """local has = tonumber(redis.call("get", KEYS[1]) or 0)
if has < 1 then return redis.error_reply("not enough") end
redis.call("set", KEYS[1], has - 1)
redis.call("set", KEYS[2], tonumber(redis.call("get", KEYS[2]) or 0) + 1)
return has - 1"""
ARGUMENT = '{"from":"%s__rand_int__","to":"%s__rand_int__","amount":1}'


def prepare(port: str) -> list[str]:
    """Create the accounts, and return the command that runs the script."""
    for first in range(0, ACCOUNTS, 500):
        pairs = ((f"{{bank}}{number:012}", 1000000) for number in range(first, first + 500))
        harness.run("redis-cli", "-p", port, "mset", *(word for pair in pairs for word in pair))
    digest = harness.run("redis-cli", "-p", port, "script", "load", SCRIPT).strip()
    return [port, "evalsha", digest, "2", "{bank}__rand_int__", "{bank}__rand_int__"]


def row(options: Namespace, loads: list[list[str]], connections: int) -> list[object]:
    def rate(load: int) -> float:
        port, *command = loads[load]
        requests = options.requests * (1 if connections == 1 else 12)
        output = harness.run("redis-benchmark", "-p", port, "-c", connections, "-n", requests,
                             "-r", ACCOUNTS, "--csv", *command)
        return float(output.rsplit('","', 7)[1])

    procedure, script, server, computed = harness.interleaved(
        options.rounds, range(len(loads)), rate).values()
    return [connections, procedure, script, server, harness.ratios(procedure, server),
            harness.ratios(computed, server)]


def main() -> None:
    parser = harness.parser(__doc__, rounds=3, requests=4000)
    parser.add_argument("--server", choices=["redis", "valkey"], default="redis")
    options = parser.parse_args()
    harness.need("redis-benchmark", "redis-tools")
    with (harness.cluster(options.bin, "--partitions", 1) as kv,
          harness.redis(options.server) as peer):
        bank, computed = harness.TOP / "docs/examples/bank.lua", kv.directory / "computed.lua"
        # In this copy, a row's name is no string of the argument.
        computed.write_text(re.sub(r"kv\.(get|put)\((own\()?(a\.from|account)", r"\g<0>:sub(2)",
                                   bank.read_text()))
        for program in bank, computed:
            kv.kvctl("procedures", "load", program)
        gate, server = (address.split(":")[1] for address in (kv.gate["redis"], *peer.addresses))
        loads = [[gate, "kv.call", "{bank}", "bank.transfer", ARGUMENT % ("", "")],
                 prepare(gate), prepare(server),
                 [gate, "kv.call", "{bank}", "computed.transfer", ARGUMENT % ("x", "x")]]
        harness.table(["connections", "Lua procedure, calls/s", "script at the gateway",
                       "the server", "procedure, relative to the server", "with computed names"],
                      (row(options, loads, connections) for connections in (1, 64)))


if __name__ == "__main__":
    harness.main(main)
