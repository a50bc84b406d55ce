"""Sends requests to the routers, with failover and retries."""

import datetime
import email.utils
import functools
import http.client
import itertools
import random
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeAlias
from urllib.parse import quote

import httpx

from ._credential import NO_TOKEN, Credential, Identity
from ._encoding import decode_json, encode_json
from ._errors import RingholdError, api_error, may_retry
from ._http.messages import Failure, Headers, NoResponse, Request, Response, Stream
from ._http.proxies import describe_proxy
from ._outage import OutageLog
from ._routers import Router, Routers
from ._runtime import Runtime

FIRST_PAUSE = 0.1
_API = "/api/cache/"
_JSON = {"Content-Type": "application/json"}

Judge: TypeAlias = Callable[[Response], int]
"""Returns the status that describes a router's health, for a response whose own status does not."""


@dataclass(frozen=True, slots=True)
class Prelude:
    """What a call has done before its own request, while it tried to share one."""

    identity: Identity | None = None
    """The credential for the first attempt."""
    error: RingholdError | None = None
    """Why the call's first attempt has failed."""
    router: Router | None = None
    """Where it has failed. None means before it was sent, because there was no token."""
    is_counted: bool = False
    """Whether the cluster has counted the read already."""


ALONE = Prelude()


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
        self.routers = Routers(runtime, [Router(url, describe_proxy(url, http_options)) for url in urls], credential, timeout)
        log = OutageLog(self.routers)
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
        params: Mapping[str, object] | str = "",
        headers: Mapping[str, str] | None = None,
        repeatable: bool = False,
        fail_fast: bool = False,
        timeout: float | None = None,
        stream: bool = False,
        prelude: Prelude = ALONE,
    ) -> Response:
        """Tries each router in turn, and after a pause all of them again, for as long as that is safe.

        A `repeatable` request does no harm if it is applied twice, which holds for every GET. With `fail_fast` there is only one round,
        and it leaves out the routers that are down. `timeout` is for requests that the router may hold on purpose.
        """
        repeatable, target = repeatable or method == "GET", _API + path + (params if isinstance(params, str) else query(params))
        headers = {**_JSON, **(headers or {})} if content else headers or {}
        identity, error, is_repeat = prelude.identity, prelude.error, False
        if error and not may_retry(error, repeatable):
            raise error
        probe = f"{_API}{path}?peek=true" if fail_fast and method == "GET" else None
        for attempt in itertools.count():
            routers, retry_after = await self.routers.order(fail_fast, probe), 0.0
            if attempt == 0 and error:
                routers, retry_after = (
                    [one for one in routers if one is not prelude.router and not _is_everywhere(error)],
                    error.retry_after,
                )
            for router in routers:
                request = Request(method, router.origin, router.root + target, headers, timeout or self.timeout, content, stream)
                if fail_fast and not timeout:
                    request.is_futile = functools.partial(self.routers.is_futile, router)
                try:
                    first, identity = identity, None
                    response = await self._send_with_credential(router, request, repeatable, first)
                except RingholdError as failure:
                    if not may_retry(failure, repeatable):
                        raise
                    error, retry_after = failure, max(retry_after, failure.retry_after)
                    is_repeat |= failure.outcome == "unknown"
                else:
                    response.is_repeat |= is_repeat
                    return response
                if _is_everywhere(error):
                    break
            if fail_fast or attempt >= self.retries or retry_after > self.timeout:
                break
            await self.pause(attempt, retry_after)
        raise error or api_error({"code": "unreachable", "detail": "No router could serve requests a moment ago", "outcome": "not_applied"})

    async def post_once(
        self, router: Router, path: str, content: bytes, identity: Identity, judge: Judge, *, repeatable: bool, fail_fast: bool
    ) -> Response:
        """Makes one attempt at one router."""
        request = Request("POST", router.origin, router.root + _API + path, {**identity, **_JSON}, self.timeout, content)
        if fail_fast:
            request.is_futile = functools.partial(self.routers.is_futile, router)
        return await self._send_to(router, request, repeatable, judge)

    async def pause(self, attempt: int, retry_after: float) -> None:
        """Waits for `retry_after`, and for an exponential backoff with jitter."""
        backoff = min(FIRST_PAUSE * 2 ** min(attempt, 10), self.timeout)
        await self.runtime.sleep(retry_after + backoff * random.uniform(0.5, 1))

    async def _send_with_credential(self, router: Router, request: Request, may_repeat: bool, identity: Identity | None) -> Response:
        """A token may expire on the way, so a refused request is sent once more if there is a newer one."""
        own, used = request.headers, identity or self.credential.fixed
        if used is None:
            used = await self.credential.headers()
        request.headers = {**used, **own} if own else used
        try:
            return await self._send_to(router, request, may_repeat)
        except RingholdError as error:
            if error.status != 401 or (current := await self.credential.headers()) == used:
                raise
        request.headers = {**current, **own}
        return await self._send_to(router, request, may_repeat)

    async def _send_to(self, router: Router, request: Request, may_repeat: bool, judge: Judge | None = None) -> Response:
        started_at = time.monotonic()
        try:
            response = await self.runtime.send(request)
            if response.stream and not request.is_stream:
                response = await _after_progress(response.stream, response.headers)
        except NoResponse as problem:
            self.routers.record_failure(router, problem.failure, started_at)
            if not may_repeat or problem.failure is not Failure.BROKEN:
                raise _unreachable(router, problem) from problem.__cause__
        else:
            self.routers.record_response(router, judge(response) if judge else response.status, started_at)
            if 200 <= response.status < 300 or response.is_miss:
                return response
            raise api_error(_error_body(response, router), response.status, _seconds_to_wait(response.headers.get("Retry-After", "")))
        try:
            response = await self._send_to(router, request, False, judge)
        except RingholdError as error:
            # The first attempt may have been applied, whatever became of the second.
            error.outcome = error.outcome and "unknown"
            raise
        response.is_repeat = True
        return response


def _is_everywhere(error: RingholdError) -> bool:
    """Rate limits hold for the whole cluster, and a token is needed everywhere, so another router would not help."""
    return error.status == 429 or error.code == NO_TOKEN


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


def query(params: Mapping[str, object]) -> str:
    """A list repeats its parameter."""
    pairs = ((name, one) for name, value in params.items() for one in (value if isinstance(value, list) else [value]))
    text = "&".join(f"{name}={str(one).lower() if isinstance(one, int) else quote(_text(one), safe=',')}" for name, one in pairs)
    return text and f"?{text}"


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
