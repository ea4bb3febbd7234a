#!/usr/bin/env bash
# The chart passes `helm lint --strict` with each of its features, and refuses values that cannot
# work. Any other value has its effect, or a warning.
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/operate/kubernetes/tools.sh
# The oldest Helm that the manual promises; run.sh uses the newest.
use_tools helm-3.14 kubernetes-helm=3.14
export KUBECONFIG=/nonexistent
chart=(cmake/packaging/helm --kube-version "$(oldest_kubernetes).0")
fail() { echo "$*" >&2; exit 1; }
render() { helm template kv "${chart[@]}" "$@"; }

for values in replicas=3,enabled=true  replicas=1,security=none,onePerHost=false image=kv:0.13.0,levelMax=49 \
    replicas=12,certManagerIssuer.name=ca,podMonitor=true,procedures.configMap.name=p \
    gateway.replicas=2,podMonitor=true,ipv6=true gateway.replicas=1,gateway.plaintext=true \
    backup.schedule=@daily,backup.keySecret=key,restore=old/a.kvb 'options={--log-format,json}' \
    'balance.every=10m,balance.options={--by,both}' \
    backup.schedule=@daily,backup.uploader.image=up,backup.downloader.image=down; do
    helm lint --strict --quiet "${chart[@]}" --set "$values"
    manifest="$(render --set "$values")" # lint ignores `fail`
    [[ "$manifest" != *WARNING* ]] || fail "$values gets a warning"
    [ "$(grep -c '^kind:' <<<"$manifest")" = "$(grep -c '^    app.kubernetes.io/managed-by:' <<<"$manifest")" ] ||
        fail "with $values, an object lacks the standard labels"
done

refused() {
    local said
    if said="$(helm template "$1" "${chart[@]}" --set "$2" 2>&1)" || [[ "$said" != *"$3"* ]]; then
        fail "release $1 with $2 was not refused with '$3'"
    fi
}
refused kv replicas=2 "at least 3"
refused kv replicas=many "a whole number"
refused kv security=tls "keys or none"
refused kv restore=a.kvb "volume claim"
refused my.kv replicas=3 "host names"

# The refusal names the last of these values.
for values in stopWaitSeconds=5m stopWaitSeconds=-1 minReadySeconds=0.5m podMonitor.enabled=false podMonitor=yes \
    gateway.replicas=two partitions=64 partitions=0 levelMax=latest backup.schedule=@daily,backup.keep=all \
    'options=--log-format json' 'options[0]=--log-format json' certManagerIssuer=ca balance.every=often \
    balance.every=25h balance.every=30m1h balance.every=0m balance.every=1d1ms 'backup.schedule=CRON_TZ=UTC 0 3 * * *' \
    'backup.schedule=TZ=UTC @daily' backup.schedule=@daily,backup.timeZone=+2 \
    balance.enabled=true replicaCount=5 gateway.enabled=true security=none,keysSecret=mine memory=512m \
    gateway.replicas=1,gateway.plaintext=true,gateway.tlsSecret=mine; do
    name="${values##*,}"
    refused kv "$values" "): ${name%%[[=.]*}"
done
[[ "$(render --set backup.uploader.image=up)" == *"# WARNING: backup.uploader"* ]] || fail "an unused value gets no warning"
[[ "$(render)" != *kv-balance* && "$(render --set balance=null)" != *kv-balance* ]] || fail "a balancer runs unasked"
[[ "$(render)" == *"partitions: 1"$'\n'* && "$(render --set partitions=6)" == *"partitions: 6"* ]] || fail "the partitions are wrong"
[[ "$(render --set replicas=1)" == *"[kvd, init,"* ]] || fail "a single node is not told to create its cluster"
for words in "--set replicas=3" "--set replicas=1 --is-upgrade" "--set replicas=1,restore=old/a.kvb"; do
    read -ra options <<<"$words"
    [[ "$(render "${options[@]}")" != *"[kvd, init,"* ]] || fail "with $words, an empty volume becomes a new cluster"
done
for time in 1h30m 1h0m 1d 1.5h '10 minutes'; do
    [[ "$(render --set "balance.every=$time")" == *"even, \"--every=$time\""* ]] || fail "no balancer runs every $time"
done
[[ "$(render --set backup.schedule=@daily,backup.timeZone=Asia/Tokyo)" == *'timeZone: "Asia/Tokyo"'* ]] || fail "the backups have no time zone"
[[ "$(render --set gateway.replicas=2)" == *"--sentinel-address=\$(POD_IP):6379"* ]] || fail "the gateways cannot agree on a master"
[[ "$(render --set 'gateway.replicas=1,gateway.options={--sentinel-address=db:1}')" != *"\$(POD_IP)"* ]] || fail "a gateway has two addresses"
[[ "$(render --set minReadySeconds=40)" == *"initialDelaySeconds: 40"* ]] || fail "an update does not pause"
[ "$(render --set gateway.replicas=2,podMonitor=true | grep -cE '^kind: Pod(Monitor|DisruptionBudget)')" = 4 ] ||
    fail "the gateways lack a PodMonitor or a disruption budget"
for values in levelMax=:user-gateway levelMax=49:user-admin certManagerIssuer.name=ca:user-gateway; do
    pods="$(render --set "gateway.replicas=1,${values%:*}" --show-only templates/gateway.yaml | sed -n '/^kind: Deployment/,/^---/p')"
    [ "$(grep -oE 'user-(admin|gateway)' <<<"$pods" | sort -u)" = "${values#*:}" ] || fail "with $values, the gateways get another identity"
done
[[ "$(render --set gateway.replicas=1)" == *'["add","gateway","--role=gateway"'* ]] || fail "no Job adds the gateway's user"

# Every address fits, and one that fitted before is unchanged, because the cluster file cannot change.
release="$(printf 'r%.0s' {1..32})"
for length in 30 31 48 63; do
    namespace="$(printf "n%.0s" $(seq $length))"
    manifest="$(helm template "$release" "${chart[@]}" --namespace "$namespace" --set replicas=12)"
    while read -r address; do
        [ "${#address}" -le 121 ] || fail "$address is too long for kvd"
    done < <(grep -oE "$release-(1|%d)\.[^\",]*:7400" <<<"$manifest")
    [[ "$length" != 30 || "$manifest" == *"tcp://$release-1.$release.$namespace.svc.cluster.local:7400"* ]] ||
        fail "an address that fits was shortened"
done

grep -qxF "appVersion: \"$("$KV_BIN/kvd" --version | cut -d ' ' -f 2)\"" cmake/packaging/helm/Chart.yaml ||
    fail "appVersion in Chart.yaml is not the version of kvd"
echo "chart: ok"
