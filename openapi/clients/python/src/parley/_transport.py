"""Sends requests to the cluster, with failover and retries."""

import asyncio
import json
import logging
import re
import ssl
import time
import uuid
from collections.abc import AsyncGenerator, Coroutine, Iterator, Mapping
from contextlib import asynccontextmanager, nullcontext, suppress
from dataclasses import dataclass, field, replace
from urllib.parse import quote

import httpx

from ._encoding import JSONObject, duration, to_bytes
from ._errors import APIError, ClosedError, UnavailableError
from ._identity import IdentityLogin, LoginPendingError, LoginRefusedError
from ._retry import Attempts, Failure, is_transient, rejection
from ._routing import PROBE_SECONDS, Router, may_be_misrouted
from ._settings import RoutingMode, without_namespace
from ._tls import TLSSource
from ._tokens import TokenSource

logger = logging.getLogger("parley")
# A paused node looks like one that has nothing to report, so long waits are split into short polls.
POLL_SECONDS = 3.0
_FIRST_ATTEMPT_SECONDS = 2.0
# A paused node looks like a slow cluster. Short attempts would all fail on slow disks, so each attempt of a
# renewal gets most of the time that the TTL leaves, and the rest is enough for a healthy node.
_RENEWAL_SHARE = 2 / 3
_MAX_RENEWAL_ATTEMPT_SECONDS = 10.0
# httpx's work for each request grows with its connections, so an unlimited burst would starve renewals.
_MAX_SHORT_REQUESTS = 16
_MAX_REPLICA_POOLS = 64
_LOGIN_PATH = "/auth/jwt"

Query = Mapping[str, str | int | None]


@dataclass(frozen=True)
class Request:
    """A request. It keeps its idempotency key until its outcome is settled."""

    method: str
    path: str
    query: Query = field(default_factory=dict)
    body: bytes | None = None
    wait: float = 0
    # Renewals are safe to repeat, and have no key, so that they do not fill the cluster's response cache.
    is_renewal: bool = False
    # Another request that is safe to repeat without a key.
    is_idempotent: bool = False
    traceparent: str | None = None
    prefer: str | None = None
    id: str = field(default_factory=lambda: uuid.uuid4().hex)

    @property
    def idempotency_key(self) -> str | None:
        return None if self.method == "GET" or self.is_renewal or self.is_idempotent else self.id

    def target(self, timeout: float) -> str:
        query = {**self.query, "wait": duration(self.wait or None), "timeout": duration(max(timeout, 0.001))}
        parameters = (
            name if value is True else f"{name}={quote(to_bytes(str(value)), safe='')}"
            for name, value in query.items()
            if value is not None and value is not False
        )
        return f"{self.path}?{'&'.join(parameters)}"


@dataclass(frozen=True)
class Response:
    json: JSONObject
    headers: httpx.Headers
    # The request as it was last sent, since a retry may have changed its idempotency key.
    request: Request


def parse_object(data: bytes | bytearray) -> JSONObject:
    try:
        if isinstance(fields := json.loads(data), dict):
            return fields
    except ValueError:
        pass
    raise httpx.DecodingError(f"the response is not a JSON object: {bytes(data[:80])!r}")


def polls(wait: float) -> Iterator[float]:
    """Yields the lengths of one or more long polls that together last `wait` seconds."""
    if not wait >= 0:
        raise ValueError(f"wait must be 0 or more seconds, not {wait}")
    end = time.monotonic() + wait
    yield min(wait, POLL_SECONDS)
    while (remaining := end - time.monotonic()) > 0.001:
        yield min(remaining, POLL_SECONDS)


class _Pools:
    """The connections that use one version of the TLS files."""

    def __init__(self, tls: ssl.SSLContext) -> None:
        self._tls = tls
        self.http = self._new_pool()
        # The pool is not fair: a request can lose the race for an idle connection again and again.
        self.renewal_http = self._new_pool()
        self._replicas: dict[str, httpx.AsyncClient] = {}
        self.requests = 0

    def _new_pool(self) -> httpx.AsyncClient:
        # Each request in progress has a connection. With a smaller pool, watches could starve other calls.
        limits = httpx.Limits(max_connections=None, max_keepalive_connections=32)
        return httpx.AsyncClient(verify=self._tls, limits=limits, trust_env=False)

    def of_replica(self, endpoint: str) -> httpx.AsyncClient:
        """In one pool, the connections to many nodes would displace each other."""
        if endpoint not in self._replicas and len(self._replicas) < _MAX_REPLICA_POOLS:
            self._replicas[endpoint] = self._new_pool()
        return self._replicas.get(endpoint, self.http)

    async def close(self) -> None:
        await self.http.aclose()
        for pool in (self.renewal_http, *self._replicas.values()):
            await pool.aclose()


