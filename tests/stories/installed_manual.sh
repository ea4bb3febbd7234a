#!/usr/bin/env bash
# An installation under any prefix has the manual, examples, man pages and units. No link in it
# leads to a missing file, and the units run the installed programs.
. "$(dirname "$0")/../system/lib.sh"
. "$(dirname "$0")/../operate/manual.sh"

prefix="/opt/here and there"
root="$work/root$prefix"
# CMake lists the installed files in the build directory, which may belong to another user.
sed "/file(WRITE .*MANIFEST/s|\".*/|\"$work/|" "$KV_BIN/../cmake_install.cmake" >"$work/cmake_install.cmake"
expect 0 env DESTDIR="$work/root" cmake --install "$work" --prefix "$prefix" --component manual
for file in share/doc/kv-client/{README.md,CHANGELOG.md,console.png,status-page.png,examples/cluster-3.yaml} \
    share/man/man1/kv{d,ctl,gate,bench,counter}.1 share/bash-completion/completions/kvctl \
    lib/systemd/system/{kvd{,@}.service.d/hardening.conf,kvgate.service,kv-backup.timer,kv-mirror.service}; do
    expect 0 test -s "$root/$file"
done
same "links to missing files" "" "$(broken_links "$root")"
has "a link within the manual" "[Quickstart](guide/quickstart.md)" "$(cat "$root/share/doc/kv-client/README.md")"
has "a link into the source" "kv.h, which works in" "$(cat "$root/share/doc/kv-client/clients/c.md")"
has "the unit" "ExecStart=\"$prefix/bin/kvd\" " "$(cat "$root/lib/systemd/system/kvd.service")"
has "the man page" ".SS node replace" "$(cat "$root/share/man/man1/kvctl.1")"
done_
