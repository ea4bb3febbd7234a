# shellcheck shell=bash
# Sourced by the compatibility tests. KV_RELEASED is a directory that build_released.sh has filled.
if [ ! -e "${KV_RELEASED:?}/built" ]; then
    echo "skipped: $KV_RELEASED is not built; that needs a clone with history"
    exit 77
fi
# shellcheck source=tests/system/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../system/lib.sh"

source="$KV_RELEASED/released"
here="$(dirname "${BASH_SOURCE[0]}")/../.."

# check_library: this libkv and kv.h can stand in for the released ones.
check_library() {
    say "the library has every function, and every struct but the options has its size"
    same "functions that are gone" "" "$(grep -vxFf <(nm -D --defined-only "$KV_LIBRARY" | sed 's/.* //; s/@.*//') "$source/client/lib/libkv.symbols")"
    {
        printf '#include <stdio.h>\n#include <kv.h>\nint main(void) {\n'
        sed -n 's/^} \(kv_[a-z_]*\);.*/printf("\1 %zu ", sizeof(\1));/p' "$source/client/lib/kv.h" | grep -v kv_client_options
        grep -oE '^    KV_(OP|STEP|GUARD|POLICY|CHANGE)_[A-Z_]+' "$source/client/lib/kv.h" | sed 's/.*/printf("& %d", (int)&);/'
        echo '}'
    } >"$work/sizes.c"
    expect 0 cc -I"$source/client/lib" "$work/sizes.c" -o "$work/then"
    expect 0 cc -I"$here/client/lib" "$work/sizes.c" -o "$work/now"
    same "sizes and numbers" "$("$work/then")" "$("$work/now")"
}

# check_fields COMMAND...: kvctl prints every JSON field that the released one prints.
check_fields() {
    local paths='[paths | map(strings) | join(".")] | unique[]'
    same "fields of '$*' that are gone" "" "$("$KV_RELEASED/bin/kvctl" "$@" -o json --timeout 30s | jq -r "$paths" |
        grep -vxFf <(kvctl "$@" -o json --timeout 30s | jq -r "$paths"))"
}
