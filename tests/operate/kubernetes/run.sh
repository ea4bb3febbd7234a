#!/usr/bin/env bash
# run.sh BUILD [SCENARIO...]: builds the image, runs the Compose example, and tests the chart against
# a real control plane. The scenarios run on the oldest version that the chart accepts and on the
# newest one, or on the versions in KUBERNETES.
# Logs stay in BUILD/kubernetes/run-VERSION. Exit status 77 without root or micromamba.
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/portable/systems.sh
[ "$(id -u)" = 0 ] || { echo "skipped: the pods' namespaces need root" >&2; exit 77; }
mkdir -p "$1/kubernetes"
build="$(realpath "$1")"
work="$build/kubernetes"
use_tools helm kubernetes-helm=4
newest=1.34 # It gives a pod the zone of its host, which the checks of zones need.
use_tools compose docker-compose
cmake/install-dependencies.sh --kubernetes
release=0.13
bash tests/compat/build_released.sh $release "$work/$release"

rm -rf "$work/roots" "$work"/run*
make --no-print-directory all
build_image "$work"

mkdir "$work/roots" "$work/run"
for image in kv kv:$release.0; do
    ln -s "$(buildah mount "$(buildah from --pull-never kv)")" "$work/roots/$image"
done
cp "$work/$release"/bin/{kvd,kvctl,kvgate} "$work/roots/kv:$release.0/usr/bin/"

buildah inspect --type image kv | jq -e .Docker.config.Healthcheck.Test >/dev/null ||
    { echo "the image has lost its HEALTHCHECK" >&2; exit 1; }
mkdir "$work/run/compose"
env -C "$work/run/compose" unshare --net --mount --pid --fork --kill-child --mount-proc \
    /usr/bin/python3 "$PWD/tests/operate/kubernetes/compose.py" "$(realpath "$work/roots/kv")"

for version in ${KUBERNETES:-$(oldest_kubernetes) $newest}; do
    echo "Kubernetes $version"
    use_tools "kubernetes-$version" "kubernetes-server=$version" "kubernetes-client=$version" etcd
    mkdir "$work/run-$version"
    PATH="$build/bin:$PATH" tests/operate/kubernetes/control_plane.sh "$work/run-$version" "${@:2}"
done
