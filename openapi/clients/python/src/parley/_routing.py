"""Learns a namespace's replicas from relayed responses, and chooses one for a request. Does no I/O."""

import random
import re
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Self
from urllib.parse import unquote_to_bytes

import httpx

from ._errors import APIError
from ._retry import Failure
from ._settings import RoutingMode, checked_url, without_namespace

PROBE_SECONDS = 2.0
_MAX_PROBE_DELAY = 60.0
_MAX_SHARDS = 4096
_MAX_REPLICAS = 16
_MAX_NODES = 1024
_MASK = (1 << 64) - 1
_ADDRESSED_SHARD = re.compile(r"(?:\.|/shards/)([0-9]+)$")
# The requests that one shard serves. Those without a name can be routed only if there is no choice of shards.
_ROUTED_PATH = re.compile(
    r"(?:/shards/(?P<shard>[0-9]+))?/(?:kv/(?P<key>.+)"
    r"|(?:locks|elections|semaphores|barriers|queues|topics)/(?P<name>[^/]+)|txn|leases)"
)


@dataclass(frozen=True)
class Layout:
    """How a namespace divides its names among its shards. A `depth` of 0 hashes the whole name."""

    count: int = 1
    depth: int = 0

    @classmethod
    def parse(cls, header: str) -> Self:
        """Parses `Parley-Sharding`, which a namespace without shards lacks."""
        fields = dict(re.findall(r"(\w+)=([0-9]{1,9})", header))
        return cls(int(fields.get("shards", 1)), int(fields.get("depth", 0)))

    def shard(self, name: bytes) -> int:
        if self.depth:
            name = b"/".join(name.split(b"/")[: self.depth])
        value = 0xCBF29CE484222325
        for byte in name:
            value = (value ^ byte) * 0x100000001B3 & _MASK
        value = (value ^ value >> 30) * 0xBF58476D1CE4E5B9 & _MASK
        value = (value ^ value >> 27) * 0x94D049BB133111EB & _MASK
        return (value ^ value >> 31) % self.count


@dataclass
class _Route:
    # The header that named the replicas, so that its repetition is not parsed.
    header: str
    has_all_replicas: bool
    endpoints: deque[str]


@dataclass
class _Health:
    is_usable: bool = False
    next_probe: float = 0
    # Doubles with each probe, until the node has served a request.
    delay: float = 1


def may_be_misrouted(failure: Failure) -> bool:
    """Whether an error may come from a failing node, or from a server outside the client's cluster."""
    if not isinstance(failure, APIError) or "Parley-Node" not in failure.headers:
        return True
    if failure.status == 403:
        return failure.code != "permission_denied"
    return (
        failure.status in (401, 408, 421)
        or 500 <= failure.status <= 504
        or failure.code == "namespace_not_found"
    )


class Router:
    """A node gets requests only after `probe` has led to `mark_ready`, so an unreachable one delays none."""

    def __init__(
        self, endpoints: list[str], mode: RoutingMode, *, is_anonymous: bool, probe: Callable[[str], None]
    ) -> None:
        self._configured = set(endpoints)
        self._mode = mode
        self._is_anonymous = is_anonymous
        self._probe = probe
        paths = {url.removeprefix(without_namespace(url)) for url in endpoints}
        # The end of each URL, such as /ns/carts; empty if requests are not routed.
        self._path = paths.pop() if len(paths) == 1 and mode != "off" else ""
        addressed = _ADDRESSED_SHARD.search(self._path)
        self._shard = addressed[1] if addressed else None
        self._layout = Layout()
        self._routes: dict[int, _Route] = {}
        self._health: dict[str, _Health] = {}

    def choose(self, path: str) -> str | None:
        """Returns the endpoint of a usable node with a replica for this request."""
        shard = self._shard_of(path) if self._routes else None
        if shard is None or shard not in self._routes:
            return None
        endpoints = self._routes[shard].endpoints
        for _ in range(len(endpoints)):
            endpoints.rotate()
            if self._is_usable(endpoints[0]):
                return endpoints[0]
        return None

    def learn(self, source: str, headers: httpx.Headers) -> None:
        """Records the route in the headers of a response from the endpoint `source`."""
        if not self._path or not (replicas := headers.get("Parley-Replicas")):
            return
        layout = Layout.parse(headers.get("Parley-Sharding", ""))
        named = _ADDRESSED_SHARD.search(replicas)
        shard = int(named[1]) if named else 0
        if not shard < layout.count <= _MAX_SHARDS:
            return
        if layout != self._layout:
            self._layout, self._routes = layout, {}
        # Behind a proxy or a forwarded port, an advertised URL may even belong to another cluster.
        is_direct = headers.get("Parley-Relayed-By", "") + self._path == source
        uses_all = self._mode == "advertised" or (self._is_anonymous and is_direct)
        known = self._routes.get(shard)
        if known and (known.header, known.has_all_replicas) == (replicas, uses_all):
            return
        endpoints = []
        for url in replicas.split(",")[:_MAX_REPLICAS]:
            with suppress(ValueError):
                # A shard's own URL would reject the names that an outdated count of shards assigns to it.
                endpoint = without_namespace(checked_url(url.strip())) + self._path
                is_downgrade = source.startswith("https:") and not endpoint.startswith("https:")
                if not is_downgrade and (uses_all or endpoint in self._configured):
                    endpoints.append(endpoint)
        random.shuffle(endpoints)
        self._routes[shard] = _Route(replicas, uses_all, deque(endpoints))

    def mark_ready(self, endpoint: str) -> None:
        if health := self._health.get(endpoint):
            health.is_usable = True

    def mark_served(self, endpoint: str) -> None:
        if (health := self._health.get(endpoint)) and health.is_usable:
            health.delay = 1

    def mark_failed(self, endpoint: str) -> None:
        if (health := self._health.get(endpoint)) and health.is_usable:
            health.is_usable, health.next_probe = False, time.monotonic() + health.delay

    def _shard_of(self, path: str) -> int | None:
        if not (match := _ROUTED_PATH.match(path)):
            return None
        if self._layout.count == 1:
            return 0
        if addressed := match["shard"] or self._shard:
            return int(addressed)
        name = match["key"] or match["name"]
        return self._layout.shard(unquote_to_bytes(name)) if name else None

    def _is_usable(self, endpoint: str) -> bool:
        if len(self._health) >= _MAX_NODES:
            self._health = {}
        health = self._health.setdefault(endpoint, _Health())
        if not health.is_usable and health.next_probe <= time.monotonic():
            health.next_probe = time.monotonic() + PROBE_SECONDS + health.delay
            health.delay = min(health.delay * 2, _MAX_PROBE_DELAY)
            self._probe(endpoint)
        return health.is_usable
