"""What the packages need from a gateway: cheap writes that take effect once, and the routes beside them."""
import http.client
import json
import os
import resource
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import quote

import openapi
from rig import kvctl, ordered_commands, until
from web import WebCase, add_user, events


class SlotCase(WebCase):
    cluster: tuple[object, ...] = ("--nodes", 1, "--partitions", 4)

    def setUp(self) -> None:
        self.slot = uuid.uuid4().hex

    def ask(self, number: object, method: str, path: str, body: object = None, **more: Any) -> tuple[Any, ...]:
        """The status, whether it is a repeat, the rows or the error, and the headers that describe a key."""
        path += f"{'&' if '?' in path else '?'}once={self.slot}.{number}"
        connection = self.send(method, path, body, **more)
        response = openapi.checked(method, path, json.dumps(body), connection.getresponse())
        answer, headers = json.load(response), response.headers
        connection.close()
        return response.status, "Idempotent-Replayed" in headers, answer.get("error") or answer.get("rows"), headers["ETag"], headers["Kv-End"]

    def incr(self, number: object, key: str, fields: dict[str, object] | None = None, **more: Any) -> tuple[Any, ...]:
        return self.ask(number, "POST", "/v1/txn", {"ops": [["incr", key]], **(fields or {})}, **more)[:3]

    def lock(self, key: str) -> str:
        return str(self.expect(201, "POST", "/v1/locks", {"key": key, "ttl": "10m"})["lock_token"])


class Slots(SlotCase):
    def test_copies_execute_once_through_any_gateway_and_late_ones_never(self) -> None:
        gates = [self.another_gate("--timeout=30s"), self.gate]
        self.assertEqual(self.incr(1, "n", gate=gates[0]), (200, False, [["n", "1"]]))
        self.incr(2, "another")  # The gateways have now searched for different names.
        self.assertEqual(self.incr(1, "n"), (200, True, [["n", "1"]]))
        for total, number in enumerate((9, 10, 16, 2**63 - 1), 2):
            with ThreadPoolExecutor(4) as pool:
                copies = [pool.submit(self.incr, number, "n", gate=gate) for gate in gates * 2]
            self.assertEqual(sorted(copy.result() for copy in copies), [(200, i > 0, [["n", str(total)]]) for i in range(4)])
            self.assertEqual([self.incr(number - 1, "n")[0], self.ask(number, "PUT", "/v1/keys/n", 0)[0]], [422, 422])
        for number in "", 0, -1, "1x", "1%00", 2**63, 2**64 + 1:
            self.assertEqual(self.incr(number, "n")[0], 400)
        self.expect(400, "PUT", f"/v1/keys/n?once={'g' * 32}.1", 0)
        self.assertEqual(kvctl("get", "n"), "5")

    def test_a_repeat_gets_the_first_outcome_even_if_it_would_be_refused_now(self) -> None:
        requests = [(404, "DELETE", "", {}), (412, "PUT", "", {"If_None_Match": "*"}), (200, "PUT", "?ttl=1h", {}),
                    (200, "PUT", "?keep_ttl=true", {}), (200, "DELETE", "", {})]
        for number, (status, method, query, headers) in enumerate(requests, 1):
            request = number, method, "/v1/keys/k" + query, 1 if method == "PUT" else None
            first = self.ask(*request, **headers)
            self.assertEqual(first[:2], (status, False))
            self.send("PUT", "/v1/keys/k?ttl=2h", 7).getresponse().read()
            token = self.lock("k")
            self.assertEqual(self.ask(*request, **headers), (status, True, *first[2:]))
            self.assertEqual(self.ask(number + 1, "PUT", "/v1/keys/k", 2)[:3], (409, False, "LOCKED"))
            self.expect(200, "DELETE", f"/v1/locks/{token}")
            self.assertEqual(self.ask(*request, **headers), (status, True, *first[2:]))
            self.assertEqual(self.expect(200, "GET", "/v1/keys/k"), 7)

    def test_a_withdrawn_claim_frees_its_number_and_no_earlier_one(self) -> None:
        self.incr(1, "c")
        self.assertEqual(self.incr(2, "c", {"lock_token": self.lock("not c")})[:2], (410, False))
        self.assertEqual(self.incr(1, "c")[0], 422)
        token = self.lock("c")
        for repeated in False, True:
            self.assertEqual(self.incr(2, "c", {"lock_token": token}), (200, repeated, [["c", "2"]]))

    def test_a_key_in_the_query_is_the_same_key_and_answers_name_the_gateway(self) -> None:
        for number, key in enumerate(("a//b", "a/../b", "..", "a b+c&d=%\0"), 1):
            name = quote(key, safe="")
            self.assertEqual(self.ask(number, "PUT", "/v1/key?key=" + name, number)[:2], (201, False))
            self.assertEqual(self.ask(number, "PUT", "/v1/keys/" + name, number)[:2], (200, True))
            self.assertEqual(self.expect(200, "GET", "/v1/key?key=" + name), number)
            self.expect(200, "DELETE", "/v1/key?key=" + name)
        self.expect(400, "DELETE", "/v1/key")
        for path in "/", "/nowhere":
            self.assertIn("Kv-Gate", self.send("GET", path).getresponse().headers)

    def test_keys_are_created_moved_and_found(self) -> None:
        create = {"key": "p", "value": "1", "on": 2, "ttl": "1h"}
        for _ in range(2):
            self.expect(200, "POST", "/v1/create", create, Idempotency_Key=self.slot)
        self.expect(409, "POST", "/v1/create", create)
        for partition in 2, 3:
            self.assertEqual(self.expect(200, "POST", "/v1/where", {"key": "p"})["result"][0]["partition"], partition)
            self.expect(200, "POST", "/v1/move", {"keys": ["p"], "to": partition + 1})
        self.expect(404, "POST", "/v1/move", {"key": "absent", "to": 1})
        self.expect(400, "POST", "/v1/move", {"key": "p", "to": 1, "on": 2})


