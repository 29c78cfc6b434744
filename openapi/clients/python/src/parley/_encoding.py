"""Converts names, bytes and durations to and from the API's formats."""

import base64
import json
import math
from typing import Any
from urllib.parse import quote

JSONObject = dict[str, Any]


def to_bytes(value: str | bytes) -> bytes:
    if isinstance(value, str):
        return value.encode(errors="surrogateescape")
    if isinstance(value, bytes):
        return value
    raise TypeError(f"expected str or bytes, not {type(value).__name__}")


def to_base64(value: str | bytes) -> str:
    return base64.b64encode(to_bytes(value)).decode()


def to_json(value: object) -> bytes:
    text = json.dumps(value, allow_nan=False, ensure_ascii=False, separators=(",", ":"))
    # A lone surrogate has no UTF-8 form, and becomes its JSON escape.
    return text.encode(errors="backslashreplace")


def without_none(**fields: object) -> JSONObject:
    return {name: value for name, value in fields.items() if value is not None}


def bytes_field(fields: JSONObject, name: str) -> bytes:
    if f"{name}_b64" in fields:
        return base64.b64decode(fields[f"{name}_b64"])
    return to_bytes(fields.get(name, ""))


def text_field(fields: JSONObject, name: str) -> str:
    return bytes_field(fields, name).decode(errors="surrogateescape")


def segment(name: str) -> str:
    """Escapes a name as one path segment, so that URL normalization cannot change `..` or `a/../b`."""
    if not name:
        raise ValueError("a key or name must not be empty")
    return name.replace(".", "%2E") if name in (".", "..") else quote(to_bytes(name), safe="")


def milliseconds(seconds: float | None) -> int | None:
    if seconds is None:
        return None
    if not 0 <= seconds < math.inf:
        raise ValueError(f"a duration must be a finite number of seconds, 0 or more, not {seconds}")
    return round(seconds * 1000)


def duration(seconds: float | None) -> str | None:
    return None if seconds is None else f"{milliseconds(seconds)}ms"
