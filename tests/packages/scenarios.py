"""What every client package must do. A scenario gets a stage, and the tables at the end list them all."""
import json
import subprocess
import tempfile

from harness import kill, pause, resume
from rig import until
from web import add_user

# A client leaves a paused gateway after this time.
ATTEMPT_S = 1
# A hold with this TTL survives a stall of three seconds.
TTL_S = 8
BYTES = "".join(map(chr, range(256)))


def same(found, wanted):
    assert found == wanted, f"{str(found)[:500]} instead of {str(wanted)[:500]}"


def fails(result, error, code=None):
    assert isinstance(result, dict) and "error" in result, f"{result} instead of {error}"
    same(result, {"error": error, "code": code or result["code"], "not_executed": error not in ("InDoubt", "ResultsLost")})


# ---- Actions of a relay ----

def refuse(status, code, **headers):
    return lambda forward: (status, json.dumps({"error": code, "text": "from the relay"}).encode(), headers)


def reply(body, status=200):
    return lambda forward: (status, body.encode(), {})


def lose_answer(forward):
    forward()


def before(function):
    return lambda forward: function() or forward()


# ---- Keys and repeats ----

def keys_keep_their_bytes_versions_and_ttls(stage):
    client, key = stage.client(), stage.prefix + "key"
    for name in (BYTES, "a b+c%2F&d=?#", "../x", "."):
        version = client.put(key=stage.prefix + name, value=BYTES, if_absent=True)
        entry = {"key": stage.prefix + name, "value": BYTES, "version": version, "expires": False}
        same(client.get(key=entry["key"]), entry)
        assert entry in client.items(prefix=entry["key"])
        same(client.txn(guards=[["version", entry["key"], version], ["eq", entry["key"], BYTES]], then=[["get", entry["key"]], ["get", key]]),
             {"held": True, "values": [BYTES, None]})
    version = client.put(key=key, value="", keep_ttl=True, if_version=client.put(key=key, value="old", ttl=600))
    same(client.get(key=key), {"key": key, "value": "", "version": version, "expires": True})
    fails(client.put(key=key, value="1", if_absent=True), "Conflict")
    client.put(key=key, value="1", if_version=version)
    fails(client.put(key=key, value="2", if_version=version), "Conflict")
    fails(client.delete(key=key, if_version=version), "Conflict")
    fails(client.txn(then=[["put-if-absent", key, "2"]]), "Conflict", "EXISTS")
    same(client.txn(guards=[["at-least", key, 2]], then=[["delete", key]], otherwise=[["incr", key, 0]]), {"held": False, "values": ["1"]})
    same(client.incr(key=key, by=str(2**63 - 2)), str(2**63 - 1))
    same([client.delete(key=key), client.delete(key=key), client.get(key=key)], [True, False, None])
    client.txn(then=[["put", key, "brief"]], ttl=0.1)
    until(lambda: client.get(key=key) is None)
    fails(client.get(key=""), "Invalid")
    fails(client.put(key="k" * 481, value=""), "Invalid")
    fails(client.put(key=key, value="x" * 2**23), "Invalid", "TOO_LARGE")


def all_pages_of_a_listing_are_one_moment(stage):
    relay, keys = stage.relay(), [f"{stage.prefix}{i:04}" for i in range(1001)]
    stage.txn(*(["put", key, "old"] for key in keys))
    relay.on("cursor=", before(lambda: stage.txn(["put", keys[-1], "new"])))
    same([(entry["key"], entry["value"]) for entry in stage.client(relay).items(prefix=stage.prefix)], [(key, "old") for key in keys])
    same([relay.script, relay.seen[-1].line.split("/")[:3]], [[], ["DELETE ", "v1", "snapshots"]])


