"""A cluster of real nodes on imitated machines, three for each group (docs/bench/scaling.md)."""
import contextlib
import json
import mmap
import pathlib
import socket
import subprocess
import tempfile
import time
from typing import Any

REPLICAS = 3
# The fields of struct control in slow_cores.c.
SINCE_NS, CLOCK_FACTOR, CPU_FACTOR, USED_NS = range(4)
CONTROL_BYTES = 4096


class Control:
    """Steers the processes that have its `environment`."""

    def __init__(self, programs: pathlib.Path, directory: pathlib.Path) -> None:
        library = programs.parent / "bench/slow_cores.so"
        if not library.exists():
            raise SystemExit(f"{library} does not exist; run 'make everything' first")
        with open(directory / "control", "w+b") as file:
            file.truncate(CONTROL_BYTES)
            self.fields = memoryview(mmap.mmap(file.fileno(), CONTROL_BYTES)).cast("q")
        self.environment = {"LD_PRELOAD": str(library), "KV_SLOW_FILE": file.name}

    def slow_down(self, cpu_factor: int, clock_factor: int) -> None:
        """Gives each node cores with clock_factor / cpu_factor of the real speed. This works once."""
        assert self.fields[SINCE_NS] == 0
        self.fields[CPU_FACTOR] = cpu_factor
        self.fields[CLOCK_FACTOR] = clock_factor
        self.fields[SINCE_NS] = time.monotonic_ns() + 100_000_000  # No clock may step back.


class Cluster(contextlib.ExitStack):
    """The cluster runs at full speed until slow_down. Leaving it ends all of its processes."""

    def __init__(self, programs: pathlib.Path, partitions: int, **environment: str) -> None:
        super().__init__()
        self.programs = programs.resolve()
        self.groups = [range(REPLICAS * group + 1, REPLICAS * (group + 1) + 1) for group in range(partitions + 1)]
        try:
            self.directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="kv-bench-", dir="/dev/shm")))
            self.control = Control(self.programs, self.directory)
            self.slow_down = self.control.slow_down
            # An imitated machine has one core, so its node has no I/O threads.
            self.environment = {**self.control.environment, "KVD_PROCEDURES": str(self.programs / "procedures"),
                                "KV_IO_THREADS": "0", **environment}
            self._start_nodes()
        except BaseException:
            self.close()
            raise

    def _reserve_address(self) -> str:
        holder = self.enter_context(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{holder.getsockname()[1]}"

    def _start_nodes(self) -> None:
        addresses = {node: self._reserve_address() for group in self.groups for node in group}
        (self.directory / "cluster.yaml").write_text(json.dumps({
            "cluster": "imitated",
            "partitions": len(self.groups) - 1,
            "nodes": [{"id": node, "endpoint": f"tcp://{address}"} for node, address in addresses.items()],
            "groups": [{"id": number, "members": list(group)} for number, group in enumerate(self.groups)],
        }))
        for node in addresses:
            with open(self.directory / f"{node}.log", "w") as log:
                options = f"--config cluster.yaml --node {node} --dir {node} --security none --monitor off --segment-mib 8 --keep-leaders"
                self.start("kvd", *options.split(), node=node, stdout=log, stderr=log)
        self.environment["KV_ENDPOINTS"] = addresses[1]
        self.kvctl("scan", "--count-only")  # This waits for the leaders of all partitions.

    def start(self, program: str, *arguments: str, node: int = 0, **streams: Any) -> "subprocess.Popen[str]":
        process = subprocess.Popen([str(self.programs / program), *arguments], cwd=self.directory, text=True,
                                   env=dict(self.environment, KV_SLOW_NODE=str(node)), **streams)
        self.enter_context(process)
        self.callback(process.kill)
        return process

    def kvctl(self, *arguments: str) -> Any:
        command = [str(self.programs / "kvctl"), *arguments, "--timeout", "60s", "-o", "json"]
        return json.loads(subprocess.check_output(command, cwd=self.directory, env=self.environment))

    def busy_seconds(self) -> list[list[float]]:
        """Returns, by group and replica, the imitated time that the node has worked since slow_down."""
        fields = self.control.fields
        scale = fields[CPU_FACTOR] / max(fields[CLOCK_FACTOR], 1) / 1e9
        return [[fields[USED_NS + node] * scale for node in group] for group in self.groups]

    def busiest_since(self, before: list[list[float]]) -> list[float]:
        """Returns, by group, the most that a replica has worked since that busy_seconds."""
        return [max(new - old for old, new in zip(*pair)) for pair in zip(before, self.busy_seconds())]
