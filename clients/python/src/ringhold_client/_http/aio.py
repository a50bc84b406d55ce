"""Requests of one event loop through aiohttp."""

import asyncio
import functools
import io
import ssl
import weakref
from typing import Any

import aiohttp
import yarl
from aiohttp.connector import Connection

from .messages import CONNECTIONS_MAX, IDLE_SECONDS_MAX, Failure, NoResponse, Request, Response, is_readable
from .waiting import in_time, take_slot

_READ_BYTES_MAX = 1 << 16
_WRITE_BYTES_MAX = 1 << 20
"""aiohttp warns about a larger body unless it can write it in parts."""


class AioHttp:
    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self._slots = asyncio.Semaphore(CONNECTIONS_MAX)
        self._connector = _Connector(tls)
        self._session = aiohttp.ClientSession(connector=self._connector, cookie_jar=aiohttp.DummyCookieJar(), middlewares=[_at_most_once])
        # A client may live as long as its process without being closed, for which aiohttp would log an error.
        self._detach = weakref.finalize(self, self._session.detach)

    async def send(self, request: Request) -> Response:
        if request.is_urgent:
            return await in_time(request, self._exchange(request))
        await take_slot(self._slots, request)
        try:
            return await in_time(request, self._exchange(request))
        except NoResponse as problem:
            if problem.failure is Failure.BROKEN:
                self._connector.retire_connections()
            raise
        finally:
            self._slots.release()

    async def close(self) -> None:
        self._detach()
        await self._connector.close()

    async def _exchange(self, request: Request) -> Response:
        content = request.content
        try:
            response = await self._session.request(
                request.method,
                yarl.URL(request.origin.url + request.target, encoded=True),
                data=io.BytesIO(content) if content and len(content) > _WRITE_BYTES_MAX else content,
                headers=request.headers,
                timeout=_connect_timeout(request.connect_timeout),
                allow_redirects=False,
            )
            if request.is_streamed(response.status, response.headers):
                return Response(response.status, response.headers, stream=_Stream(response, request.timeout))
            # `read` returns the connection to the pool, or closes it if it fails or is cancelled.
            return Response(response.status, response.headers, await response.read())
        except (aiohttp.ClientError, aiohttp.http.HttpProcessingError) as error:
            raise _no_response(error) from error


class _Connector(aiohttp.TCPConnector):
    """Keeps writes off connections that were closed while the event loop was busy or stopped, where their outcome would be unknown."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        super().__init__(ssl=tls or True, limit=0, keepalive_timeout=IDLE_SECONDS_MAX, use_dns_cache=False)
        self._used, self._retired = weakref.WeakSet[Any](), weakref.WeakSet[Any]()

    def retire_connections(self) -> None:
        """What has broken one connection has probably broken the others too, so none of them is used again."""
        self._retired |= self._used

    def __del__(self, _warnings: object = None) -> None:
        """Leaves the sockets of a client that was never closed to the garbage collector, without logging an error."""

    async def connect(self, req: aiohttp.ClientRequest, *args: Any, **kwargs: Any) -> Connection:
        while True:
            connection = await super().connect(req, *args, **kwargs)
            # A new TLS connection may be readable because of its session tickets.
            if connection.protocol not in self._used:
                self._used.add(connection.protocol)
                _shrink_reads(connection.transport)
                return connection
            transport = None if connection.protocol in self._retired else connection.transport
            if transport and not is_readable(transport.get_extra_info("socket").fileno()):
                return connection
            connection.close()


class _Stream:
    def __init__(self, response: aiohttp.ClientResponse, timeout: float) -> None:
        self._response, self._timeout = response, timeout

    async def read(self) -> bytes:
        try:
            async with asyncio.timeout(self._timeout):
                return await self._response.content.readany()
        except (aiohttp.ClientError, aiohttp.http.HttpProcessingError, OSError):
            return b""

    async def close(self) -> None:
        self._response.close()


async def _at_most_once(request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
    """Hides a broken connection from aiohttp, which would repeat a DELETE that may have been applied."""
    try:
        return await send(request)
    except (aiohttp.ClientError, OSError) as error:
        raise _no_response(error) from error


def _shrink_reads(transport: Any) -> None:
    """asyncio allocates 256 KiB for every read, which is so much that the allocator maps and unmaps memory each time."""
    if hasattr(transport, "max_size"):
        transport.max_size = _READ_BYTES_MAX


@functools.lru_cache
def _connect_timeout(seconds: float) -> aiohttp.ClientTimeout:
    return aiohttp.ClientTimeout(connect=seconds)


def _no_response(error: Exception) -> NoResponse:
    is_unsent = isinstance(error, aiohttp.ClientConnectorError | aiohttp.ConnectionTimeoutError)
    return NoResponse(Failure.UNREACHABLE if is_unsent else Failure.BROKEN)