class Transport:
    """Uses one endpoint until it fails, and then the next. A request first tries a known replica."""

    def __init__(
        self, endpoints: list[str], timeout: float, tokens: TokenSource, tls: TLSSource, routing: RoutingMode
    ) -> None:
        self.endpoints = list(dict.fromkeys(endpoints))
        self.endpoint = endpoints[0]
        self.timeout = timeout
        is_anonymous = not (tokens.identity or tokens.current() or tls.has_certificate)
        self._router = Router(self.endpoints, routing, is_anonymous=is_anonymous, probe=self._start_probe)
        self._probes: set[asyncio.Task[None]] = set()
        self._tokens = tokens
        self._login = IdentityLogin(tokens.identity, self._log_in) if tokens.identity else None
        self._tls = tls
        self._pools = _Pools(tls.context)
        self._retired: set[_Pools] = set()
        self._slots = asyncio.Semaphore(_MAX_SHORT_REQUESTS)
        self._loop: asyncio.AbstractEventLoop | None = None
        self._shielded: set[asyncio.Task[None]] = set()

    async def close(self) -> None:
        try:
            if self._shielded:
                await asyncio.wait(self._shielded)
        finally:
            for probe in self._probes:
                probe.cancel()
            await asyncio.gather(*self._probes, return_exceptions=True)
            if self._login:
                await self._login.close()
            for pools in (self._pools, *self._retired):
                await pools.close()

    async def shield(self, cleanup: Coroutine[None, None, None]) -> None:
        """Runs `cleanup` to its end even if the caller is cancelled. `close` waits for it."""
        await asyncio.shield(self._start_cleanup(cleanup))

    def _start_cleanup(self, cleanup: Coroutine[None, None, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(cleanup)
        self._shielded.add(task)
        task.add_done_callback(self._shielded.discard)
        return task

    def _current_pools(self) -> _Pools:
        """After the TLS files change, the old connections serve only the requests in progress."""
        if self._tls.reload():
            self._retired.add(self._pools)
            self._pools = _Pools(self._tls.context)
        for pools in [each for each in self._retired if not each.requests]:
            self._retired.remove(pools)
            self._start_cleanup(pools.close())
        return self._pools

    def _start_probe(self, endpoint: str) -> None:
        task = asyncio.create_task(self._probe(endpoint))
        self._probes.add(task)
        task.add_done_callback(self._probes.discard)

    async def _probe(self, endpoint: str) -> None:
        if self._pools.http.is_closed:
            return
        pools = self._current_pools()
        pools.requests += 1
        try:
            # OSError includes the timeout, and the TLS alerts that httpx does not wrap.
            with suppress(httpx.RequestError, OSError):
                async with asyncio.timeout(PROBE_SECONDS):
                    response = await pools.of_replica(endpoint).get(without_namespace(endpoint) + "/readyz")
                if response.status_code == 200 and "Parley-Node" in response.headers:
                    self._router.mark_ready(endpoint)
        finally:
            pools.requests -= 1

    async def _log_in(self, body: bytes) -> JSONObject:
        # Like a renewal, a login is safe to repeat, and must not queue behind the requests that wait for it.
        return (await self.send(Request("POST", _LOGIN_PATH, body=body, is_renewal=True))).json

    async def send(self, request: Request, timeout: float | None = None) -> Response:
        # A request with its own timeout must arrive before a TTL ends, so it does not queue.
        needs_slot = timeout is None and not request.is_renewal and not request.wait
        timeout = self.timeout if timeout is None else timeout
        # A long poll may spend its whole wait at a paused node, and then again at the next one.
        attempts = Attempts(timeout + 2 * request.wait, len(self.endpoints), request.idempotency_key)
        first_limit = min(_FIRST_ATTEMPT_SECONDS, timeout / 3)
        # A renewal's budget allows for one silent node, so it stays at the one that is known to work.
        may_route = not request.is_renewal
        while True:
            async with self._slot(attempts) if needs_slot else nullcontext():
                replica = self._router.choose(request.path) if may_route else None
                endpoint, may_route = replica or self.endpoint, False
                if request.is_renewal:
                    limit = min(attempts.remaining * _RENEWAL_SHARE, _MAX_RENEWAL_ATTEMPT_SECONDS)
                else:
                    limit = min(first_limit * attempts.backoff_factor, attempts.remaining * 0.9)
                failure: Failure
                try:
                    async with (
                        asyncio.timeout(attempts.remaining),
                        self.open(request, endpoint, limit, is_routed=bool(replica)) as response,
                    ):
                        body = await response.aread()
                        if replica:
                            if "Parley-Node" not in response.headers:
                                raise httpx.DecodingError("the response does not come from a node")
                            self._router.mark_served(replica)
                        fields = {} if response.status_code == 204 else parse_object(body)
                        return Response(fields, response.headers, request)
                except TimeoutError:
                    failure = httpx.ReadTimeout("the deadline passed")
                except (APIError, httpx.RequestError) as error:
                    failure = error
            is_login = isinstance(failure, LoginPendingError | LoginRefusedError)
            if replica and not is_login and may_be_misrouted(failure):
                self._router.mark_failed(replica)
                self._leave(replica)
                attempts.record_misrouted(failure, replica)
                continue
            await self.prepare_retry(failure, endpoint, attempts)
            request = replace(request, id=attempts.idempotency_key or request.id)

    async def poll(self, request: Request, max_outage: float | None) -> Response:
        """Sends a long poll, and repeats it during an outage, for `max_outage` or indefinitely."""
        started = time.monotonic()
        while True:
            try:
                return await self.send(request, timeout=max_outage or None)
            except (UnavailableError, APIError) as error:
                is_final = isinstance(error, APIError) and not is_transient(error)
                if is_final or (max_outage is not None and time.monotonic() - started >= max_outage):
                    raise
                logger.warning("cannot read %s: %s", request.path, error)
                await asyncio.sleep(1)

    @asynccontextmanager
    async def _slot(self, attempts: Attempts) -> AsyncGenerator[None, None]:
        try:
            async with asyncio.timeout(attempts.until_last_start):
                await self._slots.acquire()
        except TimeoutError:
            raise attempts.overload_error() from None
        try:
            yield
        finally:
            self._slots.release()

    async def pages(self, path: str, query: Query) -> AsyncGenerator[JSONObject, None]:
        """Yields the items of all pages of a list."""
        cursor = None
        while True:
            page = (await self.send(Request("GET", path, {**query, "limit": 1000, "cursor": cursor}))).json
            for item in page["items"]:
                yield item
            if not (cursor := page.get("next")):
                return

    @asynccontextmanager
    async def open(
        self, request: Request, endpoint: str, limit: float, *, is_routed: bool = False
    ) -> AsyncGenerator[httpx.Response, None]:
        """Makes one attempt, which fails if the node is silent for `limit` beyond the request's wait."""
        if self._pools.http.is_closed:
            raise ClosedError("the client is closed")
        # On another loop's connection, a write would be applied and its response lost.
        self._loop = self._loop or asyncio.get_running_loop()
        if self._loop is not asyncio.get_running_loop():
            raise RuntimeError(
                "an AsyncClient belongs to one event loop; create one in each loop and process"
            )
        headers = {"Accept": "application/json"}
        token = None
        if request.path == _LOGIN_PATH:
            endpoint = without_namespace(endpoint)
            headers["Content-Type"] = "application/json"
        elif token := await self._login.token(limit) if self._login else self._tokens.current():
            headers["Authorization"] = f"Bearer {token}"
        if request.idempotency_key:
            headers["Idempotency-Key"] = request.idempotency_key
        if request.prefer:
            headers["Prefer"] = request.prefer
        # Nodes ignore an invalid trace too, so it must not fail the write.
        if request.traceparent and re.fullmatch("[!-~]+", request.traceparent):
            headers["traceparent"] = request.traceparent
        # The node gives up first, so that it can report whether the write was applied.
        # A renewal needs the time more than the report.
        url = endpoint + request.target(timeout=limit if request.is_renewal else limit * 0.75)
        timeout = httpx.Timeout(limit, read=limit + request.wait)
        pools = self._current_pools()
        shared = pools.renewal_http if request.is_renewal else pools.http
        http = pools.of_replica(endpoint) if is_routed else shared
        pools.requests += 1
        try:
            async with http.stream(
                request.method, url, content=request.body, headers=headers, timeout=timeout
            ) as response:
                self._router.learn(endpoint, response.headers)
                if response.status_code != 401 and response.status_code < 500:
                    self._tokens.mark_accepted()
                if not response.is_success:
                    await response.aread()
                    if response.status_code == 401 and self._login:
                        if token is None:
                            raise LoginRefusedError(rejection(response).problem)
                        self._login.reject(token)
                    raise rejection(response)
                yield response
        except ssl.SSLError as error:  # httpx does not wrap TLS alerts that follow the handshake.
            raise httpx.ReadError(str(error)) from error
        except httpx.InvalidURL as error:
            raise ValueError(f"a key or name is not usable: {error}") from error
        finally:
            pools.requests -= 1

    async def prepare_retry(self, failure: Failure, endpoint: str, attempts: Attempts) -> None:
        """Selects the next endpoint and waits until the retry is due, or raises the final error."""
        status = failure.status if isinstance(failure, APIError) else None
        if status == 401 and not isinstance(failure, LoginRefusedError):
            retry = self._login is not None or self._tokens.expects_replacement()
        else:
            retry = is_transient(failure)
        concerns_node = status not in (401, 429) and not isinstance(failure, LoginPendingError)
        if retry and concerns_node:
            self._leave(endpoint)
        await asyncio.sleep(attempts.delay_after(failure, endpoint, retry=retry))

    def _leave(self, endpoint: str) -> None:
        # Concurrent requests that fail at the same node must advance only once.
        if self.endpoint == endpoint:
            self.endpoint = self.endpoints[(self.endpoints.index(endpoint) + 1) % len(self.endpoints)]
