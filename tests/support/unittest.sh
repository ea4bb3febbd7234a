#!/usr/bin/env bash
# unittest.sh MODULE: runs it with Debian's Python, which has Debian's clients. As root it gets its
# own network, so that no other test takes the port of a node that is down, and its mounts
# end with it.
export PATH="$PATH:/usr/sbin:/sbin"
python=(/usr/bin/python3 -B -W ignore "$(dirname "$0")/run_cases.py" "$@")
unshare -nm ip link set lo up 2>/dev/null || exec "${python[@]}"
exec unshare -nm sh -c 'ip link set lo up && exec "$@"' sh "${python[@]}"
