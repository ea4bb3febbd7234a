"""HTTP and the three packages manage Lua programs, and call them with values that keep 64 bits."""
import asyncio
import http.client
import json
import pathlib
import subprocess

import openapi
from harness import ROOT, Relay, kvclient, run
from rig import PATIENCE_S, kvctl, place
from web import WebCase, add_user

SOURCE = "function echo(a) return a end\nfunction next_of(a) return a.n + 1 end\nfunction nothing() end\n"
SOURCE += "function write() kv.put('w', 1) end\nfunction refuse(why) kv.refuse(why) end\n"
LARGE = 2**63 - 2

JAVASCRIPT = f"""
import assert from 'node:assert/strict';
import {{ Client, Conflict, Invalid, ProcedureError }} from '{ROOT}/client/javascript/src/index.js';
const [gateway, source] = process.argv.slice(1);
const kv = new Client(gateway);
assert.deepEqual(await kv.loadProgram('js', source), []);
await assert.rejects(kv.loadProgram('js', 'function ('), Invalid);
assert.equal(String(await kv.showProgram('js')), source);
assert.match((await kv.listPrograms()).js, /^[0-9a-f]{{16}}$/);
assert.equal(await kv.callJson('{{a}}', 'js.next_of', {{ n: {LARGE}n }}), {LARGE + 1}n);
const value = {{ list: [1, -{LARGE}n, 0.5, 1e300], text: '"{LARGE}\\\\', none: {{}} }};
assert.deepEqual(await kv.callJson('{{a}}', 'js.echo', value), value);
assert.equal(await kv.callJson('{{a}}', 'js.nothing', null, {{ readOnly: true }}), null);
await assert.rejects(kv.callJson('{{a}}', 'js.write', null, {{ readOnly: true }}), ProcedureError);
await assert.rejects(kv.callJson('{{a}}', 'js.refuse', value), {{ name: 'Conflict', code: 'DECLINED', value }});
await assert.rejects(kv.callJson('{{a}}', 'js.refuse', '[1]'), {{ name: 'Conflict', text: '[1]', value: undefined }});
for (const inexact of [NaN, 2 ** 60]) await assert.rejects(kv.callJson('{{a}}', 'js.echo', inexact), Invalid);
for (const lossy of [new Map([[1, 2]]), new Set([1]), [1, , 3]]) await assert.rejects(kv.callJson('{{a}}', 'js.echo', {{ lossy }}), Invalid);
assert.deepEqual(await kv.dropProgram('js'), []);
await assert.rejects(kv.dropProgram('js'), Conflict);
assert.equal(await kv.showProgram('js'), undefined);
await kv.close();
"""

GO = """package main

import (
    "context"
    "errors"
    "fmt"
    "os"

    kv "kv.example/kv.git/client/go"
)

func main() {
    ctx := context.Background()
    c, _ := kv.New(kv.Config{Gateways: os.Args[1:2]})
    fmt.Println(c.LoadProgram(ctx, "go", []byte(os.Args[2])))
    _, err := c.LoadProgram(ctx, "go", []byte("function ("))
    source, _ := c.ShowProgram(ctx, "go")
    hashes, _ := c.ListPrograms(ctx)
    fmt.Println(errors.Is(err, kv.ErrInvalid), string(source) == os.Args[2], len(hashes["go"]))
    var result any
    err = c.CallJSON(ctx, "{a}", "go.next_of", map[string]int64{"n": 1<<63 - 2}, &result, kv.Calling{})
    fmt.Println(result, err)
    err = c.CallJSON(ctx, "{a}", "go.echo", "text", new(int), kv.Calling{})
    _, declined := c.CallWith(ctx, "{a}", "go.write", nil, kv.Calling{ReadOnly: true})
    fmt.Println(errors.Is(err, kv.ErrResultsLost) && errors.Is(declined, kv.ErrProcedure) && !errors.Is(declined, kv.ErrConflict))
    var refusal *kv.Error
    for _, why := range []any{[]int64{1<<63 - 2}, "[1]"} {
        errors.As(c.CallJSON(ctx, "{a}", "go.refuse", why, nil, kv.Calling{}), &refusal)
        fmt.Println(refusal.Code, refusal.Value(&result), result)
    }
    fmt.Println(c.DropProgram(ctx, "go"))
    _, err = c.DropProgram(ctx, "go")
    source, _ = c.ShowProgram(ctx, "go")
    fmt.Println(errors.Is(err, kv.ErrConflict), source == nil)
}
"""


class Programs(WebCase):
    cluster = ("--nodes", 1, "--partitions", 2)
    listeners = ("http",)

    def ask(self, status: int, method: str, path: str, body: bytes | None = None) -> bytes:
        connection = http.client.HTTPConnection(*place(self.gate.http), timeout=PATIENCE_S)
        self.addCleanup(connection.close)
        connection.request(method, path, body)
        response = openapi.checked(method, path, body, connection.getresponse())
        text = bytes(response.read())
        self.assertEqual(response.status, status, text)
        return text


