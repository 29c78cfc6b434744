"""An HTTP client that validates every response against the server's OpenAPI document."""

import http.client
import json
import re
from urllib.parse import urlsplit

from jsonschema import Draft202012Validator
from jsonschema.exceptions import best_match

JSON_TYPES = ("application/json", "application/problem+json", "application/health+json")
CONTROL_LINE = {"$ref": "#/components/schemas/ControlLine"}
HOLD = re.compile(r"[?&/]hold\b")


def resolve(document, node):
    while "$ref" in node:
        section, name = node["$ref"].split("/")[2:]
        node = document["components"][section][name]
    return node


def strict(document, schema, is_part=False):
    """Returns the schema with its references inlined, and changed to reject fields that it does not list."""
    schema = dict(resolve(document, schema))
    for keyword in ("items", "additionalProperties"):
        if isinstance(schema.get(keyword), dict):
            schema[keyword] = strict(document, schema[keyword])
    for keyword in ("allOf", "anyOf", "oneOf"):
        if keyword in schema:
            schema[keyword] = [strict(document, part, keyword == "allOf") for part in schema[keyword]]
    if "properties" in schema:
        schema["properties"] = {name: strict(document, part) for name, part in schema["properties"].items()}
    if not is_part and ("properties" in schema or "allOf" in schema):
        schema["unevaluatedProperties"] = False
    return schema


class Client:
    def __init__(self, port):
        self.port = port
        self.headers = {}
        self.validators = {}
        self.failures = []
        self.responses = 0
        self.succeeded, self.rejected, self.codes = set(), set(), set()
        self.document = json.loads(self.exchange(port, "GET", "/openapi.json", None, {})[1])
        # Literal paths come first, so that /tasks/claim is not taken for /tasks/{task}.
        self.routes = [
            (method.upper(), self.pattern(path), operation)
            for path, item in sorted(self.document["paths"].items(), key=lambda entry: entry[0].count("{"))
            for method, operation in item.items()
        ]

    @staticmethod
    def pattern(path):
        path = re.sub(r"\{(key|prefix)\}", ".+", path)
        return re.compile(re.sub(r"\{\w+\}", "[^/]+", path))

    @staticmethod
    def exchange(port, method, target, body, headers):
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
        try:
            connection.request(method, target, body, headers)
            response = connection.getresponse()
            # A hold stream never ends; its first lines are the grant and a renewal.
            if response.status < 300 and HOLD.search(target):
                return response, response.readline() + response.readline()
            return response, response.read()
        finally:
            connection.close()

    def __call__(self, request, body=None, status=None, headers=None, port=None):
        """Sends "METHOD TARGET" and returns the parsed body. The status must be in `status`, or else 2xx."""
        method, target = request.split(" ", 1)
        headers = {**self.headers, **(headers or {})}
        if body is not None and not isinstance(body, bytes):
            body = json.dumps(body).encode()
            headers["Content-Type"] = "application/json"
        response, content = self.exchange(port or self.port, method, target, body, headers)
        operation = next(
            operation
            for route_method, pattern, operation in self.routes
            if route_method == method.replace("HEAD", "GET") and pattern.fullmatch(urlsplit(target).path)
        )
        problems = list(self.violations(operation, target, response, content))
        if response.status == 307 and 307 not in (status or []):
            self.failures += [f"{request}: 307: {problem}" for problem in problems]
            return self(request, body, status, headers, urlsplit(response.headers["Location"]).port)
        if response.status not in (status or range(200, 300)):
            problems.append(f"unexpected status: {content[:200]!r}")
        self.failures += [f"{request[:100]}: {response.status}: {problem}" for problem in problems]
        self.responses += 1
        (self.succeeded if response.status < 400 else self.rejected).add(operation["operationId"])
        return json.loads(content) if content and response.headers.get_content_type() in JSON_TYPES else content

    def violations(self, operation, target, response, content):
        described = operation["responses"].get(str(response.status))
        if described is None:
            yield "the status is not documented"
            return
        if not content:
            return
        types = resolve(self.document, described).get("content", {})
        media_type = response.headers.get_content_type()
        media = types.get(media_type, types.get("*/*"))
        if media is None:
            yield f"the content type {media_type} is not documented"
            return
        if media_type in JSON_TYPES:
            value = json.loads(content)
            yield from self.schema_violations(media["schema"], value)
        elif media_type == "application/x-ndjson" and media["schema"].get("type") != "string":
            lines = [json.loads(line) for line in content.splitlines()]
            if HOLD.search(target):
                yield from self.schema_violations(types["application/json"]["schema"], lines.pop(0))
            for line in lines:
                if "ControlLine" not in described["description"] or list(self.schema_violations(CONTROL_LINE, line)):
                    yield from self.schema_violations(media["schema"], line)
        if media_type == "application/problem+json":
            code = value["code"]
            self.codes.add(code)
            if code not in self.document["x-parley-errors"] + operation["x-parley-errors"]:
                yield f"the error code {code} is not documented"
            if value["status"] != response.status:
                yield "the body has another status"

    def schema_violations(self, schema, value):
        key = json.dumps(schema)
        if key not in self.validators:
            self.validators[key] = Draft202012Validator(strict(self.document, schema))
        for error in self.validators[key].iter_errors(value):
            cause = best_match([error])
            yield f"{cause.json_path}: {cause.message[:200]}"
