#!/usr/bin/env bash
# kvctl loads libzmq and GnuTLS only when it uses them. They would double a short command's cost.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

# loaded WORD...: run kvctl, and print which of the two libraries the system's loader has mapped.
loaded() {
    LD_DEBUG=files "$KV_BIN/kvctl" "$@" 2>&1 | grep -oE 'file=lib(zmq|gnutls)' | sort -u | xargs
}

unset KV_SECURE KV_TRANSPORT
cd "$work" || exit
start --nodes 1 --partitions 1
advice="if this fails, a function lacks its row in client/kvctl/late_libraries.c"
same "a put; $advice" "" "$(loaded put key plain)"
same "a lock; $advice" "" "$(loaded lock key -- true)"
same "a put on libzmq" file=libzmq "$(KV_TRANSPORT=zeromq loaded put key zeromq)"
expect 0 kvctl get key
same "the value of that put" zeromq "$out"
same "new certificates" file=libgnutls "$(loaded keygen --cluster-name start --nodes 1)"

say "a missing library"
name="$(LD_DEBUG=files KV_TRANSPORT=zeromq kvctl get key 2>&1 | grep -om 1 'libzmq\.so\.[0-9]*')"
touch "$work/$name"
LD_LIBRARY_PATH="$work" expect 0 kvctl get key
LD_LIBRARY_PATH="$work" KV_TRANSPORT=zeromq expect 1 kvctl get key
has "the error" "install the package with $name" "$err"
done_
