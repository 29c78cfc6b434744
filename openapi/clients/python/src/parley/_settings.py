"""Validates the client's settings, and reads missing ones from the command line's environment variables."""

import codecs
import math
import os
import re
from collections.abc import Sequence
from typing import Literal, cast, get_args

import httpx

from ._encoding import segment

FilePath = str | os.PathLike[str]
RoutingMode = Literal["auto", "advertised", "off"]
_MAX_SECRET_BYTES = 16 << 10
_UNITS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400, "": 1}
_DURATION_PART = r"(\d+(?:\.\d+)?)(ms|s|m|h|d|$)"


def variable(name: str) -> str | None:
    return os.environ.get(name, "").strip() or None


def read_secret(path: str, kind: str) -> str:
    try:
        with open(path, "rb") as file:
            data = file.read(_MAX_SECRET_BYTES + 1)
    except OSError as error:
        raise ValueError(f"cannot read the {kind} file {path}: {error.strerror}") from error
    if len(data) > _MAX_SECRET_BYTES:
        raise ValueError(f"the {kind} file {path} is larger than {_MAX_SECRET_BYTES >> 10} KiB")
    encoding = "utf-16" if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig"
    return data.decode(encoding, errors="replace")


def without_namespace(url: str) -> str:
    return re.sub(r"(?<!/)/ns/[^/]+(/shards/\d+)?$", "", url)


def base_urls(endpoints: str | Sequence[str] | None, namespace: str | None) -> list[str]:
    if endpoints is None:
        endpoints = variable("PARLEY_ENDPOINTS") or "http://127.0.0.1:7071"
    if isinstance(endpoints, str):
        endpoints = endpoints.split(",")
    urls = [checked_url(endpoint.strip()) for endpoint in endpoints if endpoint.strip()]
    if not urls:
        raise ValueError("a client needs at least one endpoint")
    if namespace is None:
        namespace = variable("PARLEY_NS")
        if namespace is None and "PARLEY_NS" in os.environ:
            raise ValueError("PARLEY_NS is blank: name a namespace, or default")
    if namespace is None:
        return urls
    path = "" if namespace == "default" else f"/ns/{segment(namespace)}"
    return [without_namespace(url) + path for url in urls]


def checked_url(endpoint: str) -> str:
    if "@" in endpoint:
        raise ValueError("an endpoint must not contain credentials; use token or token_file")
    message = f"the endpoint {endpoint!r} is not a URL such as http://host:7071"
    try:
        url = httpx.URL(endpoint)
    except httpx.InvalidURL as error:
        raise ValueError(message) from error
    has_address = url.scheme in ("http", "https") and url.host and 0 <= (url.port or 0) <= 65535
    if not has_address or "?" in endpoint or "#" in endpoint:
        raise ValueError(message)
    return str(url).rstrip("/")


def call_timeout(seconds: float | None) -> float:
    if seconds is None:
        text = variable("PARLEY_TIMEOUT") or "10s"
        if not re.fullmatch(f"(?:{_DURATION_PART})+", text):
            raise ValueError(f"PARLEY_TIMEOUT must be a duration such as 5s or 500ms, not {text!r}")
        seconds = sum(float(number) * _UNITS[unit] for number, unit in re.findall(_DURATION_PART, text))
    if not 0 < seconds < math.inf:
        raise ValueError(f"the timeout must be a positive number of seconds, not {seconds}")
    return seconds


def routing_mode(mode: str | None) -> RoutingMode:
    if mode is None:
        mode = variable("PARLEY_ROUTING") or "auto"
    if mode not in get_args(RoutingMode):
        raise ValueError(f"routing and PARLEY_ROUTING must be auto, advertised or off, not {mode!r}")
    return cast(RoutingMode, mode)
