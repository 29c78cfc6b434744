"""openapi_diff.py OLD.json.xz NEW.json

Prints what a client written against OLD can no longer do with NEW, one difference per line. NEW must keep every operation,
parameter, enum value, success status and response property, and must not require more. Additions are fine.
The differences in `corrected.txt` beside OLD are left out.
"""

import json
import lzma
import pathlib
import sys

METHODS = ("get", "put", "post", "delete", "patch", "head")


def resolve(document, node):
    while isinstance(node, dict) and "$ref" in node:
        parts = node["$ref"].removeprefix("#/").split("/")
        node = document
        for part in parts:
            node = node[part.replace("~1", "/").replace("~0", "~")]
    return node


def parameters(document, path, method):
    item = document["paths"][path]
    found = [resolve(document, p) for p in item.get("parameters", []) + item[method].get("parameters", [])]
    return {(p["in"], p["name"].lower() if p["in"] == "header" else p["name"]): p for p in found}


def types(schema):
    value = schema.get("type", [])
    return set(value if isinstance(value, list) else [value])


def is_free_form(schema):
    is_composed = any(key in schema for key in ("oneOf", "anyOf", "allOf"))
    return not is_composed and schema.get("additionalProperties") is not False and not schema.get("properties")


class Comparison:
    def __init__(self, old, new):
        self.old, self.new = old, new

    def differences(self):
        for path, item in self.old["paths"].items():
            for method in (method for method in item if method in METHODS):
                name = f"{method.upper()} {path}"
                current = self.new["paths"].get(path, {}).get(method)
                if current is None:
                    yield f"{name} is gone"
                    continue
                yield from self.parameters(name, path, method)
                yield from self.content(f"{name} body", item[method].get("requestBody", {}), current.get("requestBody", {}))
                yield from self.responses(name, item[method].get("responses", {}), current.get("responses", {}))

    def parameters(self, name, path, method):
        before, after = parameters(self.old, path, method), parameters(self.new, path, method)
        for (location, key), parameter in before.items():
            if (location, key) not in after:
                yield f"{name}: {location} parameter {key} is gone"
            elif location != "path":
                schemas = parameter.get("schema", {}), after[location, key].get("schema", {})
                yield from self.schema(f"{name} ?{key}", *schemas, False, set())
        for key, parameter in after.items():
            if parameter.get("required") and not before.get(key, {}).get("required"):
                yield f"{name}: {key[1]} is newly required"

    def responses(self, name, before, after):
        for status in (status for status in before if status.startswith("2")):
            if status in after:
                yield from self.content(f"{name} {status}", before[status], after[status], is_response=True)
            else:
                yield f"{name}: status {status} is gone"

    def content(self, where, before, after, is_response=False):
        current = resolve(self.new, after).get("content", {})
        for media, body in resolve(self.old, before).get("content", {}).items():
            if media in current:
                schemas = body.get("schema", {}), current[media].get("schema", {})
                yield from self.schema(where, *schemas, is_response, set())
            else:
                yield f"{where}: {media} is gone"

    def schema(self, where, before, after, is_response, seen):
        before, after = resolve(self.old, before), resolve(self.new, after)
        if not isinstance(before, dict) or not isinstance(after, dict) or (id(before), id(after)) in seen:
            return
        seen.add((id(before), id(after)))
        # A response may narrow its types, and a request may widen them.
        is_compatible = types(after) <= types(before) | {"null"} if is_response else types(before) <= types(after)
        if types(before) and types(after) and not is_compatible:
            yield f"{where}: type {sorted(types(before))} became {sorted(types(after))}"
        if not is_response and "enum" in before and "enum" in after:
            for value in sorted(set(map(str, before["enum"])) - set(map(str, after["enum"]))):
                yield f"{where}: value {value} is gone"
        for name, child in before.get("properties", {}).items():
            if name in after.get("properties", {}):
                yield from self.schema(f"{where}.{name}", child, after["properties"][name], is_response, seen)
            elif not is_free_form(after):
                yield f"{where}.{name} is gone"
        was_required, is_required = set(before.get("required", [])), set(after.get("required", []))
        if is_response:
            yield from (f"{where}.{name} is no longer promised" for name in sorted(was_required - is_required))
        else:
            yield from (f"{where}.{name} is newly required" for name in sorted(is_required - was_required))
        if "items" in before and "items" in after:
            yield from self.schema(where + "[]", before["items"], after["items"], is_response, seen)


if __name__ == "__main__":
    release, current = map(pathlib.Path, sys.argv[1:3])
    corrections = release.with_name("corrected.txt")
    corrected = corrections.read_text().splitlines() if corrections.exists() else []
    comparison = Comparison(json.loads(lzma.decompress(release.read_bytes())), json.loads(current.read_bytes()))
    for difference in comparison.differences():
        if difference not in corrected:
            print(difference)
