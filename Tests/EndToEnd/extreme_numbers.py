"""Repeats the OpenAPI examples with one number at a time replaced by an extreme one. Used by extreme-numbers.sh.

usage: extreme_numbers.py URL    fails if the node responds with 500 or stops responding
"""

import http.client
import json
import re
import sys
from urllib.parse import urlsplit

INTEGERS = [str(n) for n in (2**64 - 1, 2**63 - 1, -(2**63), 2**32, 0)]
# The longest durations that fit in 64 bits, as milliseconds and as nanoseconds.
DURATIONS = [f"{2**63 - 1}ms", f"{(2**63 - 1) // 10**6}ms"]
TIMES = ["9999-12-31T23:59:59Z", "0000-01-01T00:00:00Z"]
NUMBER = re.compile(r"(?<![\w.%])\d+(ms|s|m|h|d)?(?![\w.])")
ADDRESS = urlsplit(sys.argv[1]).netloc


def send(method, target, body=None, headers=None, timeout=10.0):
    """Returns the status, or None if the request is still waiting after the timeout."""
    connection = http.client.HTTPConnection(ADDRESS, timeout=timeout)
    try:
        connection.request(method, target, body and body.encode(), headers or {})
        return connection.getresponse().status
    except TimeoutError:
        return None
    finally:
        connection.close()


def with_extreme_numbers(text):
    for match in NUMBER.finditer(text):
        for value in DURATIONS if match[1] else INTEGERS:
            yield text[: match.start()] + value + text[match.end() :]


def extreme_values(schema):
    if schema.get("$ref", "").endswith("/Duration"):
        return DURATIONS
    if schema.get("format") == "date-time":
        return TIMES
    return [] if "enum" in schema or schema.get("$ref", "").endswith("/Flag") else INTEGERS


def variations(example, parameters):
    """Yields the target and body of each varied request."""
    target, body = example["target"], example.get("body")
    path, _, query = target.partition("?")
    for parameter in parameters:
        others = [pair for pair in query.split("&") if pair and pair.partition("=")[0] != parameter["name"]]
        for value in extreme_values(parameter["schema"]):
            yield f"{path}?{'&'.join([*others, parameter['name'] + '=' + value])}", body
    for varied in with_extreme_numbers(target):
        yield varied, body
    for varied in with_extreme_numbers(body or ""):
        yield target, varied


def main():
    connection = http.client.HTTPConnection(ADDRESS, timeout=10)
    connection.request("GET", "/openapi.json")
    document = json.load(connection.getresponse())
    shared = document["components"]["parameters"]
    count = 0
    for operation in (operation for item in document["paths"].values() for operation in item.values()):
        parameters = [shared[p["$ref"].rpartition("/")[2]] if "$ref" in p else p for p in operation["parameters"]]
        parameters = [parameter for parameter in parameters if parameter["in"] == "query"]
        for number, example in enumerate(operation["x-parley-examples"]):
            method, headers = example["method"], example.get("headers")
            send(method, example["target"], example.get("body"), headers, timeout=1)
            for target, body in variations(example, parameters if number == 0 else []):
                count += 1
                try:
                    is_healthy = send(method, target, body, headers, timeout=0.05) != 500
                    is_healthy = is_healthy and send("GET", "/livez") == 200
                except OSError:
                    is_healthy = False
                if not is_healthy:
                    sys.exit(f"the node failed at: {method} {target} {body or ''}")
    print(f"{count} requests")
    assert count > 2000


main()