class Http(Programs):
    has_passwords = begins_without_tags = True

    def test_an_admin_manages_programs(self) -> None:
        path, source = "/v1/programs/web", SOURCE.encode()
        self.assertIn(b"kvctl procedures tags", self.ask(403, "PUT", path, source))
        kvctl("procedures", "tags")
        self.assertEqual(json.loads(self.ask(200, "PUT", path, source))["result"], {"unconfirmed": []})
        self.assertIn(b"web.lua:1", self.ask(400, "PUT", path, b"function ("))
        self.assertIn(b"is empty", self.ask(400, "PUT", path, b""))
        self.assertIn(b"512 KiB", self.ask(413, "PUT", path, b" " * (512 * 1024 + 1)))
        for wrong in ".lua", "%00":
            self.ask(400, "PUT", path + wrong, source)
        add_user("ann", "writer")
        for method, target in ("PUT", path), ("GET", path), ("DELETE", path), ("GET", "/v1/programs"):
            self.expect(403, method, target, 1 if method == "PUT" else None, user="ann")
        self.assertEqual(self.ask(200, "GET", path), source)
        listed = json.loads(kvctl("procedures", "list", "-o", "json"))["programs"][0]
        self.assertEqual(self.expect(200, "GET", "/v1/programs")["result"], [{"name": "web", "hash": listed["hash"], "bytes": len(source)}])
        self.ask(200, "DELETE", path)
        for method in "GET", "DELETE":
            self.assertIn(b"no program 'web'", self.ask(404, method, path))


class Packages(Programs):
    def setUp(self) -> None:
        # The answer to each test's first load is lost.
        self.relay = self.enterContext(Relay(self.gate.http))
        self.addCleanup(self.relay.shutdown)
        self.relay.on("PUT /v1/programs/", lambda forward: forward() and None)

    def test_python(self) -> None:
        kv = self.enterContext(kvclient.Client(self.relay.http))
        self.assertEqual(kv.load_program("py", SOURCE), [])
        self.assertRaises(kvclient.Invalid, kv.load_program, "py", "function (")
        self.assertEqual(kv.show_program("py"), SOURCE.encode())
        self.assertRegex(kv.list_programs()["py"], "^[0-9a-f]{16}$")
        self.assertEqual(kv.call_json("{a}", "py.next_of", {"n": LARGE}), LARGE + 1)
        self.assertIsNone(kv.call_json("{a}", "py.nothing", read_only=True))
        self.assertRaisesRegex(kvclient.ProcedureError, "read-only", kv.call, "{a}", "py.write", read_only=True)
        for why, table in ({"n": LARGE}, {"n": LARGE}), ("[1]", None):
            with self.assertRaises(kvclient.Conflict) as refused:
                kv.call_json("{a}", "py.refuse", why)
            self.assertEqual(refused.exception.value, table)
        self.assertRaises(ValueError, kv.call_json, "{a}", "py.echo", float("nan"))
        self.assertRaises(TypeError, kv.call_json, "{a}", "py.echo", {"in": [{1: "a", "1": "b"}]})
        value = {"list": [1, 2.0, "ä"]}
        self.assertEqual(repr(asyncio.run(kvclient.AsyncClient(self.gate.http).call_json("{a}", "py.echo", value))), repr(value))
        self.assertEqual(kv.drop_program("py"), [])
        self.assertRaises(kvclient.Conflict, kv.drop_program, "py")
        self.assertIsNone(kv.show_program("py"))
        # A later refusal says nothing about the lost copy, and a drop is not repeated.
        self.relay.on("PUT /v1/programs/", lambda forward: forward() and None, lambda _: (403, b"{}", {}))
        self.assertRaises(kvclient.InDoubt, kv.load_program, "py", SOURCE)
        self.relay.on("DELETE /v1/programs/", lambda forward: forward() and None)
        self.assertRaises(kvclient.InDoubt, kv.drop_program, "py")

    def test_javascript(self) -> None:
        subprocess.run(["node", "--input-type=module", "-e", JAVASCRIPT, self.relay.http, SOURCE], check=True, timeout=PATIENCE_S)

    def test_go(self) -> None:
        work, module = pathlib.Path(self.work), "kv.example/kv.git/client/go"
        (work / "main.go").write_text(GO)
        (work / "go.mod").write_text(f'module programs\ngo 1.19\nrequire {module} v0.0.0\nreplace {module} => "{ROOT}/client/go"\n')
        run("go", "build", "-buildvcs=false", cwd=work)
        said = subprocess.check_output([work / "programs", self.relay.http, SOURCE], text=True, timeout=PATIENCE_S)
        self.assertEqual(said.splitlines(), ["[] <nil>", "true true 16", f"{LARGE + 1} <nil>", "true", f"DECLINED true [{LARGE}]",
                                             f"DECLINED false [{LARGE}]", "[] <nil>", "true true"])
