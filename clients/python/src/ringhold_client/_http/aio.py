"""Requests of one event loop."""

import asyncio
import collections
import contextlib
import ipaddress
import socket
import ssl
import time
from typing import cast

import aiohappyeyeballs

from .exchange import Receiver, encode
from .messages import CONNECTIONS_MAX, IDLE_SECONDS_MAX, Failure, NoResponse, Origin, Request, Response, is_readable
from .waiting import in_time, take_slot

_READ_BYTES_MAX = 1 << 18
_NEXT_ADDRESS_SECONDS = 0.25
"""How long a connection to one of a name's addresses is awaited before the next one is tried too (RFC 8305)."""


class AsyncioHttp:
    """A pool of keep-alive connections."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self._tls, self._slots, self._is_closed = tls, asyncio.Semaphore(CONNECTIONS_MAX), False
        self._idle = collections.defaultdict[Origin, list["_Connection"]](list)
        self._open: set[_Connection] = set()
        # The connections can share this, because each parses at once what it has read.
        self._buffer = memoryview(bytearray(_READ_BYTES_MAX))

    async def send(self, request: Request) -> Response:
        if request.is_urgent:
            return await in_time(request, self._exchange(request))
        await take_slot(self._slots, request)
        try:
            return await in_time(request, self._exchange(request))
        finally:
            self._slots.release()

    async def close(self) -> None:
        self._is_closed = True
        for connection in self._open:
            connection.transport.abort()
        while self._open:
            await next(iter(self._open)).ended.wait()

    async def _exchange(self, request: Request) -> Response:
        parts, idle = encode(request), self._idle[request.origin]
        connection = _reuse(idle) or await self._connect(request)
        received, transport = connection.receiver, connection.transport
        try:
            received.begin()
            for part in parts:
                transport.write(part)
            while not received.status:
                await connection.next_data()
            if request.is_streamed(received.status, received.headers):
                return Response(received.status, received.headers, stream=_Stream(connection, request.timeout))
            while not received.is_complete:
                await connection.next_data()
        except BaseException as error:
            transport.abort()
            if not isinstance(error, OSError):
                raise
            # What has broken this connection has probably broken the idle ones too.
            while idle:
                idle.pop().transport.abort()
            raise NoResponse(Failure.BROKEN) from error
        # A server may respond before it has read the whole request.
        if received.is_reusable and not transport.is_closing() and not transport.get_write_buffer_size():
            connection.idle_since = time.monotonic()
            idle.append(connection)
        else:
            transport.abort()
        return Response(received.status, received.headers, received.take_body())

    async def _connect(self, request: Request) -> "_Connection":
        origin, connection = request.origin, _Connection(self._buffer, self._open)
        tls, name = (self._tls, origin.host) if origin.is_tls else (None, None)
        try:
            async with asyncio.timeout(request.connect_timeout):
                plain = await aiohappyeyeballs.start_connection(await _addresses(origin), happy_eyeballs_delay=_NEXT_ADDRESS_SECONDS)
                await asyncio.get_running_loop().create_connection(lambda: connection, sock=plain, ssl=tls, server_hostname=name)
        except OSError as error:
            raise NoResponse(Failure.UNREACHABLE) from error
        if self._is_closed:
            connection.transport.abort()
            raise NoResponse(Failure.UNREACHABLE) from ConnectionError("the client has been closed")
        return connection


class _Connection(asyncio.BufferedProtocol):
    transport: asyncio.Transport

    def __init__(self, buffer: memoryview, all_open: set["_Connection"]) -> None:
        self._buffer, self._all_open, self._loop = buffer, all_open, asyncio.get_running_loop()
        self.receiver, self.ended, self.idle_since = Receiver(), asyncio.Event(), 0.0
        self.is_stream = False
        """A stream is read only as fast as its reader takes it."""
        self._waiter: asyncio.Future[None] | None = None
        self._error: OSError | None = None

    def next_data(self) -> asyncio.Future[None]:
        """Waits for the next bytes, or for the end. Raises `OSError` if the connection has failed."""
        if self._error:
            raise self._error
        self._waiter = self._loop.create_future()
        return self._waiter

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        self._all_open.add(self)

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self._feed(self._buffer[:nbytes])
        if self.is_stream:
            self.transport.pause_reading()

    def eof_received(self) -> None:
        self._feed(b"")

    def connection_lost(self, exc: Exception | None) -> None:
        self._error = self._error or (exc if isinstance(exc, OSError) else ConnectionError("the connection was closed"))
        self._all_open.discard(self)
        self.ended.set()
        self._wake()

    def _feed(self, data: bytes | memoryview) -> None:
        try:
            self.receiver.feed(data)
        except ConnectionError as error:
            self._error = error
        self._wake()

    def _wake(self) -> None:
        if self._waiter and not self._waiter.done():
            self._waiter.set_result(None)


class _Stream:
    def __init__(self, connection: _Connection, timeout: float) -> None:
        self._connection, self._timeout, connection.is_stream = connection, timeout, True

    async def read(self) -> bytes:
        connection, received = self._connection, self._connection.receiver
        with contextlib.suppress(OSError):
            async with asyncio.timeout(self._timeout):
                while not received.parts and not received.is_complete:
                    data = connection.next_data()
                    if not connection.transport.is_closing():
                        connection.transport.resume_reading()
                    await data
        return received.take_body()

    async def close(self) -> None:
        self._connection.transport.abort()


async def _addresses(origin: Origin) -> list[aiohappyeyeballs.AddrInfoType]:
    """An IP address needs no thread, of which the application may have none to spare."""
    try:
        ipaddress.ip_address(origin.host)
    except ValueError:
        return list(await asyncio.get_running_loop().getaddrinfo(origin.host, origin.port, type=socket.SOCK_STREAM))
    return list(socket.getaddrinfo(origin.host, origin.port, type=socket.SOCK_STREAM))


def _reuse(idle: list[_Connection]) -> _Connection | None:
    """Keeps writes off connections that were closed while the event loop was busy or stopped, where their outcome would be unknown."""
    while idle:
        connection = idle.pop()
        transport, is_fresh = connection.transport, time.monotonic() - connection.idle_since < IDLE_SECONDS_MAX
        is_open = is_fresh and connection.receiver.is_reusable and not transport.is_closing()
        if is_open and not is_readable(transport.get_extra_info("socket").fileno()):
            return connection
        transport.abort()
    return None
