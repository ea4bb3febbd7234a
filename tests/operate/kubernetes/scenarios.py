"""scenarios.py [NAME...]: what happens to a release of the chart. control_plane.sh runs it.

Each scenario continues with the release that the one before has left, so the first failure ends the run.
A selection must begin with a scenario that installs.
"""
import concurrent.futures
import contextlib
import datetime
import itertools
import json
import os
import subprocess
import sys
import threading
import time
from pathlib import Path

from kubelet import DNS_CACHE_SECONDS

CHART = Path(__file__).resolve().parents[3] / "cmake/packaging/helm"
DOMAIN = "default.svc.cluster.local"
NODES = "-l app.kubernetes.io/name=kvd"
NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
PODS_HAVE_ZONES = bool(os.environ["PODS_HAVE_ZONES"])
SCENARIOS = {}


def scenario(function):
    SCENARIOS[function.__name__] = function


def sh(line, text="", status=0):
    done = subprocess.run(["bash", "-eo", "pipefail", "-c", line], input=text, capture_output=True, text=True)
    assert done.returncode == status, f"{line}: exit status {done.returncode}\n{done.stdout}{done.stderr}"
    return (done.stderr if status else done.stdout).strip()


def eventually(line, text="", seconds=120):
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(AssertionError):
            return sh(line, text)
        time.sleep(1)
    return sh(line, text)


def same(found, expected):
    assert found == expected, f"found {found!r}, expected {expected!r}"


def healthy():
    sh("kubectl rollout status statefulset $RELEASE --timeout 4m")
    eventually(f"kubectl wait pod {NODES} --for condition=Ready --timeout 5s; kvctl status")


def delete_pods(which):
    """kubectl's own wait can miss a deletion, and never end, if a new pod takes the name at once."""
    uids = sh(f"kubectl get pods {which} -o json | jq -r '(.items[]? // .).metadata.uid'")
    sh(f"kubectl delete pods {which} --wait=false")
    eventually('pods=$(kubectl get pods -o json); ! grep -F -f - <(echo "$pods")', uids, seconds=60)


def deploy(chart=CHART, **values):
    sh(f"helm upgrade --install $RELEASE {chart} --reset-then-reuse-values -f - --wait --wait-for-jobs --timeout 4m", json.dumps(values))
    healthy()


def uninstall():
    sh("helm list -q | xargs -r helm uninstall")
    eventually('test -z "$(kubectl get pods -l app.kubernetes.io/instance -o name)"')


def begin(release):
    """Makes room for another release. Its files go into a directory of its own."""
    uninstall()
    Path(release).mkdir()
    os.environ["RELEASE"] = release
    os.environ["KV_ENDPOINTS"] = ",".join(f"{release}-{n}.{release}.{DOMAIN}:7400" for n in (1, 2, 3))
    os.environ["KV_IDENTITY"] = os.path.abspath(f"{release}/keys/user-admin.pem")


def keygen(words="--nodes 3"):
    sh(f"cd $RELEASE; kvctl keygen {words} --cluster-name $RELEASE -o secret | kubectl apply -f -")


def install(**values):
    deploy(minReadySeconds=DNS_CACHE_SECONDS + 1, options=["--segment-mib", 4], **values)


def secret(name, *files):
    sh(f"kubectl create secret generic {name} --from-file {','.join(files)} --dry-run=client -o json | kubectl apply -f -")


def nodes(field):
    return [node.get(field) for node in json.loads(sh("kvctl node list -o json"))["nodes"]]


def presents(address, certificate):
    serial = "openssl x509 -noout -serial"
    eventually(f'test "$(timeout 5 openssl s_client -connect {address} | {serial})" = "$({serial} -in {certificate})"')


