# SPDX-License-Identifier: Apache-2.0
"""A client for the kv key-value store; see docs/clients/packages.md.

Keys and values are given as str or bytes, and returned as bytes. Durations are in seconds.
"""

from ._client import AsyncClient, AsyncTransaction, Client
from ._errors import (
    Conflict,
    Denied,
    Error,
    Gap,
    InDoubt,
    Invalid,
    Lost,
    NotExecuted,
    ProcedureError,
    ResultsLost,
    Unavailable,
)
from ._holds import Leadership, Lease, Lock
from ._operations import Commit, Result
from ._reads import Entry
from ._transact import Transaction
from ._watch import Change, Event
from ._wire import Step

__all__ = [
    "AsyncClient",
    "AsyncTransaction",
    "Change",
    "Client",
    "Commit",
    "Conflict",
    "Denied",
    "Entry",
    "Error",
    "Event",
    "Gap",
    "InDoubt",
    "Invalid",
    "Leadership",
    "Lease",
    "Lock",
    "Lost",
    "NotExecuted",
    "ProcedureError",
    "Result",
    "ResultsLost",
    "Step",
    "Transaction",
    "Unavailable",
]
