#!/usr/bin/env bash
# Partition 2 stops under a gateway, and many clients wait for it. The others are served at once.
# The clients are in ../gate/outage.py; arguments select some of its tests.
. "$(dirname "$0")/../system/lib.sh"
. "$(dirname "$0")/../system/apart.sh"

start_apart
ulimit -Sn "$(ulimit -Hn)"
(cd "$(dirname "$0")/../gate" && /usr/bin/python3 -B -W ignore -m unittest "${@:-outage}") || complain "the gateway's clients"
done_