class Costs(SlotCase):
    def test_a_write_is_one_command_and_its_receipt_replaces_the_last(self) -> None:
        def write_all(first: int) -> None:
            for i in range(20):
                self.assertLess(self.ask(first + 2 * i, "PUT", f"/v1/keys/k{i}", 1)[0], 300)
                self.assertEqual(self.incr(first + 2 * i + 1, f"{{tag{i}}}n")[0], 200)

        write_all(1)
        usage, before = kvctl("du"), ordered_commands()
        write_all(41)
        self.assertLessEqual(ordered_commands() - before, 44)
        self.assertIn("receipts", usage)
        self.assertEqual(kvctl("du"), usage)

    def test_a_distant_expiry_orders_nothing_and_still_comes(self) -> None:
        changes = events(self.watch("prefix=soon"))
        end_ms = int(self.ask(1, "PUT", "/v1/keys/far?ttl=1h", 1)[4])
        before = ordered_commands()
        until(lambda: time.time() > end_ms / 1000 - 3598.5)
        left_ms = end_ms - time.time() * 1000
        self.assertLessEqual(json.loads(kvctl("ttl", "far", "-o", "json"))["ttl_ms"], left_ms + 1)
        self.assertLess(ordered_commands() - before, 8)
        self.ask(2, "PUT", "/v1/keys/soon?ttl=2500ms", 1)
        self.assertEqual([next(changes)["key"] for _ in range(2)], ["soon", "soon"])


class Crowds(SlotCase):
    def test_waiting_requests_share_clients_and_delay_no_other(self) -> None:
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        for key, count, request in ("r", 1200, ("GET", "/v1/keys/r")), ("w", 600, ("POST", "/v1/txn", {"ops": [["incr", "w"]]})):
            gate, token = self.another_gate("--timeout=50s"), self.lock(key)
            before = len(os.listdir(f"/proc/{gate.process.pid}/fd"))
            waiting: list[http.client.HTTPConnection] = []
            while len(waiting) < count:  # A wave leaves the 512 places of new requests once it has waited.
                waiting += [self.send(*request, gate=gate) for _ in range(200)]
                self.expect(503, "POST", "/v1/txn", {"ops": [["get", key]], "timeout_ms": 700}, gate=gate)
            for number in range(1, 1101):  # This is more than a client can have after a waiting command.
                self.assertEqual(self.incr(number, "beside " + key, gate=gate)[0], 200)
            further = len(os.listdir(f"/proc/{gate.process.pid}/fd")) - before - count
            print(f"{count} times {request[0]}: {further} further descriptors")
            self.assertLess(further, 100)
            self.expect(201, "PUT", f"/v1/keys/{key}?lock_token={token}", 0, gate=gate)
            self.expect(200, "DELETE", f"/v1/locks/{token}", gate=gate)
            self.assertEqual({connection.getresponse().status for connection in waiting}, {200})
        self.assertEqual(kvctl("get", "w"), "600")


