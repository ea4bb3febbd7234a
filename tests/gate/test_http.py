"""The HTTP listener."""
import http.client
import json
import socket
import subprocess
import time
from urllib.parse import quote

import openapi
from rig import PATIENCE_S, Case, Gate, Wire, client, kvctl, place, program, until

JSON = {"Content_Type": "application/json"}


class Http(Case):
    def ask(self, method, path, body=None, gate=None, **headers):
        connection = http.client.HTTPConnection(*place((gate or self.gate).http), timeout=PATIENCE_S)
        connection.request(method, path, body, {name.replace("_", "-"): value for name, value in headers.items()})
        return openapi.checked(method, path, body, connection.getresponse())

    def expect(self, status, *request, **headers):
        response = self.ask(*request, **headers)
        self.assertEqual(response.status, status, (request[:2], headers))
        return response

    def test_curl_puts_and_gets(self):
        url = self.started["http"] + "/v1/keys/a/b+c"
        subprocess.check_output(["curl", "-sf", "-X", "PUT", "-d", "Grüße", url])
        self.assertEqual((subprocess.check_output(["curl", "-sf", url]).decode(), kvctl("get", "a/b+c")), ("Grüße", "Grüße"))

    def test_keys_and_values_are_any_bytes(self):
        every = bytes(range(256))
        path = "/v1/keys/" + quote(every)
        self.expect(201, "PUT", path, every)
        self.assertEqual((self.ask("GET", path).read(), client(self.gate.redis).get(every)), (every, every))
        for status, method in [(200, "PUT"), (200, "HEAD"), (200, "DELETE"), (404, "DELETE"), (404, "GET")]:
            self.expect(status, method, path)

    def test_a_write_happens_only_if_its_precondition_holds(self):
        self.expect(412, "PUT", "/v1/keys/c", If_Match="*")
        self.expect(412, "PUT", "/v1/keys/c", If_Match='""')
        first = self.expect(201, "PUT", "/v1/keys/c", "1", If_None_Match="*").headers["ETag"]
        self.expect(412, "PUT", "/v1/keys/c", If_None_Match="*")
        self.expect(304, "GET", "/v1/keys/c", If_None_Match=first)
        second = self.expect(200, "PUT", "/v1/keys/c", "1", If_Match=first).headers["ETag"]
        self.expect(412, "DELETE", "/v1/keys/c", If_Match=first)
        self.expect(200, "DELETE", "/v1/keys/c", If_Match=second)

    def test_entity_tags_are_compared_strongly_for_if_match_and_weakly_for_if_none_match(self):
        for header, form, read, write in [("If_Match", "W/T", 412, 412), ("If_Match", '"x", T', 200, 200), ("If_Match", 'W/T, "x"', 412, 412),
                                          ("If_Match", "Tx", 412, 412), ("If_Match", "* ", 200, 200), ("If_None_Match", '"x",W/T', 304, 412),
                                          ("If_None_Match", '"x"', 200, 200)]:
            headers = {header: form.replace("T", self.ask("PUT", "/v1/keys/e").headers["ETag"])}
            self.expect(read, "GET", "/v1/keys/e", **headers)
            self.expect(write, "PUT", "/v1/keys/e", **headers)
        etag = self.ask("PUT", "/v1/keys/e").headers["ETag"].encode()
        self.assertEqual(self.status_of(b'PUT /v1/keys/e HTTP/1.0\r\nIf-None-Match: "x"\r\nIf-None-Match: %s\r\n\r\n' % etag), 412)
        self.expect(412, "POST", "/v1/txn", '{"ops":[["delete","e"]]}', If_Match='"x"', **JSON)
        self.expect(200, "GET", "/v1/keys/e")

    def test_a_write_passes_over_no_condition(self):
        self.expect(201, "PUT", "/v1/keys/guarded", "old")
        for form in "", '""', '"*"', 'W/"", ,':
            self.expect(400, "PUT", "/v1/keys/guarded", "new", If_None_Match=form)
            self.expect(400, "DELETE", "/v1/keys/guarded", If_None_Match=form)
        self.expect(400, "PUT", "/v1/keys/guarded", "new", If_Unmodified_Since="Sat, 01 Jan 2000 00:00:00 GMT")
        self.expect(400, "POST", "/v1/txn", '{"ops":[["put","guarded","new"]]}', If_None_Match="*", **JSON)
        self.assertEqual(kvctl("get", "guarded"), "old")

    def status_of(self, request):
        wire = Wire(self.gate.http)
        wire.send(request)
        return int(wire.read().split()[1])

    def test_a_head_that_could_be_misread_changes_nothing(self):
        kvctl("put", "whole", "0123456789")
        # From 1.0 on, libmicrohttpd refuses an unknown coding itself, before the gateway sees the request.
        refuses_first = subprocess.run(["pkg-config", "--atleast-version=1.0", "libmicrohttpd"]).returncode == 0
        unknown_coding = 400 if refuses_first else 501
        for status, head in [(400, "Content-Range: bytes 6-9/10|Content-Length: 4"), (400, "Content-Length: 4|Content-Length: 5"),
                             (400, "Content-Length : 4"), (400, "Transfer-Encoding: chunked|Content-Length: 4"), (400, "Host: example.org"),
                             (unknown_coding, "Transfer-Encoding: gzip, chunked"), (400, "Transfer-Encoding: gzip"), (417, "Expect: more"),
                             (415, "Content-Encoding: identity|Content-Encoding: gzip"), (401, "Authorization: Basic !"),
                             (401, "Authorization: basic eDp5")]:
            request = f"PUT /v1/keys/whole HTTP/1.1|Host: localhost|{head}||".replace("|", "\r\n")
            self.assertEqual(self.status_of(request.encode()), status, head)
        for status, head in [(400, "GET / HTTP/1.1"), (200, "GET http://localhost/v1/keys/whole HTTP/1.1|Host: localhost"),
                             (403, "GET http://example.org/ HTTP/1.1|Host: localhost"), (204, "OPTIONS * HTTP/1.1|Host: localhost")]:
            self.assertEqual(self.status_of(f"{head}||".replace("|", "\r\n").encode()), status, head)
        self.assertEqual(self.expect(200, "GET", "/v1/keys/whole", Range="bytes=6-").read(), b"0123456789")

    def test_a_chunked_body_is_refused_at_the_limit_before_it_ends(self):
        head = b"PUT /v1/keys/endless HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n"
        self.assertEqual(self.status_of(head + b"7fffffff\r\n" + bytes(2**20 + 1)), 413)

    def test_head_has_the_headers_of_get_and_no_body(self):
        client(self.gate.redis).set("head", bytes(100_000))
        for path in (b"keys/head", b"keys?prefix=head", b"watch"):
            wire = Wire(self.gate.http)
            wire.send(b"HEAD /v1/%s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n" % path)
            self.assertRegex(wire.file.read(), rb"\AHTTP/1.1 200 OK\r\n(.+\r\n)+\r\n\Z")

    def test_large_answers_are_the_same_json(self):
        rows = [["big:0", "é\0\"😀" * 100_000], ["big:1", {"hex": "ff" * 100_000}]]
        client(self.gate.redis).mset({"big:0": rows[0][1], "big:1": b"\xff" * 100_000})
        self.assertEqual(json.load(self.ask("GET", "/v1/keys?prefix=big:&limit=9"))["result"], rows)
        line = {"id": {"k" * 70_000: [[]] * 2000}, "op": "mget", "keys": ["big:0", "big:1"]}
        answer = json.load(self.ask("POST", "/v1/pipe", json.dumps(line), **JSON))
        self.assertEqual((answer["id"], answer["result"]), (line["id"], [value for _, value in rows]))

    def test_it_works_behind_a_proxy(self):
        gate = self.another_gate("--allow-host=kv.example.org,kv:8080", "--allow-host=other")
        for status, host in [(200, "KV.example.org:443"), (200, "kv:8080"), (200, "other"), (200, "localhost"), (403, "kv:80"),
                             (403, "kv.example.org.test")]:
            self.expect(status, "GET", "/", gate=gate, Host=host)
        self.assertEqual(self.ask("GET", "/v1/watch").headers["X-Accel-Buffering"], "no")

    def test_it_is_live_without_a_cluster_and_ready_only_with_one(self):
        self.assertRegex(self.expect(200, "GET", "/metrics").read(), rb'\nkvgate_http_responses_total{class="2xx"} \d+\n')
        until(lambda: self.ask("GET", "/readyz", Host="probe").status == 200)
        with socket.create_server(("127.0.0.1", 0)) as silent:
            gate = Gate(f"--endpoints=127.0.0.1:{silent.getsockname()[1]}", listeners=["http"])
            try:
                self.expect(200, "GET", "/livez", gate=gate)
                self.expect(503, "GET", "/readyz", gate=gate)
            finally:
                gate.close()

    def test_a_key_ends_with_its_ttl(self):
        self.expect(201, "PUT", "/v1/keys/t?ttl=1000")
        self.assertAlmostEqual(client(self.gate.redis).ttl("t"), 1000, delta=PATIENCE_S)
        end_ms = int(self.ask("PUT", "/v1/keys/t?ttl=30ms").headers["Kv-End"])
        until(lambda: time.time() * 1000 > end_ms)
        self.expect(404, "GET", "/v1/keys/t")

    def test_pages_lead_through_a_prefix(self):
        client(self.gate.redis).mset({b"p:a": 1, b"p:a\0": 2, b"p:\xfe": 3, b"p:\xff": 4, b"q": 5})
        values, page = [], {"next": ""}
        while "next" in page:
            page = json.load(self.ask("GET", "/v1/keys?prefix=p:&limit=1&from=" + page["next"]))
            values += [value for _, value in page["result"]]
        self.assertEqual(values, list("1234"))

    def test_a_transaction_tells_its_branch_or_its_conflict(self):
        txn = json.dumps({"guards": [["absent", "x"]], "ops": [["put", "x", "text"]]}, indent=1)
        self.assertEqual([json.load(self.ask("POST", "/v1/txn", txn, **JSON))["guards_held"] for _ in "12"], [True, False])
        self.expect(409, "POST", "/v1/txn", '{"ops":[["incr","x",1]]}', **JSON)
        self.expect(400, "POST", "/v1/txn", txn.replace("guards", "gaurds"), **JSON)
        self.addCleanup(self.hold("x"))
        self.expect(409, "PUT", "/v1/keys/x")

    def test_a_pipe_answers_as_kvctl_does(self):
        def answers(text):
            return [{**json.loads(line), "index": 0, "timestamp": 0} for line in text.splitlines()]

        lines = "\ufeff" + "".join(f'{{"id":{i},"op":"put","key":"l{i}","value":"ä"{extra}}}\r\n\n'
                                   for i, extra in enumerate(["", "", ',"tll":1'] * 100))
        lines += '[\n {"op":"get","key":"none"},\n]\njunk'
        self.assertCountEqual(answers(self.ask("POST", "/v1/pipe", lines.encode(), **JSON).read()),
                              answers(kvctl("pipe", "-q", input=lines, check=False)))
        self.assertIn(b"not UTF-8", self.ask("POST", "/v1/pipe", '{"op":"get","key":"l1"}'.encode("utf-16"), **JSON).read())
        self.assertEqual(kvctl("scan", "--prefix=l2", "--limit=1", "--keys-only", "-q"), "l201")

    def test_a_watch_resumes_behind_its_last_event(self):
        def next_change(stream):
            for line in stream:
                if line.startswith(b"id: "):
                    last = line[4:].strip()
                elif line.startswith(b"data: "):
                    return last, json.loads(line[6:])["value"]

        stream = self.expect(200, "GET", "/v1/watch?prefix=w:")
        for key, value in [("other", "0"), ("w:k", "1\n\ndata: x"), ("w:k", "2")]:
            kvctl("put", key, value)
        last, value = next_change(stream)
        self.assertEqual(value, "1\n\ndata: x")
        self.assertEqual(next_change(self.ask("GET", "/v1/watch?prefix=w:", gate=self.another_gate(), Last_Event_ID=last))[1], "2")

    def test_bad_requests_get_their_codes_while_a_slow_one_waits(self):
        slow = Wire(self.gate.http)
        slow.send(b"PUT /v1/keys/bad HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\nx")
        for query in ("%", "%f", "?tll=5", "?ttl=0", "?ttl", "?ttl=soon", "?ttl=1&ttl=1000"):
            self.expect(400, "PUT", "/v1/keys/bad" + query)
        self.expect(413, "PUT", "/v1/keys/bad", Content_Length=str(2**40))
        self.expect(413, "PUT", "/v1/keys/bad", iter([bytes(2**20), b"x"]))
        self.expect(413, "GET", "/v1/keys/" + "k" * 481)
        self.expect(400, "GET", "/v1/watch", Last_Event_ID="9:1")
        self.assertEqual(self.expect(405, "POST", "/v1/keys/bad").headers["Allow"], "GET, PUT, DELETE")
        self.assertEqual(self.expect(204, "OPTIONS", "/v1/keys/bad").headers["Allow"], "GET, HEAD, PUT, DELETE, OPTIONS")
        self.expect(404, "GET", "/v1/keys/bad")

    def test_a_page_from_elsewhere_cannot_use_it_and_a_value_is_no_page(self):
        for headers in ({"Host": "127.0.0.1.example.org"}, {"Origin": "https://example.org"}, {"Sec_Fetch_Site": "cross-site"}):
            self.assertNotIn("Access-Control-Allow-Origin", self.expect(403, "PUT", "/v1/keys/page", **headers).headers)
        self.expect(415, "POST", "/v1/pipe", Content_Type="text/plain; application/json")
        gate = self.another_gate("--allow-origin=https://example.org")
        self.expect(204, "OPTIONS", "/v1/keys/page", gate=gate, Origin="https://example.org")
        self.expect(201, "PUT", "/v1/keys/page", "<script>", gate=gate, Origin="https://example.org")
        headers = self.ask("GET", "/v1/keys/page").headers
        self.assertEqual((headers.get_content_type(), headers["X-Content-Type-Options"]), ("text/plain", "nosniff"))

    def test_an_open_listener_listens_on_loopback_only(self):
        for listener in ("--redis", "--http", "--zeromq"):
            refused = subprocess.run([program("kvgate"), listener, "0.0.0.0:0"], capture_output=True, timeout=PATIENCE_S)
            self.assertEqual((refused.returncode, b"loopback" in refused.stderr), (1, True))

    def test_openapi_describes_every_guard_step_and_range_request(self):
        described = json.load(self.ask("GET", "/v1/openapi.json"))
        example = described["paths"]["/v1/txn"]["post"]["requestBody"]["content"]["application/json"]["example"]
        self.expect(200, "POST", "/v1/txn", json.dumps(example), **JSON)
        kvctl("put", "o:1", "1")
        page = json.load(self.expect(200, "GET", "/v1/keys?prefix=o:&snapshot=new"))
        self.expect(200, "GET", "/v1/keys?prefix=o:&count=true&snapshot=" + page["snapshot"])
        self.expect(204, "DELETE", "/v1/snapshots/" + page["snapshot"])
        self.expect(410, "GET", "/v1/keys/o:1?snapshot=" + page["snapshot"])
        guards = [["exists", "o:1"], ["absent", {"hex": "6fff"}], ["eq", "o:1", "1"], ["ne", "o:1", "2"], ["lt", "o:1", "2"], ["gt", "o:1", "0"],
                  ["at-least", "o:1", 1], ["at-most", "o:1", 1], ["version", "o:1", page["versions"][0]], ["range", "o:", "o;", page["digest"]]]
        steps = [["delete-range", "o:8", "o:9"], ["get", "o:1"], ["put", "o:2", "a"], ["put-if-absent", "o:3", "a"], ["delete", "o:3"],
                 ["cas", "o:2", "a", "b"], ["incr", "o:1"], ["append", "o:2", "c"], ["expire", "o:2", "5m"], ["version", "o:2"]]
        txn = {"guards": guards, "ops": steps, "else": [["get", "o:1"]], "ttl": "1h", "id": 7}
        self.assertTrue(json.load(self.expect(200, "POST", "/v1/txn", json.dumps(txn), **JSON))["guards_held"])
        for name, used in (("Guard", guards), ("Step", steps)):
            words = described["components"]["schemas"][name]["description"].rstrip(".").split(": ")[1].split(", ")
            self.assertCountEqual([word.split()[0] for word in words], [step[0] for step in used])
        self.expect(409, "POST", "/v1/txn", '{"ops":[["cas","o:2","x","y"]]}', **JSON)
        self.expect(200, "DELETE", "/v1/keys?prefix=o:")
        self.ask("POST", "/v1/call", '{"tag":"{o}","procedure":"none","argument":{"hex":"ff"}}', **JSON)

    def test_openapi_has_the_routes_and_their_parameters(self):
        described = [{"method": method.upper(), "path": path,
                      "parameters": [each["name"] for each in operation.get("parameters", []) if each.get("in") == "query"]}
                     for path, methods in json.load(self.ask("GET", "/v1/openapi.json"))["paths"].items() for method, operation in methods.items()]
        self.assertCountEqual(described, json.load(self.ask("GET", "/"))["routes"])