def a_write_is_repeated_until_it_has_an_answer_and_takes_effect_once(stage):
    relay, key = stage.relay(), stage.prefix + "key"
    client = stage.client(relay)
    faults = (lose_answer, refuse(409, "IN_PROGRESS"), refuse(503, "BUSY"), refuse(504, "IN_DOUBT"), refuse(409, "LOCKED"))
    relay.on("POST", *faults)
    same(client.incr(key=key, by="5"), "5")
    same(client.incr(key=key, by="5"), "10")
    relay.on("DELETE", lose_answer)
    same(client.delete(key=key), True)
    relay.on("PUT", lose_answer)
    same(client.put(key=key, value="new", if_absent=True), client.get(key=key)["version"])
    relay.on("PUT", lose_answer)
    fails(client.put(key=key, value="other", if_absent=True), "Conflict")
    same([relay.script, stage.rows()], [[], {"key": "new"}])


def a_failure_is_in_doubt_if_any_attempt_may_have_been_executed(stage):
    relay, dead, key = stage.relay(), stage.gateway(), stage.prefix + "key"
    client = stage.client(relay)
    # The first loss is on a reused connection, where Go's HTTP library resends by itself.
    for doubt in (lose_answer, refuse(504, "IN_DOUBT"), refuse(409, "IN_PROGRESS"), reply("a proxy lost its upstream", 503)):
        client.get(key=key)
        relay.on("PUT", doubt, refuse(503, "BUSY"), refuse(410, "LOCK_LOST"))
        fails(client.put(key=key, value=""), "InDoubt", "LOCK_LOST")
    relay.on("PUT", refuse(503, "BUSY"), refuse(410, "LOCK_LOST"), refuse(504, "IN_DOUBT", **{"Idempotent-Replayed": "true"}))
    fails(client.put(key=key, value=""), "Lost")
    fails(client.put(key=key, value=""), "InDoubt")
    relay.on("GET", lose_answer, refuse(403, "REFUSED"), reply("no such page", 404))
    fails(client.get(key=key), "Denied")
    fails(client.get(key=key), "Invalid")

    kill(dead)
    fails(stage.client(dead, timeout=0.1).put(key=key, value=""), "Unavailable")
    relay.on("PUT", refuse(504, "IN_DOUBT"), *[refuse(503, "BUSY")] * 100)
    fails(stage.client(relay, timeout=0.2).put(key=key, value=""), "InDoubt")


def lost_results_are_an_error_and_never_a_wrong_value(stage):
    relay, key, large = stage.relay(), stage.prefix + "key", "x" * 70000
    client = stage.client(relay)
    stage.txn(["put", key + "-large", large])
    relay.on("POST", lose_answer)
    result = client.txn(then=[["incr", key, 1], ["get", key + "-large"]])
    assert result in ({"held": True, "values": "lost"}, {"held": True, "values": ["1", large]}), result
    relay.on("POST", reply('{"status": "ok", "result": null, "guards_held": true}'))
    fails(client.incr(key=key, by="1"), "ResultsLost")
    same(stage.rows()["key"], "1")


def a_call_is_repeated_only_if_it_was_not_executed(stage):
    relay = stage.relay()
    client = stage.client(relay)
    relay.on("/v1/call", refuse(503, "BUSY"), reply('{"result": {"hex": "ff00"}}'), lose_answer, refuse(504, "IN_DOUBT"))
    same(client.call(value="\xff"), "\xff\0")
    fails(client.call(value=""), "InDoubt")
    fails(client.call(value=""), "InDoubt")
    fails(client.call(value="\xff"), "Conflict", "UNSUPPORTED")
    same(len(relay.seen), 5)


def a_transaction_runs_again_after_a_conflict_and_only_then(stage):
    relay, (a, b) = stage.relay(), (stage.prefix + name for name in "ab")
    client = stage.client(relay)
    stage.txn(["put", a, "1"])
    relay.on("/v1/keys/", refuse(410, "SNAPSHOT_TOO_OLD"))
    relay.on("POST", before(lambda: stage.txn(["put", a, "10"])), before(lambda: stage.txn(["put", b, "20"])), lose_answer)
    same(client.add(keys=[a, b, b], amounts=[-10, 1, 1], prefix=stage.prefix), None)
    same([relay.script, stage.rows()], [[], {"b": "22"}])
    relay.on("POST", lose_answer, refuse(403, "REFUSED"))
    fails(client.add(keys=[b], amounts=[1]), "InDoubt")
    same(stage.rows(), {"b": "23"})


