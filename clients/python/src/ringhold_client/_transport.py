"""Sends requests to the routers, with failover and retries."""

import datetime
import email.utils
import functools
import http.client
import itertools
import random
import time
from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import quote

import httpx

from ._credential import NO_TOKEN, Credential
from ._encoding import decode_json, encode_json
from ._errors import RingholdError, api_error, may_retry
from ._http.messages import Failure, Headers, NoResponse, Request, Response, Stream
from ._http.proxies import describe_proxy
from ._outage import OutageLog
from ._routers import Router, Routers
from ._runtime import Runtime

FIRST_PAUSE = 0.1
_API = "/api/cache/"


class Transport:
    def __init__(
        self,
        runtime: Runtime,
        urls: Sequence[httpx.URL],
        credential: Credential,
        timeout: float,
        retries: int,
        http_options: Mapping[str, Any],
    ) -> None:
        self.runtime, self.timeout, self.retries = runtime, timeout, retries
        self.keyspace = (frozenset(map(str, urls)), credential.namespace)
        """Is equal for clients that see the same keys."""
        self.credential = credential
        self._routers = Routers(runtime, [Router(url, describe_proxy(url, http_options)) for url in urls], credential, timeout)
        log = OutageLog(self._routers)
        self.report, self.warn = log.report, log.warn

    async def call(self, method: str, path: str, body: object = None, **options: Any) -> Any:
        """Sends a request as `send` does, and returns the decoded response."""
        return decode_response(await self.send(method, path, None if body is None else encode_json(body), **options))

    async def send(
        self,
        method: str,
        path: str,
        content: bytes | None = None,
        *,
        params: Mapping[str, object] | None = None,
        headers: Mapping[str, str] | None = None,
        repeatable: bool = False,
        fail_fast: bool = False,
        timeout: float | None = None,
        stream: bool = False,
    ) -> Response:
        """Tries each router in turn, and after a pause all of them again, for as long as that is safe.

        A `repeatable` request does no harm if it is applied twice, which holds for every GET. With `fail_fast` there is only one round,
        and it leaves out the routers that are down. `timeout` is for requests that the router may hold on purpose.
        """
        repeatable, target = repeatable or method == "GET", _API + path + _query(params) if params else _API + path
        headers = {**({"Content-Type": "application/json"} if content else {}), **(headers or {})}
        error, is_repeat = None, False
        for attempt in itertools.count():
            retry_after = 0.0
            for router in await self._routers.order(fail_fast, f"{_API}{path}?peek=true" if fail_fast and method == "GET" else None):
                request = Request(method, router.origin, router.root + target, headers, timeout or self.timeout, content, stream)
                if fail_fast and not timeout:
                    request.is_futile = functools.partial(self._routers.is_futile, router)
                try:
                    response = await self._send_with_credential(router, request, repeatable)
                except RingholdError as failure:
                    if not may_retry(failure, repeatable):
                        raise
                    error, retry_after = failure, max(retry_after, failure.retry_after)
                    is_repeat |= failure.outcome == "unknown"
                else:
                    response.is_repeat |= is_repeat
                    return response
                # Rate limits hold for the whole cluster, and a token is needed everywhere, so another router would not help.
                if error.status == 429 or error.code == NO_TOKEN:
                    break
            if fail_fast or attempt >= self.retries or retry_after > self.timeout:
                break
            await self.pause(attempt, retry_after)
        raise error or api_error({"code": "unreachable", "detail": "No router could serve requests a moment ago", "outcome": "not_applied"})

    async def pause(self, attempt: int, retry_after: float) -> None:
        """Waits for `retry_after`, and for an exponential backoff with jitter."""
        backoff = min(FIRST_PAUSE * 2 ** min(attempt, 10), self.timeout)
        await self.runtime.sleep(retry_after + backoff * random.uniform(0.5, 1))

    async def _send_with_credential(self, router: Router, request: Request, may_repeat: bool) -> Response:
        """A token may expire on the way, so a refused request is sent once more if there is a newer one."""
        own, used = request.headers, await self.credential.headers()
        request.headers = {**used, **own}
        try:
            return await self._send_to(router, request, may_repeat)
        except RingholdError as error:
            if error.status != 401 or (current := await self.credential.headers()) == used:
                raise
        request.headers = {**current, **own}
        return await self._send_to(router, request, may_repeat)

    async def _send_to(self, router: Router, request: Request, may_repeat: bool) -> Response:
        started_at = time.monotonic()
        try:
            response = await self.runtime.send(request)
            if response.stream and not request.is_stream:
                response = await _after_progress(response.stream, response.headers)
        except NoResponse as problem:
            self._routers.record_failure(router, problem.failure, started_at)
            if not may_repeat or problem.failure is not Failure.BROKEN:
                raise _unreachable(router, problem) from problem.__cause__
        else:
            self._routers.record_response(router, response.status, started_at)
            if 200 <= response.status < 300 or response.is_miss:
                return response
            raise api_error(_error_body(response, router), response.status, _seconds_to_wait(response.headers.get("Retry-After", "")))
        try:
            response = await self._send_to(router, request, False)
        except RingholdError as error:
            # The first attempt may have been applied, whatever became of the second.
            error.outcome = error.outcome and "unknown"
            raise
        response.is_repeat = True
        return response


