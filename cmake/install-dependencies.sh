#!/usr/bin/env bash
# Install what building, testing and the demo need with apt; does nothing, and needs no root, when all is there.
# Without apt it only says what the build lacks. With --list as the second argument, it prints the packages.
# --programs: only what building the programs and the library needs. --demo: that, the drivers of kvbench, and jq. --checks: what all checks need, too.
# --packages: what `make deb` needs. --clients, --ci, --first-week, --kubernetes, --redis-apps and --scaling-curves:
# what the make targets of those names need.
# --quick: what `make test` needs. --all: what every test needs, also the soak.
# With --quick, --checks, --ci and --all, a package that only some tests use may be missing; they then say so.
# With --programs and --demo, the gateway's packages may be missing; CMake then leaves it out.
# Where the compiler or CMake is too old, newer ones go into build/tools/bin, which make puts on the PATH.
# The modes that check or pack JavaScript also fetch TypeScript and ESLint from npm into build/tools.
set -euo pipefail

core="gcc g++ libc6-dev make ninja-build pkg-config libzmq3-dev libmsgpack-dev liblmdb-dev libxxhash-dev libyaml-dev
libjansson-dev libbsd-dev libmicrohttpd-dev libedit-dev uthash-dev libgnutls28-dev libsodium-dev
libhiredis-dev zlib1g-dev"
programs="$core libev-dev liblua5.1-0-dev lua-cjson-dev lua-bitop-dev liblua5.4-dev libseccomp-dev"
runner="libnghttp2-dev jq libcmocka-dev python3"
quick="python3-redis python3-jsonschema redis-tools curl iproute2"
tests="$runner git
redis-server redis-tools python3-redis python3-rq python3-zmq curl openssl
etcd-server etcd-client python3-jsonschema"
# Other builds of Node.js include npm, and conflict with Debian's package of it.
npm=""
command -v npm >/dev/null || npm=npm
clients="tzdata python3-pip python3-setuptools python3-wheel nodejs $npm"
checks="ccache clang-22 clang-format-22 clang-tidy-22 shellcheck python3-flake8 python3-mypy valgrind strace iproute2 openssl
$clients golang-go go-staticcheck lua-check ruby php-cli"
packages="debhelper"
redis_apps="python3-django-redis python3-channels-redis python3-celery python3-limits ruby-sidekiq php-cli php-redis
php-symfony-messenger php-symfony-redis-messenger haproxy $npm"
operating="prometheus chromium adduser"

case "${1:-}" in
--programs) wanted="$programs" ;;
--demo) wanted="$programs libnghttp2-dev jq" ;;
--quick) wanted="$programs $runner $quick" ;;
--checks) wanted="$programs $tests $checks $packages $operating" ;;
--ci) wanted="$programs $tests $checks $packages $operating mmdebstrap libclang-rt-22-dev" ;;
--clients) wanted="$clients" ;;
--redis-apps) wanted="$programs $tests $redis_apps" ;;
--scaling-curves) wanted="$programs gnuplot-nox python3" ;;
--packages) wanted="$programs $packages" ;;
--kubernetes) wanted="$programs $packages buildah mmdebstrap python3 git jq curl openssl redis-tools iproute2" ;;
--first-week) wanted="$programs $tests $checks $packages $operating lintian mmdebstrap zsh fish" ;;
--all) wanted="$("$0" --first-week --list) libclang-rt-22-dev $redis_apps buildah qemu-user binutils-aarch64-linux-gnu
gnuplot-nox python3-eventlet python3-gevent postgresql libpq-dev" ;;
*) wanted="$programs $tests" ;;
esac

if [ "${2:-}" = --list ]; then
    echo "$wanted"
    exit 0
fi

