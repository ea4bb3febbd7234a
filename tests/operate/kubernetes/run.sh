#!/usr/bin/env bash
# run.sh BUILD [SCENARIO...]: builds the image, runs the Compose example, and tests the chart against
# a real control plane. The scenarios run on the oldest version that the chart accepts and on the
# newest one, or on the versions in KUBERNETES.
# Logs stay in BUILD/kubernetes/run-VERSION. Exit status 77 without root or micromamba.
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/operate/kubernetes/tools.sh
[ "$(id -u)" = 0 ] || { echo "skipped: the pods' namespaces need root" >&2; exit 77; }
mkdir -p "$1/kubernetes"
build="$(realpath "$1")"
work="$build/kubernetes"
use_tools helm kubernetes-helm=4
newest=1.34 # It gives a pod the zone of its host, which the checks of zones need.
use_tools compose docker-compose
cmake/install-dependencies.sh --kubernetes
for release in 0.4 0.5; do
    bash tests/compat/build_released.sh $release "$work/$release"
done

# The images are kept apart from the machine's own, and need no registry.
export CONTAINERS_STORAGE_CONF="$work/storage.conf"
printf '[storage]\ndriver = "vfs"\ngraphroot = "%s"\nrunroot = "%s"\n' "$work/images" "$work/images/run" >"$CONTAINERS_STORAGE_CONF"
if [ ! -f "$work/base.tar" ]; then
    unshare -m mmdebstrap --quiet --variant=apt "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)" "$work/partial.tar"
    mv "$work/partial.tar" "$work/base.tar"
fi
rm -rf "$work/images" "$work/roots" "$work"/run*
base="$(buildah from scratch)"
buildah add -q "$base" "$work/base.tar" >/dev/null
buildah commit -q --rm "$base" localhost/base >/dev/null
make --no-print-directory image BUILDER=buildah BASE=localhost/base BUILDER_OPTIONS="-q --isolation chroot --pull-never"

mkdir "$work/roots" "$work/run"
for image in kv kv:0.4.0 kv:0.5.0; do
    ln -s "$(buildah mount "$(buildah from --pull-never kv)")" "$work/roots/$image"
done
for release in 0.4 0.5; do
    cp "$work/$release"/bin/{kvd,kvctl,kvgate} "$work/roots/kv:$release.0/usr/bin/"
done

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
