"""Acquires and releases leases, locks and leadership."""

import asyncio
import logging
import re
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from typing import Literal

from ._encoding import duration, segment
from ._errors import APIError, LostError, OutcomeUnknownError, ParleyError, UnavailableError
from ._holds import Lease, Lock, now, outlasting, renewing, validity_within
from ._transport import POLL_SECONDS, Query, Request, Transport

logger = logging.getLogger("parley")
_MAX_SERVER_WAIT = 86400.0
_WAIT_ENDED = ("lease_not_found", "lock_held", "election_lost", "grant_ended")


@asynccontextmanager
async def hold_lease(transport: Transport, ttl: float, *, interrupt: bool) -> AsyncGenerator[Lease, None]:
    async with (
        _granted(transport, "/leases", ttl, validity_within(ttl)) as lease,
        renewing(transport, lease, f"/leases/{lease.id}/renew", interrupt=interrupt),
    ):
        yield lease


@asynccontextmanager
async def hold_lock(
    transport: Transport,
    kind: Literal["lock", "election"],
    name: str,
    query: Query,
    *,
    ttl: float,
    wait: float,
    interrupt: bool,
) -> AsyncGenerator[Lock, None]:
    """Holds a lock under its own lease. Revoking that releases the lock or leaves its queue, in any state."""
    if not wait >= 0:
        raise ValueError(f"wait must be 0 or more seconds, not {wait}")
    end = now() + wait
    path = f"/{kind}s/{segment(name)}"
    action = f"{path}/{'acquire' if kind == 'lock' else 'campaign'}"
    has_connected = False
    while True:
        async with AsyncExitStack() as stack:
            try:
                # The namespace may have been divided since the last attempt.
                leases = await _leases_path(transport, path)
                lease = await stack.enter_async_context(_granted(transport, leases, *outlasting(ttl)))
            except (UnavailableError, OutcomeUnknownError) as error:
                # A failure of the first request may mean wrong settings.
                if not has_connected or now() >= end:
                    raise
                logger.warning("cannot wait for the %s %r, retrying: %s", kind, name, error)
                await asyncio.sleep(1)
                continue
            has_connected = True
            remaining = min(max(0, end - now()), _MAX_SERVER_WAIT)
            request = Request("POST", action, {**query, "lease": lease.id}, wait=remaining)
            try:
                async with renewing(transport, lease, f"{leases}/{lease.id}/renew", interrupt=True):
                    lock = Lock(kind, name, await _acquire(transport, request), lease)
                await stack.enter_async_context(
                    renewing(transport, lock, f"{path}/renew", lock.token, interrupt=interrupt)
                )
            except (LostError, UnavailableError, OutcomeUnknownError, APIError) as error:
                has_expired = not isinstance(error, APIError) or error.code in _WAIT_ENDED
                if has_expired and now() < end:
                    continue
                raise
            yield lock
            return


async def _acquire(transport: Transport, request: Request) -> int:
    """Waits for the fencing token. The idempotency key keeps the queue position across connections."""
    end = now() + request.wait
    while now() < end:
        # Reconnect regularly: if this node is paused, the lease's renewals have found another one.
        with suppress(TimeoutError):
            async with asyncio.timeout(POLL_SECONDS):
                return int((await transport.send(request)).json["token"])
    try:
        async with asyncio.timeout(transport.timeout):
            return int((await transport.send(request)).json["token"])
    except TimeoutError:
        raise UnavailableError(f"no node responded to {request.path} in time") from None


async def _leases_path(transport: Transport, lock_path: str) -> str:
    """In a namespace with shards, the lease must be in the lock's shard."""
    if "/ns/" not in transport.endpoint:
        return "/leases"
    try:
        shard = (await transport.send(Request("GET", lock_path))).headers.get("Parley-Shard")
    except APIError as error:
        if error.code != "no_leader_elected":
            raise
        shard = error.headers.get("Parley-Shard")
    is_shard_url = re.search(r"/ns/[^/]+(\.|/shards/)\d+$", transport.endpoint)
    return "/leases" if shard is None or is_shard_url else f"/shards/{shard.rpartition('.')[2]}/leases"


@asynccontextmanager
async def _granted(
    transport: Transport, leases: str, ttl: float, validity: float
) -> AsyncGenerator[Lease, None]:
    sent_at = now()
    response = await transport.send(Request("POST", leases, {"ttl": duration(ttl)}))
    lease = Lease(response.json["id"], validity, sent_at)
    try:
        yield lease
    finally:
        await transport.shield(_revoke(transport, leases, lease))


async def _revoke(transport: Transport, leases: str, lease: Lease) -> None:
    try:
        await transport.send(
            Request("DELETE", f"{leases}/{lease.id}"), timeout=min(lease._validity, transport.timeout)
        )
    except ParleyError as error:
        if not (isinstance(error, APIError) and error.code == "lease_not_found"):
            logger.warning("cannot revoke the lease %s, so it will expire: %s", lease.id, error)
