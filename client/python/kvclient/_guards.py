# SPDX-License-Identifier: Apache-2.0
"""A write's guard that is passed as nothing is refused, because the write would run without it.

That covers conditions, locks, leases and leaderships. `None` is what `get` gives for a missing key,
and what a variable holds before its lock is taken, so it cannot stand for an omitted argument.
"""

from typing import Any, TypeVar

from ._holds import Hold

H = TypeVar("H", bound=Hold)


class Omitted:
    def __bool__(self) -> bool:
        return False

    def __repr__(self) -> str:
        return "<omitted>"


OMITTED: Any = Omitted()


def given_hold(name: str, hold: H | None, *, has_substitute: bool = False) -> H | None:
    """Return None for one that was omitted. A TTL is a substitute for a lease."""
    if hold is OMITTED or (hold is None and has_substitute):
        return None
    if not hold:
        raise TypeError(
            f"{name} is {hold!r}, so the write would not depend on it; "
            "pass what lock, lease or elect gave, or omit the argument"
        )
    return hold


def given_lease(lease: H | None, ttl: float | None, keep_ttl: bool) -> H | None:
    return given_hold("lease", lease, has_substitute=ttl is not None or keep_ttl)


def conditions(version: str | None, absent: bool, remedy: str) -> dict[str, str]:
    """Return the headers for `if_version` and `if_absent`."""
    if version is None and not absent:
        raise TypeError(
            f"if_version is None, so the write would have no condition; {remedy} if the key was "
            "missing, or omit the argument"
        )
    headers = {} if version is None or version is OMITTED else {"If-Match": f'"{version}"'}
    return headers | {"If-None-Match": "*"} if absent else headers
