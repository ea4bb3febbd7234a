"""Checks a request to the HTTP listener, and its answer, against the gateway's OpenAPI document."""
import io
import json
import pathlib
import re
from urllib.parse import parse_qsl

import jsonschema

DOCUMENT = json.loads((pathlib.Path(__file__).parents[2] / "client/gate/http/openapi.json").read_text())
# The document allows later fields, but it must name all that today's gateway sends.
DOCUMENT["components"]["schemas"]["Answer"]["additionalProperties"] = False


def resolved(node):
    if "$ref" not in node:
        return node
    _, _, kind, name = node["$ref"].split("/")
    return DOCUMENT["components"][kind][name]


def validate(value, schema):
    jsonschema.Draft4Validator({**schema, "components": DOCUMENT["components"]}).validate(value)


def operation_of(method, path):
    for template, operations in DOCUMENT["paths"].items():
        if re.fullmatch(re.sub(r"\{\w+\}", ".+", template), path):
            return operations.get(method.lower())
    return None


def check_request(operation, query, body):
    names = [parameter["name"] for parameter in map(resolved, operation.get("parameters", [])) if parameter["in"] == "query"]
    for name, _ in parse_qsl(query):
        assert name in names, f"{operation['operationId']} has no parameter {name}"
    content = operation.get("requestBody", {}).get("content", {})
    if "application/json" in content:
        request, schema = json.loads(body), content["application/json"]["schema"]
        validate(request, {**schema, "additionalProperties": False})


def checked(method, target, body, response):
    """Returns the response, whose body can still be read. A request that was refused may be invalid."""
    path, _, query = target.partition("?")
    operation = operation_of(method, path)
    if operation is None:
        return response
    if response.status < 400:
        check_request(operation, query, body)
    assert str(response.status) in operation["responses"], f"{operation['operationId']} does not describe {response.status}"
    content = resolved(operation["responses"][str(response.status)]).get("content")
    kind = response.headers.get_content_type()
    assert content is None or kind in content, f"{operation['operationId']} does not describe {kind} for {response.status}"
    if content is not None and kind in ("application/json", "application/x-ndjson"):
        text = response.read()
        response.read = io.BytesIO(text).read
        if kind == "application/json":
            validate(json.loads(text), content[kind]["schema"])
        else:
            for line in text.splitlines():
                validate(json.loads(line), DOCUMENT["components"]["schemas"]["Answer"])
    return response
