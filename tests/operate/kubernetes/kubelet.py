"""kubelet.py TOKEN: stands in for the kubelet, the volume provisioner and DNS.

A container is process 1 of its own namespaces, in a read-only chroot of its image. Each pod gets a new
address. Memory limits are plain files, and are not enforced. A Service's name resolves to its pods.
In the working directory, POD.log is a pod's output, and a file hold-POD keeps the pod from starting.
"""
import base64
import collections
import contextlib
import http.client
import ipaddress
import itertools
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import threading
import time
from pathlib import Path

DNS_CACHE_SECONDS = 6
POLL_SECONDS = 0.3
RESTART_BACKOFF_SECONDS = 5  # a kubelet delays a restart too; no scenario waits for this
HOSTS = 12
CORE = "/api/v1/namespaces/default/"
LISTS = {kind: CORE + kind for kind in ("secrets", "configmaps", "persistentvolumeclaims", "pods")}
LISTS["volumes"] = "/api/v1/persistentvolumes"
LISTS["slices"] = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"

objects = {}  # by kind and name
local = threading.local()
numbers = itertools.count(2)


def log(*words):
    print(time.strftime("%T"), *words, flush=True)


def run(*words):
    subprocess.run(words, check=True)


def api(method, path, body=None):
    """Retries until the server has given a definite answer."""
    form = "application/merge-patch+json" if method == "PATCH" else "application/json"
    if not hasattr(local, "server"):
        trust = ssl.create_default_context(cafile="certificates/apiserver.crt")
        local.server = http.client.HTTPSConnection("10.88.0.1", 6443, context=trust, timeout=30)
    while True:
        try:
            local.server.request(method, path, body and json.dumps(body), {"Authorization": "Bearer " + sys.argv[1], "Content-Type": form})
            response = local.server.getresponse()
            text = response.read()
            if response.status >= 400:
                log(method, path, text)
            if response.status < 429:
                return json.loads(text)
        except (OSError, http.client.HTTPException):
            local.server.close()
        time.sleep(POLL_SECONDS)


def files_of(volume):
    """The contents of a volume of Secrets or ConfigMaps, by path; None while a required one is missing."""
    files = {}
    for source in volume["projected"]["sources"] if "projected" in volume else [volume]:
        secret = "secret" in source
        wanted = source["secret" if secret else "configMap"]
        found = objects["secrets" if secret else "configmaps"].get(wanted.get("secretName") or wanted["name"])
        if found:
            data = {key: base64.b64decode(text) for key, text in found.get("data" if secret else "binaryData", {}).items()}
            data = {key: text.encode() for key, text in found.get("data", {}).items()} | data
            files |= {item["path"]: data[item["key"]] for item in wanted.get("items", [])} or data
        elif not wanted.get("optional"):
            return None
    return files


def publish(directory, files, mode, group):
    """Replaces all files at once, as the kubelet does: they are reached through the link ..data."""
    previous = list(directory.glob("..[0-9]*"))
    version = directory / f"..{time.time_ns()}"
    for name, content in files.items():
        file = version / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content)
        file.chmod(mode)
        os.chown(file, 0, group)
    (directory / "..next").symlink_to(version.name)
    (directory / "..next").rename(directory / "..data")
    for name in set(os.listdir(version)) - set(os.listdir(directory)):
        (directory / name).symlink_to("..data/" + name)
    for old in previous:
        shutil.rmtree(old)


class Probe:
    def __init__(self, spec, address, at_first):
        self.spec, self.address = spec, address
        self.passing = at_first or not spec
        self.failures = 0
        self.due = time.monotonic() + (spec or {}).get("initialDelaySeconds", 0)

    def answers(self):
        get = self.spec["httpGet"]
        target = {"host": self.address, "port": get["port"], "timeout": self.spec["timeoutSeconds"]}
        if get["scheme"] == "HTTPS":  # the kubelet does not verify a pod's certificate
            connection = http.client.HTTPSConnection(**target, context=ssl._create_unverified_context())
        else:
            connection = http.client.HTTPConnection(**target)
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request("GET", get["path"])
            return connection.getresponse().status < 400
        return False

    def passes(self):
        if self.spec and time.monotonic() >= self.due:
            self.due = time.monotonic() + self.spec["periodSeconds"]
            self.failures = 0 if self.answers() else self.failures + 1
            self.passing = self.failures < (self.spec["failureThreshold"] if self.passing else 1)
        return self.passing


