"""Decides whether and when a failed request is sent again. Does no I/O."""

import random
import time
import uuid

import httpx

from ._errors import APIError, OutcomeUnknownError, ParleyError, UnavailableError

Failure = APIError | httpx.RequestError

# With less time left, a retry could time out and turn a clear rejection into an unknown outcome.
_MIN_ATTEMPT = 0.2


def rejection(response: httpx.Response) -> APIError:
    """Parses an error response, which may come from a proxy instead of a node."""
    try:
        problem = response.json()
    except ValueError:
        problem = None
    if not isinstance(problem, dict) or "code" not in problem:
        problem = {"detail": repr(response.text[:200])}
    return APIError(problem | {"status": response.status_code}, response.headers)


def is_transient(failure: Failure) -> bool:
    if not isinstance(failure, APIError):
        return True
    if failure.status == 307 and "Parley-Node" in failure.headers:
        return True  # Another node has this inbox. Only the configured endpoints get the credentials.
    is_replay = "Idempotent-Replayed" in failure.headers
    if (is_replay and not _needs_new_key(failure)) or failure.problem.get("outcome") == "expired":
        return False  # This idempotency key will always get the same response.
    return failure.problem.get("retry") != "no" and (
        failure.status >= 500 or failure.status in (408, 421, 429)
    )


def _needs_new_key(failure: Failure) -> bool:
    """Whether the cluster has stored a rejection such as `queue_full`, so the key can never be applied."""
    return (
        isinstance(failure, APIError) and failure.status == 429 and "Idempotent-Replayed" in failure.headers
    )


def _may_have_applied(failure: Failure) -> bool:
    if not isinstance(failure, APIError):
        return not isinstance(failure, httpx.ConnectError | httpx.ConnectTimeout)
    if "applied" in failure.problem:
        return bool(failure.problem["applied"] != "no")
    # A proxy may respond with any status after it has passed the request on.
    return "Parley-Node" not in failure.headers or (failure.status >= 500 and failure.status != 503)


class Attempts:
    """The failed attempts of one request. Writes have an `idempotency_key`."""

    def __init__(self, timeout: float, endpoints: int, idempotency_key: str | None = None) -> None:
        self._deadline = time.monotonic() + timeout
        self._endpoints = endpoints
        self.idempotency_key = idempotency_key
        self._reasons: dict[str, str] = {}
        self._in_doubt = False
        self.failures = 0

    @property
    def remaining(self) -> float:
        return max(0, self._deadline - time.monotonic())

    @property
    def until_last_start(self) -> float:
        return max(0, self.remaining - _MIN_ATTEMPT)

    @property
    def backoff_factor(self) -> int:
        """Doubles each time that all endpoints have failed, up to 16."""
        return 1 << min(self.failures // self._endpoints, 4)

    def delay_after(self, failure: Failure, endpoint: str, *, retry: bool) -> float:
        """Returns the delay before the next attempt, or raises the request's final error."""
        self.failures += 1
        self._record(failure, endpoint)
        if _needs_new_key(failure):
            self.idempotency_key, self._in_doubt = uuid.uuid4().hex, False
        tried_all = self.failures % self._endpoints == 0
        delay = random.uniform(0.025, 0.05) * self.backoff_factor if tried_all else 0
        if isinstance(failure, APIError):
            # A 503 concerns one node, so its Retry-After does not delay the attempts at the others.
            retry_after = failure.headers.get("Retry-After", "")
            if retry_after.isdecimal() and (tried_all or failure.status == 429):
                delay += min(float(retry_after), 3600) * random.uniform(1, 1.2)
            if failure.status == 401:
                delay = 0.25
        if retry and delay + _MIN_ATTEMPT <= self.remaining:
            return delay
        raise self._final_error(failure)

    def record_misrouted(self, failure: Failure, endpoint: str) -> None:
        """Records the failure of a replica, which does not delay the attempts at the endpoints."""
        self._record(failure, endpoint)
        if not self.until_last_start:
            raise self._final_error(None)

    def _record(self, failure: Failure, endpoint: str) -> None:
        self._reasons[endpoint] = f"{endpoint}: {str(failure) or type(failure).__name__}"
        self._in_doubt |= self.idempotency_key is not None and _may_have_applied(failure)

    def overload_error(self) -> ParleyError:
        """The final error of a request whose deadline passed while it waited for a connection."""
        self._reasons[""] = "the client has too many calls in progress"
        return self._final_error(None)

    def _final_error(self, failure: Failure | None) -> ParleyError:
        reasons = "; ".join(self._reasons.values())
        # These statuses come from the store, which would have replayed the response of an applied attempt.
        if (
            isinstance(failure, APIError)
            and failure.status in (404, 409, 412, 422)
            and not _may_have_applied(failure)
        ):
            return failure
        if self._in_doubt:
            return OutcomeUnknownError(f"the write may have been applied: {reasons}", self.idempotency_key)
        if isinstance(failure, APIError) and (failure.status in (429, 507) or not is_transient(failure)):
            return failure
        return UnavailableError(f"no node served the request: {reasons}")
