"""Sends requests to the routers, with failover and retries."""

import itertools
import json
import random
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import httpx

from ._encoding import encode_json
from ._errors import RingholdError, api_error, may_retry
from ._runtime import Runtime

CONNECT_TIMEOUT = 2.0
AVOID_SECONDS = 3.0
"""How long a router that could not be reached is left alone."""
FIRST_PAUSE = 0.1


@dataclass
class _Router:
    url: str
    next_probe: float | None = None
    """When a read may try the router again, if it could not be reached."""


class Transport:
    def __init__(self, runtime: Runtime, urls: Sequence[str], headers: Mapping[str, str], timeout: float, retries: int) -> None:
        self.runtime, self.timeout, self.retries = runtime, timeout, retries
        self._headers = headers
        self._routers = [_Router(url.rstrip("/") + "/api/cache/") for url in urls]
        self._turn = itertools.count(random.randrange(len(urls)))
        self._lock = threading.Lock()

    async def call(self, method: str, path: str, body: object = None, **options: Any) -> Any:
        """Sends a request as `send` does, and returns the decoded response."""
        content = None if body is None else encode_json(body)
        return json.loads((await self.send(method, path, content, **options)).content)

    async def send(
        self,
        method: str,
        path: str,
        content: bytes | None = None,
        *,
        params: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        repeatable: bool = False,
        fail_fast: bool = False,
        read_timeout: float | None = None,
        stream: bool = False,
    ) -> httpx.Response:
        """Tries each router in turn, and after a pause all of them again, for as long as that is safe.

        A `repeatable` request does no harm if it is applied twice, which holds for every GET. With `fail_fast` there is only one round,
        and it leaves out the routers that are known to be unreachable.
        """
        repeatable = repeatable or method == "GET"
        headers = {**self._headers, **({"Content-Type": "application/json"} if content else {}), **(headers or {})}
        timeout = httpx.Timeout(self.timeout, connect=min(self.timeout, CONNECT_TIMEOUT), read=read_timeout or self.timeout)
        error = api_error({"code": "unreachable", "detail": "No router could be reached a moment ago", "outcome": "not_applied"})
        for attempt in itertools.count():
            retry_after = 0.0
            for router in self._order(repeatable, fail_fast):
                url = router.url + path
                request = self.runtime.http.build_request(method, url, content=content, params=params, headers=headers, timeout=timeout)
                try:
                    return await self._send_to(router, request, stream)
                except RingholdError as failure:
                    if not may_retry(failure, repeatable):
                        raise
                    error, retry_after = failure, max(retry_after, failure.retry_after)
                # Rate limits hold for the whole cluster, so another router would refuse the request too.
                if error.status == 429:
                    break
            if fail_fast or attempt >= self.retries or retry_after > self.timeout:
                break
            await self.pause(attempt, retry_after)
        raise error

    async def pause(self, attempt: int, retry_after: float) -> None:
        """Waits for `retry_after`, and for an exponential backoff with jitter."""
        backoff = min(FIRST_PAUSE * 2 ** min(attempt, 10), self.timeout)
        await self.runtime.sleep(retry_after + backoff * random.uniform(0.5, 1))

    def _order(self, repeatable: bool, fail_fast: bool) -> list[_Router]:
        with self._lock:
            first, now = next(self._turn) % len(self._routers), time.monotonic()
            routers = self._routers[first:] + self._routers[:first]
            order = [router for router in routers if router.next_probe is None]
            # One request finds out whether a router is back. It must be one that can go on to the next router after a timeout.
            due = next((router for router in routers if repeatable and router.next_probe is not None and router.next_probe <= now), None)
            if due:
                due.next_probe = now + self.timeout + AVOID_SECONDS
                order.insert(0, due)
            return order if fail_fast else order + [router for router in routers if router.next_probe is not None and router is not due]

    async def _send_to(self, router: _Router, request: httpx.Request, stream: bool) -> httpx.Response:
        try:
            response = await self.runtime.send(request, stream)
        except httpx.RequestError as cause:
            if not isinstance(cause, httpx.PoolTimeout):
                router.next_probe = time.monotonic() + AVOID_SECONDS
            was_sent = not isinstance(cause, httpx.ConnectError | httpx.ConnectTimeout | httpx.PoolTimeout)
            detail = f"No response from {request.url.netloc.decode()}: {cause!r}"
            raise api_error({"code": "unreachable", "detail": detail, "outcome": "unknown" if was_sent else "not_applied"}) from cause
        router.next_probe = None
        if response.is_success:
            return response
        retry_after = response.headers.get("Retry-After", "")
        raise api_error(_error_body(response), response.status_code, int(retry_after) if retry_after.isdecimal() else 0)


def _error_body(response: httpx.Response) -> Mapping[str, Any]:
    try:
        body = response.json()
    except ValueError:
        body = None
    if isinstance(body, dict) and "request_id" in body:
        return body
    # The response comes from a proxy, which may have passed the request on.
    return {"code": "http_error", "detail": f"HTTP {response.status_code} {response.reason_phrase}", "outcome": "unknown"}