class Pod(threading.Thread):
    def __init__(self, pod):
        super().__init__(name=pod["metadata"]["name"], daemon=True)
        self.uid, self.labels, self.spec = pod["metadata"]["uid"], pod["metadata"].get("labels", {}), pod["spec"]
        self.user = self.spec["securityContext"]
        number = next(numbers)
        self.network = f"pod{number}"
        self.address = str(ipaddress.ip_address("10.88.0.0") + number)
        self.home = Path("/run/pods", self.uid)
        self.directories, self.published = {}, {}
        self.reported = None

    def grace(self):
        """The seconds that a deleted pod has to stop, or None if it is not deleted."""
        current = objects["pods"].get(self.name, {}).get("metadata", {})
        return current.get("deletionGracePeriodSeconds") if current.get("uid") == self.uid else 0

    def report(self, phase, ready=False):
        if self.reported == (phase, ready):
            return
        self.reported = (phase, ready)
        log(self.name, self.address, phase, "ready" if ready else "")
        condition = {"type": "Ready", "status": str(ready), "lastTransitionTime": time.strftime("%FT%TZ", time.gmtime())}
        status = {"phase": phase, "podIP": self.address, "podIPs": [{"ip": self.address}], "conditions": [condition]}
        api("PATCH", f"{CORE}pods/{self.name}/status", {"metadata": {"uid": self.uid}, "status": status})

    def update_volumes(self):
        """Returns whether all volumes exist."""
        for volume in self.spec["volumes"]:
            name = volume["name"]
            directory = self.home / "volumes" / name
            if source := volume.get("secret") or volume.get("configMap") or volume.get("projected"):
                files = files_of(volume)
                if files is None:
                    return False
                if files != self.published.get(name):
                    publish(directory, files, source["defaultMode"], self.user["fsGroup"])
                    self.published[name] = files
            else:
                if "persistentVolumeClaim" in volume:
                    claim = objects["persistentvolumeclaims"].get(volume["persistentVolumeClaim"]["claimName"])
                    if not claim:
                        return False
                    directory = Path("volumes", claim["metadata"]["uid"])
                (directory / "lost+found").mkdir(0o700, parents=True, exist_ok=True)
                os.chown(directory, 0, self.user["fsGroup"])
                directory.chmod(0o2775)
            self.directories[name] = directory
        return True

    def mount(self, container):
        root, upper, work = (self.home / container["name"] / part for part in ("root", "upper", "work"))
        for directory in root, work, upper / "sys/fs/cgroup":
            directory.mkdir(parents=True)
        if limit := container["resources"].get("limits", {}).get("memory"):
            (upper / "sys/fs/cgroup/memory.max").write_text(f"{int(limit[:-2]) << dict(Mi=20, Gi=30)[limit[-2:]]}\n")
        image = Path("../roots", container["image"]).resolve()
        run("mount", "-t", "overlay", "-o", f"lowerdir={image},upperdir={upper},workdir={work}", "overlay", root)
        for file in "etc/hosts", "etc/nsswitch.conf", "dev/null", "dev/urandom":
            (root / file).touch()
            run("mount", "--bind", "/" + file, root / file)
        for mount in container["volumeMounts"]:
            access = "-r" if mount.get("readOnly") or mount["name"] in self.published else "-w"
            run("mount", "--bind", "--mkdir", access, self.directories[mount["name"]], f"{root}{mount['mountPath']}")
        run("mount", "-o", "remount,bind,ro", root)
        return root

    def start_process(self, container, root):
        variables = {"PATH": "/usr/bin:/bin"}

        def expand(text):
            return re.sub(r"\$\((\w+)\)", lambda match: variables.get(match[1], match[0]), text)

        for entry in container.get("env", []):
            if "valueFrom" in entry:
                path = entry["valueFrom"]["fieldRef"]["fieldPath"]
                variables[entry["name"]] = self.address if path == "status.podIP" else self.labels.get(path.split("'")[1], "")
            else:
                variables[entry["name"]] = expand(entry["value"])
        words = ["nsenter", f"--net=/run/netns/{self.network}", "unshare", "--pid", "--fork", "--mount-proc", "--root", root]
        words += "setpriv --reuid={runAsUser} --regid={runAsGroup} --groups={fsGroup} --no-new-privs --bounding-set=-all".format(**self.user).split()
        words += map(expand, container["command"] + container.get("args", []))
        with open(self.name + ".log", "a") as output:
            return subprocess.Popen(words, env=variables, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def supervise(self, container, process):
        def send(number):
            log(self.name, number.name)
            with contextlib.suppress(OSError, ValueError):
                os.kill(int(Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text()), number)

        readiness = Probe(container.get("readinessProbe"), self.address, at_first=False)
        liveness = Probe(container.get("livenessProbe"), self.address, at_first=True)
        stopping_since = None
        while process.poll() is None:
            self.report("Running", container in self.spec["containers"] and readiness.passes())
            self.update_volumes()
            if self.grace() is None:
                if not liveness.passes():
                    send(signal.SIGKILL)
            elif stopping_since is None:
                stopping_since = time.monotonic()
                time.sleep(container["lifecycle"]["preStop"]["sleep"]["seconds"] if "lifecycle" in container else 0)
                send(signal.SIGTERM)
            elif time.monotonic() > stopping_since + self.grace():
                send(signal.SIGKILL)
            time.sleep(POLL_SECONDS)
        log(self.name, "exited with", process.returncode)
        return process.returncode == 0

    def succeeds(self, container):
        root = self.mount(container)
        succeeded = False
        while self.grace() is None:
            succeeded = self.supervise(container, self.start_process(container, root))
            if self.spec["restartPolicy"] == "Never" or self.grace() is not None or (succeeded and container not in self.spec["containers"]):
                break
            log(self.name, "restarts")
            self.report("Running")
            time.sleep(RESTART_BACKOFF_SECONDS)
        run("umount", "--lazy", root)
        return succeeded

    def run(self):
        while self.grace() is None and (Path("hold-" + self.name).exists() or not self.update_volumes()):
            time.sleep(POLL_SECONDS)
        if self.grace() is None:
            for words in ("netns add {0}", "link add {0} up master pods type veth peer eth0 netns {0}", "-n {0} link set lo up",
                          "-n {0} link set eth0 up", "-n {0} address add {1}/16 dev eth0"):
                run("ip", *words.format(self.network, self.address).split())
            succeeded = all(map(self.succeeds, self.spec.get("initContainers", []) + self.spec["containers"]))
            run("ip", "link", "delete", self.network)
            run("ip", "netns", "delete", self.network)
            self.report("Succeeded" if succeeded else "Failed")
        while self.grace() is None:
            time.sleep(POLL_SECONDS)
        api("DELETE", f"{CORE}pods/{self.name}", {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})


def provision():
    """Compares the two lists each time, so that one failed request cannot leave a claim Pending."""
    for name, claim in objects["persistentvolumeclaims"].items():
        uid = claim["metadata"]["uid"]
        if uid not in objects["volumes"]:
            api("POST", LISTS["volumes"], {"metadata": {"name": uid}, "spec": {
                "claimRef": {"namespace": "default", "name": name, "uid": uid}, "hostPath": {"path": "/unused"},
                "capacity": claim["spec"]["resources"]["requests"], "accessModes": claim["spec"]["accessModes"]}})


def host_lines():
    yield "127.0.0.1 localhost\n"
    for part in objects["slices"].values():
        service = part["metadata"]["labels"]["kubernetes.io/service-name"] + ".default.svc.cluster.local"
        for endpoint in part["endpoints"] or []:
            if endpoint["conditions"]["ready"]:
                yield f"{endpoint['addresses'][0]} {endpoint.get('hostname', 'pod')}.{service} {service}\n"


def main():
    capacity = {"cpu": "64", "memory": "256Gi", "pods": "100"}
    for number in range(HOSTS):
        labels = {"kubernetes.io/hostname": f"host-{number}", "topology.kubernetes.io/zone": "abc"[number % 3]}
        api("POST", "/api/v1/nodes", {"metadata": {"name": f"host-{number}", "labels": labels}, "status": {"allocatable": capacity}})
    pods = {}
    answers = collections.deque()
    hosts = os.open("hosts", os.O_WRONLY)
    while True:
        for kind, path in LISTS.items():
            objects[kind] = {item["metadata"]["name"]: item for item in api("GET", path + "?labelSelector=owner!%3Dhelm")["items"]}
        provision()
        for name, pod in objects["pods"].items():
            earlier = pods.get(name)
            if "nodeName" in pod["spec"] and not (earlier and (earlier.is_alive() or earlier.uid == pod["metadata"]["uid"])):
                pods[name] = Pod(pod)
                pods[name].start()
        answers.append((time.monotonic() + DNS_CACHE_SECONDS, "".join(host_lines())))
        while answers[0][0] <= time.monotonic():
            os.pwrite(hosts, answers.popleft()[1].ljust(4095, "\n").encode(), 0)  # in place: the pods have it mounted
        time.sleep(POLL_SECONDS)


if __name__ == "__main__":
    main()
