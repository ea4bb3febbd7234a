#!/usr/bin/env bash
# Whatever the simulated libraries take from outside is either replaced by the simulator or known to
# be harmless. Else a new system call would reach the real machine, and seeds would not repeat.
# usage: imports.sh LIBRARY...
set -euo pipefail
here="$(dirname "$0")"

# Memory, text, arithmetic, hashes, parsers; streams, which the simulator opens; objects that only
# hold state; unwinding; and what a forked reader does.
harmless='^(_GLOBAL_OFFSET_TABLE_|__(asan|ubsan|sanitizer|gcov|ctype|errno|isoc|popcount|stack_chk|tls_get).*
|(m|c|re)alloc|free|posix_memalign|mem.*|str.*|bcmp|explicit_bzero|qsort|basename|gmtime_r|_setjmp|__sigsetjmp|(sig)?longjmp
|v?(f|s|sn)?printf|f?put[cs]|putchar|f(close|error|flush|gets|read|write)|std(in|out|err)|open_memstream
|sem_(init|destroy)|getopt_long|opt(arg|ind)|XXH.*|yaml_.*|json_.*|sodium_.*|crypto_(pwhash|shorthash|generichash|aead).*
|pthread_(mutex|cond)(attr)?_(init|destroy|set.*|consistent)|pthread_(once|self)|sig(add|empty|fill)set|dlerror
|_Unwind_Resume|__gcc_personality_v0
|stpcpy|alarm|pipe|waitpid|setrlimit|uname|gettid|__libc_current_sigrtmin)$'

# Only on paths that a run does not take: btrfs, crash handlers, the writeback timer, LMDB's
# lock file and copying, file systems that cannot sync a directory, denied access, a kernel without
# getrandom or /proc, `kvd init`, and file_pages_missing and calls_probe, which are replaced. The Lua
# processes are real ones (os_children.h).
unreached='^(gete[gu]id|set[gu]id|ioctl|openat|raise|sync|sync_file_range|timer_(delete|settime)
|posix_spawn.*|environ|kill|pipe2|prctl|waitid
|getauxval|mincore|msync|__fxstat|sigwait|pthread_(key_.*|[gs]etspecific))$'

wrapped="$(sed -nE 's/^OS_(WRAP|IGNORE)\(([A-Za-z_0-9]+).*/\2/p' "$here"/*.c)"
mapfile -t own < <(find "$KV_BIN/.." -maxdepth 5 -name 'libkv*.a')
defined="$(nm --defined-only "$@" "${own[@]}" 2>/dev/null | awk 'NF == 3 { print $3 }')"
# The fortified form __X_chk is accepted if X is. A wrapper of X does not catch it, so it needs its own.
accepted="${harmless//$'\n'/}|${unreached//$'\n'/}"
escapes="$(nm -u "$@" 2>/dev/null | awk 'NF == 2 { print $2 }' | sort -u |
    grep -vxF -f <(echo "$wrapped"; echo "$defined") |
    awk -v accepted="$accepted" '{ name = ($0 ~ /^__.+_chk$/) ? substr($0, 3, length($0) - 6) : $0 } name !~ accepted' || true)"
[ -z "$escapes" ] || { echo "not simulated: ${escapes//$'\n'/ }; see tests/sim/node/os_calls.c"; exit 1; }
echo "imports: $# libraries stay inside the simulation"
