#!/usr/bin/env bash
# The image builds from the source alone, has no compiler, and runs the README's tour, and its own
# command with a Lua program.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/portable/systems.sh
need buildah
work="$(mktemp -d)"
trap 'rm -rf --one-file-system "$work"' EXIT
build_image "$work"
container="$(buildah from --pull-never kv)"
command="$(buildah inspect --type image kv | jq -r '.Docker.config.Cmd | @sh')"

inside() {
    unshare -npf --kill-child --mount-proc sh -c 'ip link set lo up && "$@"' sh \
        buildah run --isolation chroot "$container" timeout 300 bash -ec "$1"
}
# shellcheck disable=SC2016 # the backquotes are Markdown
tour() { sed -n '/^```console$/,/^```$/p' README.md | sed '/^```/d'; }

diff <(echo 7400 7400 /var/lib/kv) <(inside 'id -u; id -g; pwd; command -v cc make || find / -maxdepth 1 -name src' | xargs)
inside "cd /tmp; kvctl cluster start --timeout 60s >&2; $(tour | sed -n 's/^[$>] //p')" >"$work/said"
varying='s/pid [0-9]*//; s,ops/sec). [1-9][0-9.]*,,'
diff <(tour | sed "/^[\$>] /d; $varying") <(sed "$varying" "$work/said")
inside "$command >/dev/null & until kvctl ready 2>/dev/null; do sleep 0.1; done; kvctl put greeting hello
    kvctl procedures new counter.lua; kvctl procedures load counter.lua; kvctl call '{demo}' counter.add 5 | grep -x 5"
echo "image: ok"
