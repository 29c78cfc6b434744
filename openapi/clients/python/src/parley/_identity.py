"""Exchanges an identity file for tokens, and replaces each token before it expires."""

import asyncio
import logging
import os
import random
import re
import time
import weakref
from collections.abc import Awaitable, Callable

import httpx

from ._encoding import JSONObject, to_json, without_none
from ._errors import APIError, ParleyError
from ._retry import is_transient
from ._settings import FilePath, read_secret, variable

logger = logging.getLogger("parley")
# How long requests wait for a credential that has stopped working to be replaced.
ROTATION_GRACE = 5.0
# The share of a token's lifetime after which it is replaced. It varies to spread a fleet's logins.
_REFRESH_SHARE = (0.6, 0.7)
_MIN_INTERVAL = 0.25
_MAX_BACKOFF = 30.0
# The longest backoff while requests are waiting.
_URGENT_BACKOFF = 1.0


class LoginPendingError(httpx.ConnectError):
    """There is no valid token yet, so the request was not sent."""


class LoginRefusedError(APIError):
    """Waiting for a token is pointless."""


class IdentityFile:
    """A file with a JWT, which its issuer may replace at any time."""

    def __init__(self, path: FilePath, binding: str | None) -> None:
        self._path = os.path.abspath(path)
        self._binding = binding or variable("PARLEY_BINDING")
        self._is_pipe = not os.path.isfile(path)
        self._first_jwt = self._read()

    def login_body(self) -> bytes:
        jwt = self._first_jwt if self._is_pipe else self._read()
        return to_json(without_none(jwt=jwt, binding=self._binding))

    def _read(self) -> str:
        jwt = re.sub("[\r\n\ufeff\u200b]", "", read_secret(self._path, "identity")).strip()
        # A file that was named by mistake may hold another secret, which must not be sent.
        if not re.fullmatch(r"[\w=-]*(\.[\w=-]*){2}", jwt, re.ASCII):
            raise ValueError(f"the identity file {self._path} must contain one JWT and nothing else")
        return jwt


class IdentityLogin:
    """Runs one exchange at a time in the background, so that it delays no request while a token is valid."""

    def __init__(self, file: IdentityFile, send: Callable[[bytes], Awaitable[JSONObject]]) -> None:
        self._file = file
        self._send = send
        self._token = ""
        self._valid_until = 0.0
        self._due_at = 0.0
        self._finished_at = 0.0
        self._backoff = _MIN_INTERVAL
        self._failure: ParleyError | None = None
        self._exchange: asyncio.Task[None] | None = None
        self._timer: asyncio.TimerHandle | None = None

    async def token(self, timeout: float) -> str:
        deadline = time.monotonic() + timeout
        while (now := time.monotonic()) >= self._valid_until:
            if now >= deadline:
                cause = self._failure or "no node accepted the login in time"
                raise LoginPendingError(f"cannot log in with the identity file: {cause}")
            if now >= self._due_at:
                await asyncio.wait([self._start_exchange()], timeout=deadline - now)
            else:
                self._raise_final_refusal()
                await asyncio.sleep(min(self._due_at, deadline) - now)
        return self._token

    def reject(self, token: str | None) -> None:
        """Handles a 401. Many requests may report the same token, or one that has been replaced."""
        if token == self._token and time.monotonic() < self._valid_until:
            self._valid_until = time.monotonic()
            self._due_at = self._finished_at + _MIN_INTERVAL

    async def close(self) -> None:
        if self._exchange and self._exchange.cancel():
            await asyncio.wait([self._exchange])
        if self._timer:
            self._timer.cancel()

    def _raise_final_refusal(self) -> None:
        may_be_rotating = self._token and self._finished_at < self._valid_until + ROTATION_GRACE
        if isinstance(self._failure, APIError) and not is_transient(self._failure) and not may_be_rotating:
            raise LoginRefusedError(self._failure.problem)

    def _start_exchange(self) -> asyncio.Task[None]:
        if self._timer:
            self._timer.cancel()
        if self._exchange is None or self._exchange.done():
            self._exchange = asyncio.create_task(self._refresh())
        return self._exchange

    async def _refresh(self) -> None:
        try:
            delay = self._record_login(await self._send(self._file.login_body()))
        except ValueError as error:
            problem = {"status": 401, "code": "unauthenticated", "detail": str(error)}
            delay = self._record_failure(APIError(problem))
        except ParleyError as error:
            delay = self._record_failure(error)
        self._finished_at = time.monotonic()
        self._due_at = self._finished_at + delay
        # Without a valid token, only requests cause further attempts.
        if self._due_at < self._valid_until:
            # A client that was dropped without being closed must stop logging in.
            reference = weakref.WeakMethod(self._start_exchange)
            self._timer = asyncio.get_running_loop().call_later(
                delay, lambda: (start := reference()) and start()
            )

    def _record_login(self, fields: JSONObject) -> float:
        """Returns the time until the next exchange."""
        if not isinstance(fields.get("token"), str) or not isinstance(fields.get("ttl_ms"), int):
            return self._record_failure(ParleyError("the response has no token or lifetime"))
        ttl: float = fields["ttl_ms"] / 1000
        self._token = fields["token"]
        self._valid_until = time.monotonic() + ttl
        self._failure = None
        self._backoff = _MIN_INTERVAL
        return max(ttl * random.uniform(*_REFRESH_SHARE), _MIN_INTERVAL)

    def _record_failure(self, error: ParleyError) -> float:
        """Returns the time until the next exchange."""
        if self._token and self._failure is None:
            logger.warning("cannot refresh the token, retrying: %s", error)
        self._failure = error
        # Several attempts must fit into the rest of the token's lifetime.
        limit = max((self._valid_until - time.monotonic()) / 4, _URGENT_BACKOFF)
        self._backoff = min(self._backoff * 2, _MAX_BACKOFF, limit)
        return self._backoff * random.uniform(0.5, 1)
