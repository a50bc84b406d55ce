"""Requests through httpx, for `http_options`, a proxy from the environment, or a URL with a user name."""

import asyncio
import contextlib
import time
from collections.abc import Mapping
from typing import Any

import httpx

from .messages import CONNECTIONS_MAX, IDLE_SECONDS_MAX, Failure, NoResponse, Request, Response
from .waiting import in_time, take_slot

_LIMITS = httpx.Limits(max_connections=CONNECTIONS_MAX, max_keepalive_connections=CONNECTIONS_MAX, keepalive_expiry=IDLE_SECONDS_MAX)


class BlockingHttpx:
    """Its coroutines never suspend. A blocked httpx call cannot be ended early, so `is_futile` is not asked."""

    def __init__(self, options: Mapping[str, Any]) -> None:
        self._client = httpx.Client(**{"limits": _LIMITS, **options})

    async def send(self, request: Request) -> Response:
        try:
            response = self._client.send(_build(self._client, request), stream=True)
            # If another thread closed the client while this one was connecting, the pool has missed the connection.
            if self._client.is_closed and (connection := response.extensions.get("network_stream")):
                connection.close()
            if request.is_streamed(response.status_code, response.headers):
                return Response(response.status_code, response.headers, stream=_BlockingStream(response))
            with contextlib.closing(response):
                body = _Body(request)
                for part in response.iter_bytes():
                    body.add(part)
                return Response(response.status_code, response.headers, b"".join(body.parts))
        except httpx.RequestError as error:
            raise _no_response(error) from error

    async def close(self) -> None:
        self._client.close()


class AsyncHttpx:
    """Runs each request in a task that its caller cannot cancel, because httpx's pool loses the connection of a cancelled request.

    Callers queue for a connection here and not in the pool, so a request that is cancelled while it waits is never sent.
    """

    def __init__(self, options: Mapping[str, Any]) -> None:
        self._client = httpx.AsyncClient(**{"limits": _LIMITS, **options})
        limit = options.get("limits", _LIMITS).max_connections
        self._slots = asyncio.Semaphore(limit) if limit else None
        self._tasks: set[asyncio.Task[None]] = set()

    async def send(self, request: Request) -> Response:
        if self._slots:
            await take_slot(self._slots, request)
        result = asyncio.get_running_loop().create_future()
        task = asyncio.create_task(self._deliver(request, result))
        self._tasks.add(task)
        task.add_done_callback(self._end)
        try:
            return await in_time(request, result)
        except BaseException:
            # The response may have arrived just before the caller was cancelled.
            if not result.cancelled() and not result.exception() and (stream := result.result().stream):
                await stream.close()
            raise

    async def close(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self._client.aclose()

    def _end(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if self._slots:
            self._slots.release()

    async def _deliver(self, request: Request, result: asyncio.Future[Response]) -> None:
        try:
            response = await self._exchange(request)
        except Exception as error:  # noqa: BLE001
            if not result.done():
                result.set_exception(error)
            return
        if not result.done():
            result.set_result(response)
        elif response.stream:
            await response.stream.close()

    async def _exchange(self, request: Request) -> Response:
        try:
            response = await self._client.send(_build(self._client, request), stream=True)
            if request.is_streamed(response.status_code, response.headers):
                return Response(response.status_code, response.headers, stream=_AsyncStream(response))
            async with contextlib.aclosing(response):
                body = _Body(request)
                async for part in response.aiter_bytes():
                    body.add(part)
                return Response(response.status_code, response.headers, b"".join(body.parts))
        except httpx.RequestError as error:
            raise _no_response(error) from error


class _Body:
    """Limits the time for a whole body. httpx limits only each read."""

    def __init__(self, request: Request) -> None:
        self.parts, self._deadline = list[bytes](), time.monotonic() + request.timeout

    def add(self, part: bytes) -> None:
        if time.monotonic() > self._deadline:
            raise httpx.ReadTimeout("the body arrives too slowly")
        self.parts.append(part)


class _BlockingStream:
    def __init__(self, response: httpx.Response) -> None:
        self._response, self._parts = response, response.iter_bytes()

    async def read(self) -> bytes:
        try:
            return next(self._parts, b"")
        except httpx.RequestError:
            return b""

    async def close(self) -> None:
        self._response.close()


class _AsyncStream:
    def __init__(self, response: httpx.Response) -> None:
        self._response, self._parts = response, response.aiter_bytes()

    async def read(self) -> bytes:
        try:
            return await anext(self._parts, b"")
        except httpx.RequestError:
            return b""

    async def close(self) -> None:
        await self._response.aclose()


def _build(client: httpx.Client | httpx.AsyncClient, request: Request) -> httpx.Request:
    # The query is given apart, because the `params` of `http_options` would replace one that is in the URL.
    path, _, query = request.target.partition("?")
    timeout = httpx.Timeout(request.timeout, connect=request.connect_timeout)
    url = request.origin.url + path
    return client.build_request(
        request.method, url, params=query or None, content=request.content, headers=request.headers, timeout=timeout
    )


def _no_response(error: httpx.RequestError) -> NoResponse:
    if isinstance(error, httpx.PoolTimeout):
        return NoResponse(Failure.BUSY)
    if isinstance(error, httpx.ConnectError | httpx.ConnectTimeout | httpx.ProxyError):
        return NoResponse(Failure.UNREACHABLE)
    return NoResponse(Failure.TIMED_OUT if isinstance(error, httpx.TimeoutException) else Failure.BROKEN)
