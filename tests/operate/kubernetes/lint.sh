#!/usr/bin/env bash
# The chart passes `helm lint --strict` with each of its features, and refuses values that cannot work.
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/operate/kubernetes/tools.sh
use_tools helm kubernetes-helm=4
export KUBECONFIG=/dev/null
chart=(cmake/packaging/helm --kube-version 1.31.0)

for values in replicas=3 replicas=1,security=none,onePerHost=false image=kv:0.4.0,levelMax=15 \
    replicas=12,certManagerIssuer.name=ca,podMonitor=true,procedures.configMap.name=p \
    gateway.replicas=2 gateway.replicas=1,gateway.plaintext=true \
    backup.schedule=@daily,backup.keySecret=key,restore=old/a.kvb \
    backup.schedule=@daily,backup.uploader.image=up,backup.downloader.image=down; do
    helm lint --strict --quiet "${chart[@]}" --set "$values"
    helm template kv "${chart[@]}" --set "$values" >/dev/null # lint ignores `fail`
done

refused() {
    local said
    if said="$(helm template "$1" "${chart[@]}" --set "$2" 2>&1)" || [[ "$said" != *"$3"* ]]; then
        echo "release $1 with $2 was not refused with '$3'" >&2
        exit 1
    fi
}
refused kv replicas=2 "at least 3"
refused kv replicas=many "at least 3"
refused kv security=tls "keys or none"
refused kv restore=a.kvb "volume claim"
refused kv image=kv:0.4.0,replicas=5 "newer image"
refused my.kv replicas=3 "host names"

grep -qxF "appVersion: \"$("$KV_BIN/kvd" --version | cut -d ' ' -f 2)\"" cmake/packaging/helm/Chart.yaml ||
    { echo "appVersion in Chart.yaml is not the version of kvd" >&2; exit 1; }
echo "chart: ok"
