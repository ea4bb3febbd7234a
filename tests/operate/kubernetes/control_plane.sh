#!/usr/bin/env bash
# control_plane.sh DIR [SCENARIO...]: runs Kubernetes and the scenarios in an empty directory.
# DIR/../roots/IMAGE is the root directory of each image. The new namespaces have no route out, and
# all processes and mounts end with them.
set -euo pipefail
[ $$ = 1 ] || exec unshare --net --mount --pid --fork --kill-child --mount-proc "$0" "$@"
here="$(dirname "$(realpath "$0")")"
cd "$1"
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
export HOME="$PWD" KUBECONFIG="$PWD/kubeconfig" GOGC=300 PYTHONDONTWRITEBYTECODE=1

mount -t tmpfs run /run
ip link set lo up
# A bridge without an address of its own changes it as pods come and go.
ip link add pods up address 02:00:00:00:00:01 type bridge
ip address add 10.88.0.1/16 dev pods
echo '127.0.0.1 localhost' >hosts
echo 'hosts: files' >nsswitch.conf
mount --bind hosts /etc/hosts
mount --bind nsswitch.conf /etc/nsswitch.conf

token="$(openssl rand -hex 16)"
echo "$token,admin,1,system:masters" >tokens
openssl genrsa -out accounts.key 2048
# Older versions do not give a pod the zone of its host.
gates="$(kube-apiserver --help | grep -o -m 1 PodTopologyLabelsAdmission || true)"
export PODS_HAVE_ZONES="$gates"
etcd --data-dir /run/etcd >etcd.log 2>&1 &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certificates --token-auth-file tokens \
    --bind-address 10.88.0.1 --advertise-address 10.88.0.1 --service-cluster-ip-range 10.89.0.0/24 \
    --service-account-issuer test --service-account-{,signing-}key-file=accounts.key \
    --disable-admission-plugins TaintNodesByCondition,ServiceAccount \
    ${gates:+--feature-gates "$gates=true"} >apiserver.log 2>&1 &
{
    kubectl config set-cluster test --server https://10.88.0.1:6443 --certificate-authority certificates/apiserver.crt
    kubectl config set-credentials test --token "$token"
    kubectl config set-context test --cluster test --user test
    kubectl config use-context test
} >/dev/null
until { kubectl get --raw /readyz && kubectl label namespace default pod-security.kubernetes.io/enforce=restricted; } >/dev/null 2>&1; do
    [ "$SECONDS" -lt 300 ] || { echo "the API server did not start; see $PWD/apiserver.log" >&2; exit 1; }
    sleep 1
done

alone=(--kubeconfig kubeconfig --leader-elect=false --secure-port 0)
kube-scheduler "${alone[@]}" >scheduler.log 2>&1 &
kube-controller-manager "${alone[@]}" --pvclaimbinder-sync-period 2s >controllers.log 2>&1 \
    --controllers statefulset,deployment,replicaset,job,disruption,garbagecollector,endpointslice,persistentvolume-binder,pvc-protection &
/usr/bin/python3 "$here/kubelet.py" "$token" >kubelet.log 2>&1 &
/usr/bin/python3 "$here/scenarios.py" "${@:2}" &
wait $! # process 1 stays, to collect orphans
