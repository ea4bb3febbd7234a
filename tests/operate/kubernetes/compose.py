"""compose.py IMAGE_ROOT: runs the services of docs/examples/compose.yaml, as Compose itself reads them.

It stands in for a container engine, and must be process 1 of new network and mount namespaces, in an
empty directory. Each container has its own address, and is a read-only chroot with only its volumes.
"""
import json
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

FILE = Path(__file__).resolve().parents[3] / "docs/examples/compose.yaml"
IMAGE_USER, IMAGE_DIRECTORY = "7400:7400", "/var/lib/kv"
PATIENCE_S = 120


def run(*words, **options):
    return subprocess.run(list(map(str, words)), **{"check": True, "stdout": subprocess.PIPE, "text": True, **options})


class Container:
    def __init__(self, name, spec, address):
        self.name, self.spec, self.root = name, spec, Path(name, "root")
        for part in "root", "upper", "work":
            Path(name, part).mkdir(parents=True)
        run("mount", "-t", "overlay", "-o", f"lowerdir={sys.argv[1]},upperdir={name}/upper,workdir={name}/work", "overlay", self.root)
        shutil.copy("hosts", self.root / "etc/hosts")
        for path in "dev", "proc":
            run("mount", "--rbind", "/" + path, self.root / path)
        for mount in spec["volumes"]:
            volume, target = Path("volumes", mount["source"]), Path(f"{self.root}{mount['target']}")
            target.mkdir(parents=True, exist_ok=True)
            if not volume.exists():  # it takes the owner of the image's directory
                volume.mkdir(parents=True)
                os.chown(volume, target.stat().st_uid, target.stat().st_gid)
            run("mount", "--bind", "-r" if mount.get("read_only") else "-w", volume, target)
        run("mount", "-o", "remount,bind,ro", self.root)
        for words in ("netns add {0}", "link add {0} up master services type veth peer eth0 netns {0}", "-n {0} link set lo up",
                      "-n {0} link set eth0 up", "-n {0} address add {1}/24 dev eth0"):
            run("ip", *words.format(name, address).split())

    def words(self, *words):
        user, group = self.spec.get("user", IMAGE_USER).split(":")
        return ["nsenter", f"--net=/run/netns/{self.name}", "unshare", "--root", self.root, "--wd", self.spec.get("working_dir", IMAGE_DIRECTORY),
                "setpriv", "--reuid", user, "--regid", group, "--clear-groups", "env", "-i", "PATH=/usr/bin:/bin",
                *map("=".join, self.spec.get("environment", {}).items()), *(word.replace("$$", "$") for word in words)]

    def start(self):
        with open(self.name + ".log", "a") as log:
            self.process = subprocess.Popen(self.words(*self.spec["entrypoint"] or [], *self.spec["command"]), stdout=log, stderr=log)

    def await_health(self):
        deadline = time.monotonic() + PATIENCE_S
        while run(*self.words("sh", "-c", self.spec["healthcheck"]["test"][1]), check=False, stderr=subprocess.DEVNULL).returncode != 0:
            assert time.monotonic() < deadline, f"{self.name} is not healthy; see {os.getcwd()}/{self.name}.log"
            time.sleep(0.3)


def main():
    specs = json.loads(run("docker-compose", "-f", FILE, "config", "--format=json").stdout)["services"]
    addresses = {name: f"10.87.0.{number}" for number, name in enumerate(specs, 2)}
    Path("hosts").write_text("".join(f"{address} {name}\n" for name, address in addresses.items()))
    run("mount", "-t", "tmpfs", "run", "/run")
    run("ip", "link", "add", "services", "up", "address", "02:00:00:00:00:01", "type", "bridge")
    run("ip", "address", "add", "10.87.0.1/24", "dev", "services")
    containers = {name: Container(name, spec, addresses[name]) for name, spec in specs.items()}
    keys, admin = containers.pop("keys"), containers["admin"]
    redis = ("redis-cli", "-h", addresses["gate"], "--user", "app", "--pass", "secret-word", "--no-auth-warning")

    for count in 1, 2:  # the second `up` finds the volumes of the first
        keys.start()
        assert keys.process.wait() == 0, Path("keys.log").read_text()
        for container in containers.values():
            container.start()
        for container in containers.values():
            container.await_health()
        run(*admin.words("kvctl", "user", "add", "app", "--role", "writer", "--password"), input="secret-word\n")
        run(*admin.words("kvctl", "status"))
        containers["db1"].process.kill()
        run(*admin.words("kvctl", "incr", "starts", "--timeout", "30s"))
        assert run(*redis, "get", "starts").stdout == f"{count}\n"
        for container in containers.values():
            container.process.terminate()
            container.process.wait()

    file = Path("volumes/ca/cluster.yaml")
    assert "partitions: 1\n" in file.read_text()
    file.write_text(file.read_text().replace("partitions: 1", "partitions: 3"))  # as an earlier release has left it
    keys.start()
    assert keys.process.wait() == 0 and "partitions: 3\n" in Path("volumes/db1-config/cluster.yaml").read_text()

    for name, container in containers.items():
        found = [file.name for mount in container.spec["volumes"] for file in Path("volumes", mount["source"]).rglob("*.pem")]
        assert found == [{"gate": "user-gateway.pem", "admin": "user-admin.pem"}.get(name, f"node-{name[-1]}.pem")], f"{name} can read {found}"
    print("ok: compose")


if __name__ == "__main__":
    main()