def write_until(stop, started):
    """One client increments keys of all partitions. Each increment must succeed, and take effect once."""
    prefix, slowest = time.time_ns(), 0
    with subprocess.Popen(["kvctl", "pipe"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
        for count in itertools.count():
            began = time.monotonic()
            print(json.dumps({"id": count, "op": "incr", "key": f"{prefix}/{count % 16}"}), file=client.stdin, flush=True)
            answer = json.loads(client.stdout.readline())
            started.set()
            assert answer.get("result") == count // 16 + 1, f"{time.strftime('%T')}: {answer}"
            slowest = max(slowest, time.monotonic() - began)
            if stop.wait(0.03):
                return f"  {count + 1} writes, the slowest in {slowest:.1f} s"


@contextlib.contextmanager
def no_failed_write():
    stop, started = threading.Event(), threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write_until, stop, started)
        try:
            assert started.wait(60)
            yield
        finally:
            stop.set()
        print(writer.result())


@contextlib.contextmanager
def down(pod):
    sh(f"touch hold-{pod}")
    delete_pods(pod)
    yield
    sh(f"rm hold-{pod}")


@scenario
def first_start():
    begin("kv")
    keygen()
    install(memory="512Mi", partitions=6)
    sh("kvctl put first 1")
    if PODS_HAVE_ZONES:
        eventually("kvctl node list -o json | jq -e '[.nodes[].zone] | sort == [\"a\", \"b\", \"c\"]'")
    sh("grep 'cores.*512 MiB' kv-1.log")
    assert "cannot change" in sh(f"helm upgrade kv {CHART} --reuse-values --set replicas=1", status=1)


@scenario
def rolling_update():
    sh("kvctl procedures new bank; cc -O2 -shared -fPIC -o bank.so bank.c; kubectl create configmap procedures --from-file bank.so")
    with no_failed_write():
        deploy(procedures={"configMap": {"name": "procedures"}})
    sh("kvctl procedures use bank; kvctl call '{demo}' bank 5")


@scenario
def update_while_one_is_down():
    with no_failed_write():
        with down("kv-1"):
            sh("kubectl rollout restart statefulset kv")
            eventually("kubectl get pod kv-3 -o json | jq -e .metadata.deletionTimestamp")
            assert "timed out" in sh("kubectl wait pod kv-3 --for delete --timeout 10s", status=1)
        healthy()


@scenario
def eviction():
    evict = ("kubectl create --raw /api/v1/namespaces/default/pods/kv-2/eviction -f -",
             json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "kv-2"}}))
    uid = "kubectl get pod kv-2 -o jsonpath={.metadata.uid}"
    before = sh(uid)
    with no_failed_write():
        with down("kv-1"):
            assert "disruption budget" in sh(*evict, status=1)
        eventually(*evict)
        eventually(f"{uid} | grep -v {before}")
        healthy()


@scenario
def lost_volume():
    with no_failed_write():
        sh("kubectl delete pvc data-kv-1 --wait=false")
        delete_pods("kv-1")
        healthy()


@scenario
def all_at_once():
    delete_pods(NODES)
    healthy()


@scenario
def renewed_keys():
    with no_failed_write():
        for node in 1, 2, 3:
            keygen(f"node {node}")
            presents(f"kv-{node}.kv.{DOMAIN}:7400", f"kv/keys/node-{node}.pem")


def certify_gateway():
    sh(f"openssl req -x509 {NEW_KEY} -days 90 -keyout tls.key -out tls.crt -subj /CN=kv -addext subjectAltName=DNS:kv-gateway.{DOMAIN}")
    secret("kv-gateway", "tls.key", "tls.crt")


@scenario
def gateway():
    certify_gateway()
    deploy(gateway={"replicas": 2})
    same(sh("kubectl get pods -l app.kubernetes.io/name=kvgate -o json | jq '[.items[].spec.nodeName] | unique | length'"), "2")
    eventually("kubectl get pdb kv-gateway -o json | jq -e '.status | .expectedPods == 2 and .disruptionsAllowed == 1'")
    sh("kvctl user add app --role writer --password", "secret-word\n")
    same(eventually(f"curl -fsS --cacert tls.crt -u app:secret-word https://kv-gateway.{DOMAIN}:7380/v1/keys/first"), "1")
    redis = f"REDISCLI_AUTH=secret-word redis-cli --tls --cacert tls.crt -h kv-gateway.{DOMAIN} --user app"
    same(sh(f"{redis} eval \"return redis.call('get', KEYS[1])\" 1 first"), "1")
    eventually(f"{redis} sentinel master kv | grep -A1 num-other-sentinels | grep -x 1")


@scenario
def renewed_gateway_keys():
    certify_gateway()
    for port in 6379, 7380:
        presents(f"kv-gateway.{DOMAIN}:{port}", "tls.crt")


def back_up(job):
    sh(f"kubectl create job {job} --from cronjob/$RELEASE-backup; kubectl wait job {job} --for condition=Complete --timeout 2m")


@scenario
def backup():
    deploy(backup={"schedule": "@hourly"})
    back_up("full")
    sh("kvctl put second 2")
    back_up("incremental")
    sh('for file in volumes/*/files/*.kvb; do kvctl backup check "$file"; done')


@scenario
def grow():
    keygen("--nodes 5")
    with no_failed_write():
        deploy(replicas=5)
    same(nodes("state"), ["in"] * 5)
    assert all(nodes("members")) and all(nodes("zone")) == PODS_HAVE_ZONES


@scenario
def shrink():
    with no_failed_write():
        deploy(replicas=3)
        sh("kubectl wait pod kv-4 kv-5 --for delete")
        healthy()
    same(nodes("state"), ["in"] * 3 + ["parked"] * 2)


@scenario
def grow_again():
    with no_failed_write():
        deploy(replicas=4)
        same(nodes("state"), ["in"] * 4 + ["parked"])
        assert nodes("members")[3]
        sh("helm rollback kv --wait")
        healthy()
    same(nodes("state"), ["in"] * 3 + ["parked"] * 2)


@scenario
def reinstall():
    with down("kv-1"):  # the other two must not wait for it
        uninstall()
    assert "volumes from an earlier installation" in sh(f"helm install $RELEASE {CHART}", status=1)
    install(partitions=6)


