# shellcheck shell=bash
# What the tests of services share. Each runs in a network of its own with the places a to e, which are network namespaces on a bridge.
# No process outlives it. Skipped where that cannot be had.
export PATH="$PATH:/usr/sbin:/sbin"
if [ -z "${KV_OWN_NETWORK:-}" ]; then
    unshare -rnmpf --mount-proc sh -c 'mount -t tmpfs none /run && ip link add name hub type bridge && ip link add type veth && ip netns add n && ip netns exec n true' || { echo "skipped: it needs namespaces and network devices of its own"; exit 77; }
    KV_OWN_NETWORK=1 exec unshare -rnmpf --mount-proc --kill-child bash "$0" "$@"
fi
. "$(dirname "$0")/../system/lib.sh"
# shellcheck disable=SC2034 # some tests use it
root="$(realpath "$(dirname "$0")/../..")"
cd "$work" || exit 1
export KV_CLUSTER="$work/vault.kvs"
unset KV_CLIENT_KEY
places=(a b c d e) tender="" witness=""

mount -t tmpfs none /run
ip link set lo up
ip link add name hub up type bridge
ip address add 10.0.0.100/24 dev hub
for i in 0 1 2 3 4; do
    ip netns add "${places[i]}"
    ip link add name "to-${places[i]}" up master hub type veth peer name eth0 netns "${places[i]}"
    printf '%s\n' "address add 10.0.0.$((i + 1))/24 dev eth0" "link set eth0 up" "link set lo up" | ip -n "${places[i]}" -batch -
done

# The way to a place, which fails like ssh while the file down-PLACE is there, and for good from the use that `uses-left` counts down to.
cat >go <<END
cd "$work"
[ ! -f uses-left ] || { left=\$((\$(cat uses-left) - 1)); echo \$left >uses-left; [ \$left -gt 0 ]; } || { kill -KILL \$PPID; exit 255; }
[ ! -f "down-\$1" ] || { echo "connection refused" >&2; exit 255; }
exec ip netns exec "\$@"
END

end_service() {
    [ "$failures" = 0 ] || tail -n 12 tend.log at/vault/*/member-*/*.log
    # shellcheck disable=SC2086 # words are wanted
    kill -KILL $tender $witness 2>/dev/null
    rm -f down-* uses-left
    kvctl service destroy vault.yaml --yes -q
    rm -rf "$work"
}
trap end_service EXIT

# describe KIND PLACES [LINE...]: with $monitored set, the places serve metrics.
describe() {
    {
        printf '%s\n' "service: vault" "kind: $1" "faults: 1" "units: none" "${@:3}" "places:"
        for ((i = 0; i < $2; i++)); do
            echo "  - {name: ${places[i]}, address: 10.0.0.$((i + 1)), dir: $work/at, run: sh $work/go ${places[i]}${monitored:+, monitor: \"10.0.0.$((i + 1)):9400\"}}"
        done
    } >vault.new
    mv vault.new vault.yaml
}

# move_away NUMBER MS: packets to and from the place with that number, from 1, each take that long.
move_away() {
    local place=${places[$1 - 1]}
    [ -w /dev/net/tun ] || skip "it needs /dev/net/tun and a network of its own"
    python3 "$root/tests/support/delay_link.py" "near$1" far "$2" 100000000 >"delay$1" &
    await 60 grep ready "delay$1"
    ip link delete "to-$place"
    ip link set far netns "$place"
    printf '%s\n' "address add 10.0.0.$1/32 dev far" "link set far up" "route add default dev far" | ip -n "$place" -batch -
    printf '%s\n' "link set near$1 up" "route add 10.0.0.$1/32 dev near$1" | ip -batch -
    echo 1 | tee /proc/sys/net/ipv4/{ip_forward,conf/hub/proxy_arp} >/dev/null
    echo 0 >/proc/sys/net/ipv4/neigh/hub/proxy_delay
}

service() { kvctl service "$1" vault.yaml "${@:2}"; }
deploy() { expect 0 service deploy --timeout 200s "$@"; [ "$failures" = 0 ] || done_; }
service_is() { { service status -o json || true; } | strict_jq -en "input | $1"; }
# serves_at "PLACE PLACE..."
serves_at() { service_is "[.members[] | select(.state == \"serves\") | .place] | sort | join(\" \") == \"$1\""; }
# refuses TEXT COMMAND...: for await, as is every command that needs an answer within some seconds.
refuses() { exits 4 service "${@:2}" 2>refusal && grep -F "$1" refusal; }
ask() { kvctl --timeout 60s "$@"; }
home_of() { echo at/vault/"$1"/member-*; }
# halt PLACE PROGRAM
halt() { kill -KILL "$(cat "$(home_of "$1")/$2.pid")"; flock "$(home_of "$1")/$2.lock" true; }

# probe NUMBER PATH, figure NUMBER METRIC: of the first replica of the place with that number, from 1.
probe() { curl -fsS --noproxy '*' --max-time 60 "http://10.0.0.$1:9400/$2"; }
figure() {
    local metrics
    metrics="$(probe "$1" metrics)"
    note_field "kv_bft_$2" $'\n'"kv_bft_$2 " "$metrics"
    sed -n "s/^kv_bft_$2 //p" <<<"$metrics"
}
figure_is() { test "$(figure "$1" "$2")" "${@:3}"; }
# is_receipt NAME
is_receipt() { openssl pkeyutl -verify -pubin -inkey vault.pem -rawin -in "$1.txt" -sigfile "$1.sig"; }

tend() { kvctl service tend vault.yaml --interval 100ms "$@" >>tend.log 2>&1 & tender=$!; }
end_tend() { kill -KILL "$tender"; wait "$tender" 2>/dev/null; tender=""; }

watch_history() { rm -f enough; : >history; witness vault.kvs enough >>history & witness=$!; history_grows; }
history_has() { [ "$(wc -l <history)" -ge "$1" ] || grep -q NOT history; }
history_grows() { await 150 history_has $(($(wc -l <history) + 2)); }
check_history() {
    history_grows
    touch enough
    wait "$witness" || complain "the history: $(tail -n 3 history)"
    witness=""
    echo "  $(wc -l <history) keys have linearizable histories"
}
