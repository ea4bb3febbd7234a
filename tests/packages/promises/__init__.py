"""The table of promises. Its rows are what the manual promises about data, and its columns are the front ends.

A module of this folder names its promises, and fills their cells:

    LASTS = Promise("A write changes no lifetime that it was not asked to.")
    LASTS.exempt(["redis"], "Redis has no leases.")

    @LASTS.holds_in(without("redis"))
    def a_counter_stays(stage):
        stage.front.put(stage.prefix + "n", "1")

Each cell runs a scenario or says why it does not apply, and an empty cell fails. A promise may have several scenarios. A scenario runs in
all of its columns at once, each on a thread with a `Stage` and keys of its own. `stage.front` is the column's front end, with the calls of
fronts.py, and `stage.together` disturbs the cluster once for all columns.

Each module is one test, `system.promises.MODULE`, with one cluster. Its `CLUSTER` has the options of `kvctl cluster start`, its
`LISTENERS` are the gateway's, and its `set_up(case)` runs before the scenarios; all are optional. KV_COLUMNS="go redis" runs only those columns.
"""
import importlib
import pathlib
import sys

PACKAGES = ("python", "asyncio", "javascript", "go")
# These take the JSON lines of `kvctl pipe`.
LINES = ("kvctl_pipe", "http_pipe", "zeromq")
COLUMNS = ("libkv", "kvctl", *LINES, "http", "redis", *PACKAGES)
TABLE = []


def without(*columns):
    assert set(columns) <= set(COLUMNS), columns
    return [column for column in COLUMNS if column not in columns]


class Promise:
    def __init__(self, text):
        self.text, self.module = text, sys._getframe(1).f_globals["__name__"]
        self.scenarios, self.exemptions = {}, {}
        TABLE.append(self)

    def holds_in(self, columns=COLUMNS):
        assert columns and set(columns) <= set(COLUMNS), columns

        def add(scenario):
            self.scenarios[scenario] = tuple(columns)
            return scenario

        return add

    def exempt(self, columns, why):
        assert why and set(columns) <= set(COLUMNS), columns
        self.exemptions.update(dict.fromkeys(columns, why))

    def runs(self, column):
        return any(column in columns for columns in self.scenarios.values())


def modules():
    names = sorted(path.stem for path in pathlib.Path(__file__).parent.glob("*.py") if path.stem not in ("__init__", "fronts"))
    return {name: importlib.import_module(f"{__name__}.{name}") for name in names}
