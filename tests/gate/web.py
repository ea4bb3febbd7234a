"""HTTP requests that are checked against the OpenAPI document, and the events of watches."""
import base64
import http.client
import json
import time
import unittest

import openapi
from rig import PATIENCE_S, Case, kvctl, place


def events(stream):
    """Each has its id under "id". Quiet events keep the socket from timing out, so each wait has a deadline."""
    last, since = None, time.monotonic()
    for line in stream:
        assert time.monotonic() < since + PATIENCE_S, "no event came"
        if line.startswith(b"id:"):
            last = line[3:].strip().decode()
        elif line.startswith(b"data:") and line.endswith(b"\n"):
            yield {**json.loads(line[5:]), "id": last}
            since = time.monotonic()


def add_user(name, role, *options):
    kvctl("user", "add", name, "--role", role, "--password", "--yes", *(options or ["--all-keys"]), input="secret\n")


class Web(unittest.TestCase):
    """Requests go to self.gate."""

    def send(self, method, path, body=None, gate=None, user=None, **headers):
        connection = http.client.HTTPConnection(*place((gate or self.gate).http), timeout=PATIENCE_S)
        self.addCleanup(connection.close)
        login = {"Authorization": b"Basic " + base64.b64encode(f"{user}:secret".encode())} if user else {}
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        connection.request(method, path, None if body is None else json.dumps(body), {"Content-Type": "application/json", **login, **headers})
        return connection

    def expect(self, status, method, path, body=None, **where):
        connection = self.send(method, path, body, **where)
        response = connection.getresponse()
        self.assertNotEqual(response.getheader("Content-Type"), "text/event-stream", "it would never end")
        response = openapi.checked(method, path, json.dumps(body), response)
        text = response.read()
        connection.close()
        self.assertEqual(response.status, status, (method, path, text[:300]))
        return json.loads(text)

    def watch(self, query, **where):
        response = self.send("GET", "/v1/watch?" + query, **where).getresponse()
        self.assertEqual(response.status, 200)
        return response

    def metric(self, name, gate=None):
        connection = self.send("GET", "/metrics", gate=gate)
        text = connection.getresponse().read().decode()
        connection.close()
        return int(text.split(f"\n{name} ")[1].split()[0])


class WebCase(Web, Case):
    listeners = ("redis", "http")
