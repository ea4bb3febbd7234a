#!/usr/bin/env bash
# The manual stays short and ordered, and describes this version. Each link to a heading finds it,
# each released version in the changelog has highlights, and the tables of docs/limits.md say what
# the compiler makes of the sources.
set -euo pipefail
cd "$(dirname "$0")/../../docs"
status=0
complain() { echo "check_manual: $*"; status=1; }

for page in ../{README,CONTRIBUTING}.md ./*.md {guide,use,clients,operations,reference,bench}/*.md; do
    words="$(wc -w <"$page")"
    [ "$words" -le 2500 ] || complain "$page has $words words; a page for users has at most 2500"
done

guide=(guide/*.md)
words="$(cat "${guide[@]}" | wc -w)"
((${#guide[@]} <= 11 && words <= 9000)) ||
    complain "the guide has ${#guide[@]} pages and $words words; move something to the reference, so that it has at most 11 and 9000"

loose=(*.md) pages=()
[ "${#loose[@]}" -le 10 ] || complain "docs/ has ${#loose[@]} loose pages; put some into its folders"

index="$(<README.md)"
# The pages that tell a user what to do, so not the glossary or the benchmarks.
for page in "${loose[@]}" {guide,use,clients,operations,reference}/*.md; do
    [ "$page" = glossary.md ] || pages+=("$page")
    [ "$page" = README.md ] || grep -qF "]($page)" <<<"$index" || complain "the index has no link to $page"
done

# A numbered feature level, or any release. The text of a link may stand before the number.
mentions="$(for page in ../README.md "${pages[@]}"; do
    [[ "$page" = @(reference/compatibility|operations/upgrade).md ]] || tr '\n' ' ' <"$page" | sed 's/]([^)]*)//g' |
        grep -oiP '\blevels? +(is +)?(below +)?\d+|\b(versions?|releases?|libkv|kvctl`?|of|before|from|since|until|in) +0\.[1-9]\d?\b(?![.\d]*\d| *(s|ms|%|MiB)\b)' |
        sed "s,^,$page: ," || true
done)"
[ "$(grep -c . <<<"$mentions")" -le 5 ] ||
    complain "more than five mentions of levels and releases stand outside compatibility.md and upgrade.md:"$'\n'"$mentions"

while read -r page; do
    complain "$page has a section on older levels; what replay needs belongs in internals/levels.md"
done < <(grep -rlE --include='*.md' '^#+ Older (levels|versions)' .)

declare -A anchors
while IFS=':#' read -r page target heading; do
    target="${target#](}"
    [ -z "$target" ] && file="$page" || file="${page%/*}/$target"
    [ -n "${anchors[$file]:-}" ] ||
        anchors[$file]="$(sed -nE 's/^<a id="(.*)"><\/a>$/# \1/; /^#+ / { s///; y/ /-/; s/[^A-Za-z0-9_-]//g; s/.*/<\L&>/p }' "$file" || true)"
    [[ "${anchors[$file]}" = *"<$heading>"* ]] || complain "$page: $file has no #$heading"
done < <(grep -oE '\]\(([a-zA-Z0-9./-]+\.md)?#[^)]+' ../{README,CONTRIBUTING,CHANGELOG}.md ./*.md ./*/*.md ./*/*/*.md)

while read -r version; do
    complain "CHANGELOG.md: $version must begin with one to ten highlights"
done < <(awk 'function finish() { if (version != "" && (count < released || count > 10)) print version }
              /^## / { finish(); version = $2; released = !/\(not released\)/; count = sections = 0 }
              /^### / { counting = ++sections == 1 && $2 == "Highlights" }
              /^\* / && sections > 0 && counting { count++ }
              END { finish() }' ../CHANGELOG.md)

declare -A units=([bytes]=1 [MiB]=$((1 << 20)) [GiB]=$((1 << 30)) [day]=86400000 [days]=86400000)
declare -A claims
while IFS='|' read -r _ what limit source _; do
    read -r number unit <<<"$limit"
    [[ "$source" =~ \[(.*)\]\((.*)\) ]] || complain "limits.md:$what has no source"
    claims[${BASH_REMATCH[2]}]+="static_assert((${BASH_REMATCH[1]}) / ${units[${unit:-bytes}]} == $number, \"$what\");"
done < <(grep '^| ' limits.md | grep -v '^| item |')
[ "${#claims[@]}" -gt 0 ] || complain "limits.md has no table"
for file in "${!claims[@]}"; do
    # Of a C file only the numbers: it may include what the build makes.
    { echo '#include <stdint.h>'; [[ $file == *.h ]] && echo "#include \"$PWD/$file\"" || grep -E '^#define \w+ +[0-9]+$' "$file"; echo "${claims[$file]}"; } |
        cc -std=c23 -D_GNU_SOURCE -I.. -fsyntax-only -x c - || complain "limits.md differs from $file"
done
[ "$status" = 0 ] && echo "check_manual: ok, ${#loose[@]} loose pages, $(grep -c . <<<"$mentions") mentions of levels and releases"
exit "$status"