here="$(dirname "$(realpath "$0")")"
tools="${here%/*}/build/tools"
PATH="$tools/bin:$PATH"
has_cmake() {
    [[ "$(cmake --version 2>/dev/null)" =~ version\ ([0-9]+)\.([0-9]+) ]] &&
        [ "$((BASH_REMATCH[1] * 100 + BASH_REMATCH[2]))" -ge 404 ]
}
has_compiler() { [ "$(cc -E -P - 2>/dev/null <<<$'#if __GNUC__ >= 16 || __clang_major__ >= 22\nyes\n#endif' | tr -d '\n')" = yes ]; }

# An old CMake does not understand the presets, so it never reaches the checks of CMakeLists.txt.
refuse_cmake() {
    echo "kv needs CMake 4.4 or later. Put one on the PATH, or build the container with Docker or Podman:" >&2
    echo "  docker build -t kv -f cmake/packaging/container/Containerfile ." >&2
    exit 1
}

if ! command -v apt-get >/dev/null || ! command -v dpkg-query >/dev/null; then
    case "${1:-}" in --programs | --demo | --packages) scope=--programs ;; *) scope=--tests ;; esac
    "$here/check-dependencies.sh" "$scope"
    [ "${1:-}" = --clients ] || has_cmake || refuse_cmake
    exit 0
fi

lacks_compiler=false lacks_cmake=false for_tools=""
if [ "${1:-}" != --clients ]; then
    [ -n "${CC:-}" ] || has_compiler || lacks_compiler=true for_tools=" clang-22"
    has_cmake || lacks_cmake=true for_tools="$for_tools patchelf"
fi

case "${1:-}" in
--quick | --checks | --ci | --all) needed="$programs $runner" users=tests ;;
--programs | --demo) needed="$core" users="optional parts" ;;
*) needed="$wanted" ;;
esac

missing_of() {
    for package in $1; do
        dpkg-query -W -f='${Status}' "$package" 2>/dev/null | grep -q 'install ok installed' || printf ' %s' "$package"
    done
}
install() { $as_root apt-get install -y -qq --no-install-recommends "$@" >/dev/null; }

mode="${1:-}"
provide_tools() {
    if $lacks_compiler; then
        echo "cc is older than GCC 16, so kv is built with Clang 22" >&2
        mkdir -p "$tools/bin"
        ln -sf /usr/bin/clang-22 "$tools/bin/cc"
    fi
    if $lacks_cmake; then
        echo "fetching CMake into $tools" >&2
        { "$here/fetch-cmake.sh" "$tools" && hash -r && has_cmake; } || refuse_cmake
    fi
    case "$mode" in
    --clients) "$here/javascript-tools.sh" >/dev/null ;;
    --checks | --ci | --first-week | --all)
        "$here/javascript-tools.sh" >/dev/null || echo "continuing, because only some tests use TypeScript and ESLint" >&2
        ;;
    esac
}

missing="$(missing_of "$wanted$for_tools")"
if [ -z "$missing" ]; then
    provide_tools
    exit 0
fi

as_root=""
[ "$(id -u)" = 0 ] || as_root="sudo"
export DEBIAN_FRONTEND=noninteractive
echo "installing:$missing" >&2
# shellcheck disable=SC2086 # a list of packages
if [ -z "$as_root" ] || { command -v sudo >/dev/null && sudo true; }; then
    $as_root apt-get update -qq || true
    install $missing || for package in $missing; do install "$package" 2>/dev/null || true; done
else
    echo "installing needs root or sudo" >&2
fi
left="$(missing_of "$missing")"
if [ -n "$left" ]; then
    echo "some packages could not be installed; as root, run: apt-get install$left" >&2
    [ -z "$(missing_of "$needed$for_tools")" ] || exit 1
    echo "continuing, because only some $users use them" >&2
fi

# The tests start their own servers.
for package in $missing; do
    [ -z "$(missing_of "$package")" ] || continue
    case "$package" in
    prometheus | redis-server | haproxy) service="$package" ;;
    etcd-server) service=etcd ;;
    *) continue ;;
    esac
    $as_root service "$service" stop >/dev/null 2>&1 || true
    $as_root systemctl disable "$service" >/dev/null 2>&1 || true
done
provide_tools
