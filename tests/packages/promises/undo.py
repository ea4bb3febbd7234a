"""What `kvctl undo` takes back."""
import json
import pathlib
import subprocess

from rig import kvctl, program
from scenarios import same

from . import Promise
from .fronts import TIMEOUT

CLUSTER = ("--nodes", 1, "--partitions", 3)
PAY = """
function pay(payee)
    kv.put("acct/ann", "70")
    kv.put(payee, "30")
end
"""

WHOLE = Promise("Undo cuts no transaction.")


def undo(prefix, key, *options):
    """Take back the key's last change and all later ones. Return the exit code and the messages."""
    since = kvctl("history", key, TIMEOUT).splitlines()[-1].split("\t")[0]
    done = subprocess.run([program("kvctl"), "undo", "--prefix", prefix, "--since", since, "--yes", TIMEOUT, *options], capture_output=True, text=True)
    return done.returncode, done.stderr


def keep_history(stage, prefix):
    stage.callback(kvctl, "keep-history", prefix, "--off", "--yes", TIMEOUT)
    kvctl("keep-history", prefix, "--for=1h", TIMEOUT)


@WHOLE.holds_in()
def a_transfer_to_a_key_without_a_history_is_not_undone(stage):
    """The column makes the transfers, with any receipts of its own."""
    accounts = stage.prefix + "acct/"
    ann, bob, fees = accounts + "ann", accounts + "bob", stage.prefix + "fees/all"
    keep_history(stage, accounts)
    stage.front.txn([["put", ann, "100"], ["put", bob, "0"]])
    stage.front.txn([["incr", ann, -30], ["incr", bob, 30], ["get", fees]])
    same((undo(accounts, ann)[0], stage.rows()), (0, {"acct/ann": "100", "acct/bob": "0"}))
    stage.front.txn([["incr", ann, -30], ["incr", fees, 30]])
    code, text = undo(accounts, ann)
    same((code, "cuts the transaction" in text, stage.rows()), (4, True, {"acct/ann": "70", "acct/bob": "0", "fees/all": "30"}))
    same((undo(accounts, ann, "--no-whole")[0], stage.rows()["acct/ann"]), (0, "100"))


@WHOLE.holds_in(["kvctl"])
def a_range_delete_or_a_call_that_reaches_beyond_the_history_is_not_undone(stage):
    tag = "{undo}"
    accounts, ann = tag + "acct/", tag + "acct/ann"
    keep_history(stage, accounts)
    path = pathlib.Path(stage.case.work, "bank.lua")
    path.write_text(PAY)
    kvctl("procedures", "load", path, TIMEOUT)
    for payee, code in ("acct/bob", 0), ("fees", 4):
        kvctl("call", tag, "bank.pay", json.dumps(payee), TIMEOUT)
        same(undo(accounts, ann)[0], code)
    for prefix, code in (accounts, 0), (tag, 4):
        kvctl("delete", "--atomic", "--prefix", prefix, TIMEOUT)
        same(undo(accounts, ann)[0], code)
