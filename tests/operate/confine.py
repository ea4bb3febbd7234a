"""confine.py PROFILE COMMAND...: run a command under a filter of system calls, as systemd or a container's runtime does.

PROFILE is a unit's file with SystemCallFilter, or a runtime's profile in JSON. A call that it does not
allow fails with EPERM. A runtime's rules with conditions are left out, except for
two calls: socket, where they only forbid the audit log, and arch_prctl, where they name the architecture.
"""
import ctypes
import errno
import json
import os
import re
import subprocess
import sys

ALLOW, REFUSE = 0x7FFF0000, 0x50000 | errno.EPERM


def expand(name):
    if not name.startswith("@"):
        return [name]
    listing = subprocess.check_output(["systemd-analyze", "syscall-filter", name], text=True)
    return [call for member in re.findall(r"^ +([@\w-]+)$", listing, re.M) for call in expand(member)]


def allowed(path):
    with open(path) as file:
        if path.endswith(".json"):
            rules = [rule for rule in json.load(file)["syscalls"] if rule["action"] == "SCMP_ACT_ALLOW"]
            plain = [call for rule in rules if not rule.get("args") and not rule.get("includes") for call in rule["names"]]
            return [*plain, "socket", "arch_prctl"]
        names = " ".join(re.findall(r"^SystemCallFilter=(.*)", file.read(), re.M)).split()
        return [call for name in names for call in expand(name)]


def confine(calls):
    library = ctypes.CDLL("libseccomp.so.2")
    library.seccomp_init.restype = ctypes.c_void_p
    rules = ctypes.c_void_p(library.seccomp_init(REFUSE))
    for call in calls:
        number = library.seccomp_syscall_resolve_name(call.encode())
        if number >= 0:
            library.seccomp_rule_add(rules, ALLOW, number, 0)
    if library.seccomp_load(rules) != 0:
        sys.exit("confine.py: the kernel has refused the filter")


confine(allowed(sys.argv[1]))
os.execvp(sys.argv[2], sys.argv[2:])