def a_bank_keeps_every_transfer_once_while_gateways_fail(stage):
    gates, transfers = [stage.gateway(), stage.gateway(), stage.gate], 15
    a, b, count = (stage.prefix + name for name in ("a", "b", "count"))
    stage.txn(["put", a, "1000"], ["put", b, "1000"])
    optimist, guarded = (stage.client(*gates, attempt_timeout=ATTEMPT_S) for _ in range(2))
    for fault in (lambda: kill(gates[0]), lambda: pause(gates[1]), lambda: resume(gates[1])):
        for _ in range(transfers):
            optimist.begin("add", keys=[a, b, count], amounts=[-7, 7, 1], prefix=stage.prefix)
            guarded.begin("txn", guards=[["at-least", b, 3]], then=[["incr", b, -3], ["incr", a, 3], ["incr", count, 1]])
        for done in range(transfers):
            same(guarded.next().get("held"), True)
            if done == 1:
                fault()
        same([optimist.next() for _ in range(transfers)], [None] * transfers)
    same(stage.rows(), {"a": str(1000 - 12 * transfers), "b": str(1000 + 12 * transfers), "count": str(6 * transfers)})


# ---- Locks, leases and elections ----

def a_lock_fences_its_keys_and_a_lease_takes_its_keys_along(stage):
    holder, other, key = stage.client(), stage.client(), stage.prefix + "key"
    lock = holder.lock(keys=[key], ttl=600)
    fails(other.lock(keys=[key], ttl=600, wait=0), "Conflict", "LOCKED")
    holder.put(key=key, value="1", lock=lock)
    same([holder.add(keys=[key], amounts=[1], lock=lock), holder.get(key=key, lock=lock)["value"], other.get(key=key, stale=True)["value"]], [None, "2", "2"])
    other.begin("lock", keys=[key], ttl=600, shared=True)
    holder.release(lock=lock)
    same([holder.next("lost"), holder.held(lock=lock), other.held(lock=other.next())], [lock, False, True])
    fails(holder.put(key=key, value="late", lock=lock), "Lost")
    same(holder.held(lock=holder.lock(keys=[key], ttl=600, wait=0, shared=True)), True)

    lease = holder.lease(ttl=600)
    holder.put(key=key + "1", value="", lease=lease)
    holder.txn(then=[["put", key + "2", ""]], lease=lease)
    same(len(stage.rows()), 3)
    holder.release(lock=lease)
    until(lambda: stage.rows() == {"key": "2"})
    fails(holder.put(key=key + "1", value="", lease=lease), "Lost")


def a_grant_that_is_lost_or_has_expired_is_asked_for_again(stage):
    relay, key, tokens = stage.relay(), stage.prefix + "key", []

    def delay(forward):
        answer = forward()
        tokens.append(json.loads(answer[1])["lock_token"])
        until(lambda: all(lock["token"] != tokens[0] for lock in stage.read("/v1/locks")))
        return answer

    relay.on("POST", lose_answer, delay)
    token = stage.client(relay).lock(keys=[key], ttl=0.5)
    assert isinstance(token, str) and token != tokens[0], token


def a_holder_outlasts_its_ttl_while_gateways_fail(stage):
    gates, key = [stage.gateway(), stage.gateway(), stage.gate], stage.prefix + "key"
    holder = stage.client(*gates)
    lock = holder.lock(keys=[key], ttl=1.5 * TTL_S)
    kill(gates[0])
    pause(gates[1])
    fails(stage.client(attempt_timeout=5).lock(keys=[key], ttl=TTL_S, wait=2 * TTL_S), "Conflict", "LOCKED")
    same(holder.held(lock=lock), True)


def a_holder_that_is_cut_off_knows_before_another_gets_the_lock(stage):
    gate, key = stage.gateway(), stage.prefix + "key"
    holder = stage.client(gate)
    lock = holder.lock(keys=[key], ttl=TTL_S)
    pause(gate)
    assert isinstance(stage.client().lock(keys=[key], ttl=TTL_S), str)
    same([holder.held(lock=lock), holder.next("lost")], [False, lock])
    resume(gate)
    fails(holder.put(key=key, value="late", lock=lock), "Lost")