class Reshaped(SlotCase):
    def test_receipts_outlast_migrations_a_restart_and_a_restore(self) -> None:
        def check(repeated: bool, **where: Any) -> None:
            self.assertEqual([self.incr(i, f"k{i}", **where) for i in range(1, 21)], [(200, repeated, [[f"k{i}", "1"]]) for i in range(1, 21)])

        check(False)
        for change in ("move", "k1", "k2", "--to", 1), ("partition", "split", "on"), ("partition", "retire", 2), ("cluster", "restart", 1):
            kvctl(*change, "--timeout=60s")
            check(True)
        kvctl("backup", self.work + "/all.kvb")
        restored = self.work + "/restored"
        self.addCleanup(kvctl, "cluster", "destroy", "--dir", restored)
        kvctl("restore", self.work + "/all.kvb", "--dir", restored, "--timeout=60s")
        check(True, gate=self.another_gate("--cluster", restored))


class Bound(SlotCase):
    def check_repeats(self, seat: str) -> None:
        steps = [["incr", seat, 5]]
        for branches in {"ops": steps}, {"guards": [["exists", "never"]], "ops": [["get", seat]], "else": steps}:
            lease = self.expect(201, "POST", "/v1/leases", {"ttl": 600})["lease"]
            for binding in {"lease": lease}, {"ttl_ms": 1}:
                self.slot = uuid.uuid4().hex
                self.assertEqual(self.incr(1, seat, branches | binding), (200, False, [[seat, "5"]]))
                self.send("DELETE", f"/v1/leases/{lease}").getresponse()
                until(lambda: self.send("GET", f"/v1/keys/{seat}").getresponse().status == 404)
                self.assertEqual(self.incr(1, seat, branches | binding), (200, True, [[seat, "5"]]))

    def cost(self) -> int:
        self.slot, before = uuid.uuid4().hex, ordered_commands()
        for number in range(1, 101):
            self.incr(number, "cost", {"ttl": "60d"})
        return round((ordered_commands() - before) / 100)

    def test_a_receipt_outlives_the_ttl_or_lease_of_its_write_and_costs_no_command(self) -> None:
        self.check_repeats("seat")
        until(lambda: self.cost() == 1)


class Users(SlotCase):
    cluster, begins_without_tags = (*SlotCase.cluster, "--secure"), True

    def test_slots_and_placement_keep_to_the_rights(self) -> None:
        add_user("ann", "writer", "--prefix", "a/")
        add_user("bob", "writer")
        add_user("reader", "reader")
        for repeated in False, True:
            for total, user in enumerate(("ann", "bob"), 1):
                self.assertEqual(self.incr(1, "a/n", user=user), (200, repeated, [["a/n", str(total)]]))
            self.assertEqual([self.incr(2, "b/n", user=user)[:2] for user in ("ann", "reader")], [(403, False)] * 2)
        for user, key, writes, reads in ("ann", "a/k", 200, 200), ("ann", "b/k", 403, 403), ("reader", "a/k", 403, 200):
            self.expect(writes, "POST", "/v1/create", {"key": key, "on": 1}, user=user)
            self.expect(writes, "POST", "/v1/move", {"key": key, "to": 2}, user=user)
            self.expect(reads, "POST", "/v1/where", {"key": key}, user=user)
        self.expect(403, "GET", "/v1/key?key=%00kvgate%00Iann%00x", user="ann")

    def test_only_an_admin_places_a_tag_and_its_receipts_follow(self) -> None:
        def placed(user: str) -> Any:
            return self.expect(200, "GET", "/v1/tags", user=user)["result"]

        add_user("boss", "admin")
        add_user("acme", "writer", "--prefix", "{acme}")
        add_user("rival", "writer", "--prefix", "{rival}")
        path = "/v1/tags/" + quote("{acme}")
        self.assertIn("not enabled", self.expect(403, "PUT", path + "?to=1", user="boss")["text"])
        kvctl("procedures", "tags")
        for wrong in path, path + "?to=0", path + "?to=9", "/v1/tags/acme?to=1":
            self.expect(400, "PUT", wrong, user="boss")
        for partition in 1, 2:
            self.expect(403, "PUT", f"{path}?to={partition}", user="acme")
            self.expect(200, "PUT", f"{path}?to={partition}", user="boss")
            until(lambda to=partition: placed("acme") == [{"tag": "{acme}", "partition": to, "moving": False}])
            self.assertEqual(self.incr(1, "{acme}n", user="acme"), (200, partition == 2, [["{acme}n", "1"]]))
        self.assertEqual(placed("rival"), [])
        self.expect(403, "DELETE", path, user="acme")
        self.expect(200, "DELETE", path, user="boss")
        until(lambda: placed("boss") == [])
