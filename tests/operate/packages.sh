#!/usr/bin/env bash
# shellcheck disable=SC2016 # other shells expand
# The packages have no error by lintian; their completions complete, and their cluster files are valid.
# Procedures work from them, and Lua's sandbox works within the filters of the units and of a container.
KV_OWN_NETWORK=shared . "$(dirname "$0")/../system/lib.sh"
. "$(dirname "$0")/manual.sh"
here="$(dirname "$(realpath "$0")")"
expect 0 "$(dirname "$0")/../../cmake/packaging/build.sh" "$KV_BIN/.." "$work"
expect 0 lintian --fail-on error "$work"/*.deb
echo "$out"
dpkg-deb -x "$work"/kv-client_*.deb "$work/root"
cd "$work/root/usr/share" || exit 1
same "links to files that the package lacks" "" "$(broken_links doc/kv-client)"

in_bash() { bash -c '. bash-completion/completions/kvctl; COMP_WORDS=($0) COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); _kvctl; echo "${COMPREPLY[@]}"' "$1"; }
in_fish() { fish -c 'source fish/vendor_completions.d/kvctl.fish; complete -C $argv' "$1"; }
in_zsh() {
    timeout 60 zsh -fc 'zmodload zsh/zpty; zpty shell zsh -fi
        zpty -w shell "fpath+=(\$PWD/zsh/vendor-completions); autoload compinit; compinit -uD; kvctl() { echo \$@ \$((6 * 7))END }"
        zpty -w shell "$0"; zpty -r shell said "*42END*"; echo $said' "$1"$'\t'
}
for shell in bash fish zsh; do
    has "$shell: a command" doctor "$("in_$shell" 'kvctl doc')"
    has "$shell: a second word" replace "$("in_$shell" 'kvctl node rep')"
    has "$shell: an option" --every "$("in_$shell" 'kvctl backup --ev')"
    has "$shell: a choice" base64 "$("in_$shell" 'kvctl get --encoding ba')"
done
has "the man page" "kvctl node replace 2" "$(man -l man/man1/kvctl.1.gz)"
for nodes in 1 3 5; do
    mkdir "$work/$nodes" && cp "doc/kv-client/examples/cluster-$nodes.yaml" "$work/$nodes/cluster.yaml"
    expect 0 kvctl keygen --cluster "$work/$nodes"
    has "keys" "node-$nodes.pem" "$out"
done

say "order entry finds its procedures in the packages"
dpkg-deb -x "$work"/kv-server_*.deb "$work/root"
PATH="$work/root/usr/bin:$PATH"
start --partitions 4 --tags
expect 0 kvbench tpcc --terminals 10 --procedures --customers 30 --items 1000 --seconds 1
expect 0 kvctl cluster destroy

say "the packages have what Lua procedures need"
for library in liblua5.4 libseccomp; do has "the server's dependencies" $library "$(dpkg-deb -f "$work"/kv-server_*.deb Depends)"; done
for package in libkv0 libkv-dev; do dpkg-deb -x "$work/$package"_*.deb "$work/root"; done
expect 0 cc -x c - -x none -o "$work/linked" -I"$work/root/usr/include" "$work/root/usr/lib/libkv.so" <<'C'
#include <kv.h>
void *functions[] = {kv_program_load, kv_program_drop, kv_program_list, kv_program_get};
int main(void) { return 0; }
C

filters_of() { sed -n 's/^Seccomp_filters:\s*//p' "/proc/$1/status"; }
command -v systemd-analyze >/dev/null || skip "systemd is not installed"
# The second profile is RuntimeDefault in CRI-O and Podman; it comes with buildah.
for profile in "$(find "$work/root" -path '*/kvd.service.d/*.conf')" /usr/share/containers/seccomp.json; do
    [[ "$profile" != *.json || -f "$profile" ]] || skip "buildah is not installed"
    say "a Lua procedure runs under ${profile##*/}"
    expect 0 python3 "$here/confine.py" "$profile" kvctl cluster start --nodes 1 --timeout 60s
    expect 0 kvctl procedures load doc/kv-client/examples/bank.lua --timeout 60s
    expect 0 kvctl call '{bank}' bank.deposit '{"to":"ann","amount":5}' --timeout 60s
    same "the result" '{"has":5}' "$out"
    node="$(cat "$KV_CLUSTER/node-1/pid")"
    same "the Lua process's filters" $(($(filters_of self) + 2)) "$(filters_of "$(pgrep -nP "$node" -x kvd-lua)")"
    expect 0 kvctl cluster destroy
done
done_