def an_election_has_one_leader_and_fences_the_deposed(stage):
    gates, key, work = [stage.gateway(), stage.gateway(), stage.gate], stage.prefix + "leader", stage.prefix + "work"
    ann, bob, eve = (stage.client(*gates, attempt_timeout=ATTEMPT_S) for _ in range(3))
    first = ann.elect(key=key, value="ann", ttl=TTL_S)
    bob.begin("elect", key=key, value="bob", ttl=TTL_S)
    kill(gates[0])
    same([ann.add(keys=[work], amounts=[1], leader=first), stage.rows()], [None, {"leader": "ann", "work": "1"}])
    pause(ann)
    pause(gates[1])
    second = bob.next()
    resume(ann)
    same([ann.held(lock=first), ann.next("lost")], [False, first])
    fails(ann.add(keys=[work], amounts=[10], leader=first), "Lost", "DEPOSED")
    eve.begin("elect", key=key, value="eve", ttl=TTL_S)
    same([bob.add(keys=[work], amounts=[1], leader=second), stage.rows()], [None, {"leader": "bob", "work": "2"}])
    bob.release(lock=second)
    same([eve.held(lock=eve.next()), stage.rows()["leader"]], [True, "eve"])


# ---- Watches ----

def a_watch_resumes_after_its_last_whole_event(stage):
    relay = stage.relay()
    row = 'data: {"event": "row", "key": "a", "value": {"hex": "ff"}}\n\n'
    changes = [{"event": "deleted", "key": "a", "expired": True}, {"event": "deleted_range", "from": "b", "to": None}]
    second = "id: t2\ndata: " + json.dumps({"event": "transaction", "changes": changes}) + "\n"
    gap = reply('id: \ndata: {"event": "gap", "message": "too old"}\n\n')
    relay.on("/v1/watch", reply(row), reply(row + 'id: t1\ndata: {"event": "listed"}\n\n' + second), reply(": not now\nretry: 1000\n\n"),
             refuse(503, "BUSY"), reply(second[:30]), reply(second + "\nid: t3\n\n"), gap, reply("\n"), refuse(403, "REFUSED"), gap)
    client = stage.client(relay)
    client.watch(prefix="", ordered=True, listing=True)
    listing = [("reset", "", []), ("row", "", [["put", "a", "\xff", "", False]])]
    for wanted in [*listing, *listing, ("listed", "t1", []), ("change", "t2", [["deleted", "a", "", "", True], ["deleted_range", "b", "", "", False]]),
                   ("progress", "t3", []), ("reset", "", []), ("Denied", "", [])]:
        same(tuple(map(client.next("event").get, ("event", "token", "changes"))), wanted)
    client.watch(prefix="", ordered=True, after="t9")
    same(client.next("event")["event"], "Gap")
    same([seen.headers["Last-Event-ID"] for seen in relay.seen], [None, None, "t1", "t1", "t1", "t1", "t3", None, None, "t9"])


def follow(client, copy, stage):
    """Apply the next event, and return its kind."""
    event = client.next("event")
    if event["event"] == "reset":
        copy.clear()
    for kind, key, value, _, _ in event["changes"]:
        same(kind, "put")
        copy[key.removeprefix(stage.prefix)] = value
    return event["event"]


def a_copy_gets_each_transaction_whole_and_once_while_gateways_fail(stage):
    gates, copy, count = [stage.gateway(), stage.gateway(), stage.gate], {}, 0
    accounts = [f"{stage.prefix}{i}" for i in range(5)]
    stage.txn(*(["put", account, "100"] for account in accounts))
    client = stage.client(*gates, attempt_timeout=ATTEMPT_S)
    client.watch(prefix=stage.prefix, ordered=True, listing=True)
    until(lambda: follow(client, copy, stage) == "listed")
    for fault in (lambda: kill(gates[0]), lambda: pause(gates[1])):
        for i in range(10):
            stage.txn(["incr", accounts[i % 5], -i], ["incr", accounts[(i + 1) % 5], i], ["incr", stage.prefix + "count", 1])
            if i == 4:
                fault()
        for count in range(count + 1, count + 11):
            until(lambda: follow(client, copy, stage) == "change")
            same([copy["count"], sum(map(int, copy.values()))], [str(count), 500 + count])
    same(copy, stage.rows())


