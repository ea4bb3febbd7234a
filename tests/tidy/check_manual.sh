#!/usr/bin/env bash
# Each page of the manual stays short, each link to a heading finds it, each version in the
# changelog has highlights, and the table of docs/limits.md says what the compiler makes of the
# sources.
set -euo pipefail
cd "$(dirname "$0")/../../docs"
status=0
complain() { echo "check_manual: $*"; status=1; }

for page in ../{README,CONTRIBUTING}.md ./*.md {use,clients,operations,reference,bench}/*.md; do
    words="$(wc -w <"$page")"
    [ "$words" -le 2500 ] || complain "$page has $words words; a page for users has at most 2500"
done

while IFS=':#' read -r page target heading; do
    target="${target#](}"
    [ -z "$target" ] && file="$page" || file="$(dirname "$page")/$target"
    sed -n 's/^#\+ //p; s/^<a id="\(.*\)"><\/a>$/\1/p' "$file" | tr 'A-Z ' 'a-z-' | tr -cd 'a-z0-9_\n-' | grep -x "$heading" >/dev/null || complain "$page: $file has no #$heading"
done < <(grep -oE '\]\(([a-zA-Z0-9./-]+\.md)?#[^)]+' ../{README,CONTRIBUTING,CHANGELOG}.md ./*.md ./*/*.md ./*/*/*.md)

while read -r version; do
    complain "CHANGELOG.md: $version must begin with one to ten highlights"
done < <(awk 'function finish() { if (version != "" && (count < 1 || count > 10)) print version }
              /^## / { finish(); version = $2; count = sections = 0 }
              /^### / { counting = ++sections == 1 && $2 == "Highlights" }
              /^\* / && sections > 0 && counting { count++ }
              END { finish() }' ../CHANGELOG.md)

declare -A units=([bytes]=1 [MiB]=$((1 << 20)) [GiB]=$((1 << 30)) [day]=86400000 [days]=86400000)
declare -A claims
while IFS='|' read -r _ what limit source _; do
    read -r number unit <<<"$limit"
    [[ "$source" =~ \[(.*)\]\((.*)\) ]] || complain "limits.md:$what has no source"
    claims[${BASH_REMATCH[2]}]+="_Static_assert((${BASH_REMATCH[1]}) / ${units[${unit:-bytes}]} == $number, \"$what\");"
done < <(grep '^| ' limits.md | tail -n +2)
[ "${#claims[@]}" -gt 0 ] || complain "limits.md has no table"
for file in "${!claims[@]}"; do
    # Of a C file only the numbers: it may include what the build makes.
    { echo '#include <stdint.h>'; [[ $file == *.h ]] && echo "#include \"$PWD/$file\"" || grep -E '^#define \w+ +[0-9]+$' "$file"; echo "${claims[$file]}"; } |
        cc -D_GNU_SOURCE -I.. -fsyntax-only -x c - || complain "limits.md differs from $file"
done
[ "$status" = 0 ] && echo "check_manual: ok"
exit "$status"
