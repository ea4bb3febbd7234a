#!/usr/bin/env bash
# The examples of the README, the guide, the task pages and kvctl's page print what those pages show. Each page
# begins with an empty store, on the quickstart's cluster, and its blocks run in their order.
#
# In a block of the language "console", "$ " begins a command and "> " continues it. Other lines are
# its output, which may end with a comment such as "# exit code 4". At "^C" it is interrupted.
# Timestamps, hashes, process ids and positions of watches may differ.
#
# A block of C after "<!-- run: c -->" runs with an open `client`. A line that ends with a status as
# its comment must leave that in `status`, and a comment "prints TEXT" gives a line of its output.
#
# A block of Python after "<!-- run: python -->" runs with a client `kv`, and has such comments too.
source "$(dirname "$0")/lib.sh"
root="$(realpath "$(dirname "$0")/../..")"
KV_BIN="$(realpath "$KV_BIN")" PATH="$KV_BIN:$PATH" KV_CLUSTER="$work/kv-cluster"
cd "$work" || exit 1
ln -s "$root/docs" docs
# shellcheck disable=SC2119 # no options: the default cluster
start

GATE="$(sed -n 's/^http //p' "$work/out")"
endpoints="$(status_of '[.nodes[].endpoint] | join(",")')"
export GATE CURL_HOME="$work"
[ -z "${KV_SECURE:-}" ] || expect 0 kvctl user add keeper --role admin --password -q <<<sesame

# log_in_for PAGE: curl is a writer, except on the page that manages programs, which needs an admin.
log_in_for() {
    echo 'noproxy = "*"'
    [ -n "${KV_SECURE:-}" ] || return 0
    case "$1" in
        */use/lua.md) echo 'user = "keeper:sesame"' ;;
        *) echo "user = \"gate:$(cat "$KV_CLUSTER/gate/password")\"" ;;
    esac
} >"$work/.curlrc"

# ---- Commands ----

POSITIONS='(t[0-9a-f]{4}-)?[0-9]+:[0-9]+(,[0-9]+:[0-9]+)+'

# Without what differs between runs. kvctl's notes go last, because stdout may be buffered.
plain() {
    sed -E "s/ +# .*\$//; s/$POSITIONS/POSITIONS/; s/^[0-9]+:[0-9]+\t/POSITION\t/
        s/(Throughput.ops.sec.,) [1-9][0-9.]*/\1 RATE/
        s/[0-9-]{10}T[0-9:.]{15}Z/TIME/g
        s/[0-9a-f]{16}/NUMBER/g; s/(pid |\"version_group\":)[0-9]+/\1N/; /^\$/d" |
        awk '/^kvctl: / { notes = notes $0 "\n"; next } { print } END { printf "%s", notes }'
}

has_said() { [ "$(plain <said)" = "$(plain <<<"$1")" ]; }

# Runs $command in this shell, so that its variables last, and compares it with $wanted and $code.
check() {
    [ -n "$command" ] || return 0
    echo "  $command"
    local found=0 last_positions
    last_positions="$(grep -oE "$POSITIONS" <<<"$said_before" | tail -n 1)"
    command="$(sed -E "s/--from $POSITIONS/--from $last_positions/" <<<"$command")"
    if [[ "$wanted" = *'^C'* ]]; then
        : >said
        eval "exec $command" >said 2>&1 </dev/null &
        await 60 has_said "${wanted%%^C*}"
        kill $!
        wait $!
        wanted="${wanted/^C/}"
    else
        eval "$command" >said 2>&1 </dev/null || found=$?
    fi
    said_before+=$'\n'"$(cat said)"
    same "$command" "$(plain <<<"$wanted")" "$(plain <said)"
    same "exit code of $command" "$code" "$found"
    command=""
}

# ---- C ----

# The block as a program. Its leading functions stay outside of main.
program_of() {
    printf '#include <%s.h>\n' kv stdio stdlib
    sed -n '/^#define TEXT/p' "$root/docs/clients/c.md"
    [[ "$1" != static* ]] || sed '/^}$/q' <<<"$1"
    echo 'int main(int argc, char **argv) { kv_client *client;'
    echo 'kv_client_options options = {.struct_size = sizeof options, .timeout_ms = 60000};'
    echo 'kv_status status = kv_client_open(argv[argc - 1], &options, &client);'
    if [[ "$1" = static* ]]; then sed '1,/^}$/d'; else cat; fi <<<"$1" |
        sed -E 's,/\* (KV_[A-Z_]+) \*/$,if (status != \1) printf("%s instead of \1\\n"\, kv_status_name(status));,'
    echo 'kv_client_close(&client); return status < 0; }'
}

check_c() {
    echo "  C: ${1%%$'\n'*}"
    program_of "$1" >example.c
    expect 0 cc -Wall -Wextra -Werror ${KV_SANITIZE:+"-fsanitize=$KV_SANITIZE"} -I"$root/client/lib" example.c \
        "$KV_LIBRARY" -Wl,-rpath,"${KV_LIBRARY%/*}" -o example
    expect 0 ./example "$endpoints"
    same "output of $1" "$(sed -n 's,.*/\* prints \(.*\) \*/$,\1,p' <<<"$1")" "$out"
}

# ---- Python ----

check_python() {
    echo "  Python: ${1%%$'\n'*}"
    {
        echo 'import functools, sys, kvclient'
        [ -z "${KV_SECURE:-}" ] ||
            echo "kvclient.Client = functools.partial(kvclient.Client, user='gate', password='$(cat "$KV_CLUSTER/gate/password")')"
        echo 'kv = kvclient.Client(sys.argv[1])'
        echo "$1"
    } >example.py
    expect 0 env PYTHONPATH="$root/client/python" timeout 120 /usr/bin/python3 -B example.py "$GATE"
    same "output of $1" "$(sed -n 's/.*# prints //p' <<<"$1")" "$out"
}

# ---- Pages ----

check_page() {
    local line block="" previous="" text="" before="$checks"
    say "$1"
    while IFS= read -r line; do
        case "$block:$line" in
            ':```console') block=console ;;
            ':```c') [ "$previous" != '<!-- run: c -->' ] || block=c text="" ;;
            ':```python') [ "$previous" != '<!-- run: python -->' ] || block=python text="" ;;
            'python:```') check_python "$text"; block="" ;;
            'console:```') check; block="" ;;
            'c:```') check_c "$text"; block="" ;;
            'console:$ '*) check; command="${line#\$ }" wanted="" code=0 ;;
            'console:> '*) command+=$'\n'"${line#> }" ;;
            console:*)
                [[ ! "$line" =~ exit\ code\ ([0-9]+)$ ]] || code="${BASH_REMATCH[1]}"
                wanted+="$line"$'\n' ;;
            c:* | python:*) text+="$line"$'\n' ;;
        esac
        previous="$line"
    done <"$1"
    [ "$checks" -gt "$before" ] || complain "$1 has no example"
}

command="" wanted="" code=0 said_before=""
for page in "$root"/docs/{operations/tenants,clients/kvctl}.md "$root"/docs/use/*.md \
    "$root"/docs/guide/{keys,transactions,retries,packages,lua}.md "$root/README.md"; do
    expect 0 kvctl txn --timeout 60s <<<$'then\ndelete-all'
    log_in_for "$page"
    check_page "$page"
    for program in $(kvctl procedures list -o json --timeout 60s | jq -r '.programs[].name'); do
        expect 0 kvctl procedures drop "$program" --timeout 60s
    done
done

[ "$checks" -ge 150 ] || complain "only $checks checks: are the examples still there?"
done_