@scenario
def restore():
    begin("copy")
    keygen()
    newest = max(Path("volumes").glob("*/files/*.kvb"))
    install(partitions=6, restore=f"kv-backups/files/{newest.name}", procedures={"configMap": {"name": "procedures"}})
    same(sh("kvctl incr second"), "3")
    sh("kubectl delete pvc data-copy-1 --wait=false")
    delete_pods(NODES)
    healthy()
    same(sh("kvctl get second"), "3")


@scenario
def upgrade_from_the_previous_release():
    """Its chart is upgraded in place, with a pause between two pods. The level is held until the operator raises it."""
    pause = 20
    begin("last")
    keygen()
    install(chart="../0.13/released/cmake/packaging/helm", image="kv:0.13.0",
            gateway={"replicas": 1, "plaintext": True}, backup={"schedule": "@daily"})
    sh("kvctl put first 1")
    level = "kvctl status -o json | jq .level"
    eventually(level + " | grep -x 49")
    with no_failed_write():
        deploy(image="kv", levelMax=49, minReadySeconds=pause)
        same(eventually(level), "49")
        sh("kvctl upgrade --timeout 1m")
    same(sh("kubectl get configmap last -o yaml | grep -o 'partitions: .*'"), "partitions: 1")  # the default of that chart
    assert int(eventually(level)) > 49
    created = sh(f"kubectl get pods {NODES} -o json | jq -r '.items[].metadata.creationTimestamp'").split()
    times = sorted(datetime.datetime.fromisoformat(text).timestamp() for text in created)
    pauses = [later - earlier for earlier, later in itertools.pairwise(times)]
    print("  seconds between two pods:", pauses)
    assert len(pauses) == 2 and min(pauses) >= pause


def define(group, kind):
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}
    spec = {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": kind.lower() + "s"}, "versions": [version]}
    sh("kubectl create -f - -o name | xargs kubectl wait --for condition=Established", json.dumps(
        {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": f"{kind.lower()}s.{group}"}, "spec": spec}))


def issue_certificates():
    """Does for each Certificate what cert-manager's CA issuer does."""
    for spec in json.loads(eventually("kubectl get certificates -o json | jq -e '[.items[].spec] | select(length == 5)'")):
        name = spec["secretName"]
        subject = "/O={organizations[0]}/OU={organizationalUnits[0]}/CN=".format(**spec["subject"]) + spec["commonName"]
        sh(f"mkdir -p {name}; cd {name}; cp ../ca.crt .; openssl ecparam -genkey -noout -name prime256v1 -out tls.key;"
           f"openssl req -x509 -key tls.key -out tls.crt -CA ca.crt -CAkey ../ca.key -days 90 -subj {subject} -addext basicConstraints=CA:FALSE"
           " -addext keyUsage=critical,digitalSignature -addext extendedKeyUsage=serverAuth,clientAuth")
        secret(name, name)


@scenario
def cert_manager_in_one_zone():
    begin("managed")
    os.environ["KV_IDENTITY"] = os.path.abspath("managed-user-admin")
    define("cert-manager.io", "Certificate")
    sh(f"openssl req -x509 {NEW_KEY} -days 900 -keyout ca.key -out ca.crt -subj /CN=ca")
    threading.Thread(target=issue_certificates).start()
    install(replicas=4, certManagerIssuer={"name": "ca"}, nodeSelector={"topology.kubernetes.io/zone": "a"})
    sh("kvctl put first 1")
    assert all(nodes("members"))
    issue_certificates()
    presents(f"managed-4.managed.{DOMAIN}:7400", "managed-node-4/tls.crt")


@scenario
def trial_with_a_bucket():
    """The uploader's output stands in for the bucket."""
    begin("trial")
    del os.environ["KV_IDENTITY"]
    sh("kvctl keygen backup backup.key")
    secret("backup-key", "backup.key")
    uploader = {"image": "kv", "command": ["sh", "-c", "echo; gzip </backups/backup.kvb | base64 -w 0"]}
    install(replicas=1, security="none", gateway={"replicas": 1, "plaintext": True},
            backup={"schedule": "@daily", "keySecret": "backup-key", "uploader": uploader})
    sh("kvctl user add app --role writer --password --yes", "secret-word\n")
    eventually(f"curl -fsS -u app:secret-word -X PUT -d 1 http://trial-gateway.{DOMAIN}:7380/v1/keys/first")
    back_up("upload")
    downloader = {"image": "kv", "command": ["sh", "-c", f"echo {sh('tail -n 1 upload-*.log')} | base64 -d | gunzip >/backups/backup.kvb"]}
    begin("fetched")
    del os.environ["KV_IDENTITY"]
    install(replicas=1, security="none", backup={"keySecret": "backup-key", "downloader": downloader})


def main():
    for name in sys.argv[1:] or SCENARIOS:
        began = time.monotonic()
        SCENARIOS[name]()
        same(sh("kvctl get first"), "1")
        sh("grep -E 'restarts|SIGKILL|Traceback' kubelet.log", status=1)
        print(f"ok: {name}, {time.monotonic() - began:.0f} s", flush=True)


if __name__ == "__main__":
    main()