def a_plain_watch_lists_again_after_a_gap(stage):
    client, strict, copy = stage.client(), stage.client(), {}
    client.watch(prefix=stage.prefix, listing=True)
    strict.watch(prefix=stage.prefix)
    until(lambda: follow(client, copy, stage) == "listed")
    same(strict.next("event")["event"], "progress")
    stage.txn(["put", stage.prefix + "0", "first"])
    until(lambda: follow(client, copy, stage) == "change")
    same(copy, {"0": "first"})
    stage.txn(*(["put", f"{stage.prefix}{i}", ""] for i in range(4000)))  # A partition reports 1024 keys of a command.
    until(lambda: strict.next("event")["event"] == "Gap")
    while follow(client, copy, stage) != "listed":
        pass
    same(copy, stage.rows())


# ---- TLS and passwords ----

def only_a_trusted_gateway_gets_the_password_and_only_the_right_one_works(stage):
    folder, user, key = stage.enter_context(tempfile.TemporaryDirectory()), stage.prefix.strip("/").replace("/", "-"), stage.prefix + "key"
    certificate, secret = folder + "/certificate", folder + "/key"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=gate", "-addext", "subjectAltName=IP:127.0.0.1",
                    "-keyout", secret, "-out", certificate], check=True, capture_output=True)
    add_user(user, "writer", "--prefix", stage.prefix)
    gates = [stage.gateway("--tls-cert", certificate, "--tls-key", secret) for _ in range(2)]
    fails(stage.client(*gates, user=user, password="secret").put(key=key, value="0"), "Unavailable", "CERTIFICATE")
    fails(stage.client(*gates, user=user, password="wrong", ca=certificate).put(key=key, value="0"), "Denied")
    large = stage.client(*gates, user=user, password="wrong", ca=certificate).put(key=key, value="x" * 2**20)
    same(large["code"], "NO_LOGIN")
    client = stage.client(*gates, user=user, password="secret", ca=certificate)
    fails(client.put(key="other", value="0"), "Denied")
    client.watch(prefix=stage.prefix, ordered=True)
    same(client.next("event")["event"], "progress")
    kill(gates[0])
    same(client.add(keys=[key], amounts=[1], prefix=stage.prefix), None)
    until(lambda: client.next("event")["changes"] == [["put", key, "1", "", False]])


QUICK = [
    keys_keep_their_bytes_versions_and_ttls,
    all_pages_of_a_listing_are_one_moment,
    a_write_is_repeated_until_it_has_an_answer_and_takes_effect_once,
    a_failure_is_in_doubt_if_any_attempt_may_have_been_executed,
    lost_results_are_an_error_and_never_a_wrong_value,
    a_call_is_repeated_only_if_it_was_not_executed,
    a_transaction_runs_again_after_a_conflict_and_only_then,
    a_bank_keeps_every_transfer_once_while_gateways_fail,
    a_lock_fences_its_keys_and_a_lease_takes_its_keys_along,
    a_watch_resumes_after_its_last_whole_event,
]
SLOW = [
    a_grant_that_is_lost_or_has_expired_is_asked_for_again,
    a_holder_outlasts_its_ttl_while_gateways_fail,
    a_holder_that_is_cut_off_knows_before_another_gets_the_lock,
    an_election_has_one_leader_and_fences_the_deposed,
    a_copy_gets_each_transaction_whole_and_once_while_gateways_fail,
    a_plain_watch_lists_again_after_a_gap,
]
SECURE = [
    only_a_trusted_gateway_gets_the_password_and_only_the_right_one_works,
]
