# SPDX-License-Identifier: Apache-2.0
"""A write's version that is passed as None is refused, because the write would run without it.

`None` is what `get` gives for a missing key, so it cannot stand for an omitted argument. It can
for a lock, a lease or a leader: no method gives `None` in place of one.
"""

from typing import Any


class Omitted:
    def __repr__(self) -> str:
        return "<omitted>"


OMITTED: Any = Omitted()


def conditions(version: str | None, absent: bool, remedy: str) -> dict[str, str]:
    """Return the headers for `if_version` and `if_absent`."""
    if version is None and not absent:
        raise TypeError(
            f"if_version is None, so the write would have no condition; {remedy} if the key was "
            "missing, or omit the argument"
        )
    headers = {} if version is None or version is OMITTED else {"If-Match": f'"{version}"'}
    return headers | {"If-None-Match": "*"} if absent else headers