async def _after_progress(stream: Stream, headers: Headers) -> Response:
    """Waits for as long as the router reports progress, and returns the response that follows."""
    lines = [b""]
    try:
        while part := await stream.read():
            lines = (lines[:-1] + (lines[-1] + part).split(b"\n"))[-3:]
    finally:
        await stream.close()
    if len(lines) < 3 or not lines[0].startswith(b'{"status":'):
        raise NoResponse(Failure.TIMED_OUT) from EOFError("the progress reports ended without a result")
    return Response(decode_json(lines[0])["status"], headers, lines[1])


def decode_response(response: Response) -> Any:
    try:
        return decode_json(response.content)
    except ValueError as cause:
        detail = "The response is not JSON, so it comes from a proxy, or the URL is not that of a router"
        raise api_error({"code": "http_error", "detail": detail, "outcome": "unknown"}, response.status) from cause


def _query(params: Mapping[str, object]) -> str:
    """A list repeats its parameter."""
    pairs = ((name, one) for name, value in params.items() for one in (value if isinstance(value, list) else [value]))
    return "?" + "&".join(f"{name}={str(one).lower() if isinstance(one, int) else quote(_text(one), safe='')}" for name, one in pairs)


def _text(value: object) -> str:
    """`str` would turn a member of an enum of strings into its name."""
    return "" if value is None else value if isinstance(value, str) else str(value)


def _unreachable(router: Router, problem: NoResponse) -> RingholdError:
    outcome = "not_applied" if problem.failure in (Failure.BUSY, Failure.UNREACHABLE) else "unknown"
    cause = f"{type(problem.__cause__).__name__}: {problem.__cause__}".removesuffix(": ")
    return api_error({"code": "unreachable", "detail": f"No response from {router.route}: {cause}", "outcome": outcome})


def _seconds_to_wait(retry_after: str) -> float:
    """`Retry-After` holds seconds or a date."""
    if retry_after.isdecimal():
        return int(retry_after)
    try:
        date = email.utils.parsedate_to_datetime(retry_after)
    except ValueError:
        return 0
    return max(0, date.replace(tzinfo=date.tzinfo or datetime.UTC).timestamp() - time.time())


def _error_body(response: Response, router: Router) -> Mapping[str, Any]:
    try:
        body = decode_json(response.content)
    except ValueError:
        body = None
    if isinstance(body, dict) and "request_id" in body:
        return body
    status = f"HTTP {response.status} {http.client.responses.get(response.status, '')}".strip()
    # A router sends these without a body, before it has read the request.
    if response.status in (414, 431) and not response.content:
        return {"code": "http_error", "detail": status}
    detail = f"A proxy or another server in front of the cache has responded with {status} to a request for {router.route}"
    if response.status == 413:
        detail += ". Raise its limit on the size of requests"
    # After a 5xx, the proxy may have passed the request on.
    return {"code": "http_error", "detail": detail} | ({"outcome": "unknown"} if response.status >= 500 else {})
