"""What somebody gets who has only the identity file of a gateway."""
import os
import unittest.mock

from rig import kvctl
from scenarios import same

from . import Promise, without
from .fronts import TIMEOUT, refused

CLUSTER = ("--nodes", 1, "--partitions", 2, "--secure")
LISTENERS = ("redis", "http")
DENIED = "(?i)denied|NOAUTH|log ?in|password"

ROLE = Promise("A gateway's identity alone reads and writes no user's key.")
ROLE.exempt(["zeromq"], "Its clients cannot log in, so a gateway serves them only as a user whom an admin has allowed.")


def identity_of(user):
    return f"{os.environ['KV_CLUSTER']}/keys/user-{user}.pem"


def set_up(case):
    kvctl("put", "secret", "hidden", TIMEOUT)
    case.enterClassContext(unittest.mock.patch.dict(os.environ, KV_IDENTITY=identity_of("gateway")))
    case.connect()


@ROLE.holds_in(without("zeromq"))
def nothing_is_served_without_a_login(stage):
    with refused(DENIED):
        stage.front.get("secret")
    with refused(DENIED):
        stage.front.put("secret", "changed")
    with refused(DENIED):
        stage.front.txn([["get", "secret"], ["put", "secret", "changed"]])
    same(kvctl("get", "secret", "--identity", identity_of("admin"), TIMEOUT), "hidden")
