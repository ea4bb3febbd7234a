# SPDX-License-Identifier: Apache-2.0
"""The type of an error says whether its request was executed."""

from typing import Any


class Error(Exception):
    """The base of all errors. `code` names the cause, such as LOCKED."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(code, text)
        self.code, self.text = code, text

    def __str__(self) -> str:
        return f"{self.code}: {self.text}"


class InDoubt(Error):
    """The request was executed once or not at all, and may still be executed."""


class ResultsLost(Error):
    """The transaction was executed once, but the gateway no longer has its results."""


class Gap(Error):
    """A watch has missed changes, so the keys must be read again."""


class NotExecuted(Error):
    """The request has changed nothing, and never will."""


class Unavailable(NotExecuted):
    """No gateway could serve the request in time."""


class Conflict(NotExecuted):
    """A condition or step failed, a procedure refused, or a key is locked.

    If the procedure refused with a table, `value` is that table. Otherwise it is None.
    """

    value: Any = None


class ProcedureError(NotExecuted):
    """A procedure has met an error, such as a mistake in its code."""


class Lost(NotExecuted):
    """The lock, lease, leadership or snapshot has ended."""


class Denied(NotExecuted):
    """The password is wrong, or the user lacks the right."""


class Invalid(NotExecuted):
    """The request is malformed or too large."""
