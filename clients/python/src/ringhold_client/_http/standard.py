"""Blocking requests through `http.client`. The coroutines here never suspend."""

import collections
import contextlib
import http.client
import io
import socket
import ssl
import time
from typing import Any

from .messages import CONNECTIONS_MAX, IDLE_SECONDS_MAX, POLL_SECONDS, Failure, NoResponse, Origin, Request, Response, is_readable

_ERRORS = (OSError, http.client.HTTPException)


class StandardHttp:
    """A pool of keep-alive connections that threads share. A request never waits for another one's connection."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self._tls = tls
        # The operations of deques and sets are atomic, so the pool needs no lock.
        self._idle = collections.defaultdict[Origin, collections.deque["_Connection"]](collections.deque)
        self._busy: set[_Connection] = set()
        self._is_closed = False

    async def send(self, request: Request) -> Response:
        deadline, idle = time.monotonic() + request.timeout, self._idle[request.origin]
        connection = _reuse(idle) or _Connection(request, self._tls)
        self._busy.add(connection)
        try:
            response = connection.exchange(request, deadline)
            if request.is_streamed(response.status, response.headers):
                return Response(response.status, response.headers, stream=_Stream(self, connection, response, request.timeout))
            content = response.read()
        except BaseException as error:
            self.discard(connection)
            if not isinstance(error, _ERRORS):
                raise
            if isinstance(error, TimeoutError):
                raise NoResponse(Failure.TIMED_OUT) from error
            # What has broken this connection has probably broken the idle ones too.
            _close_all(idle)
            raise NoResponse(Failure.BROKEN) from error
        if connection.is_reusable and len(idle) < CONNECTIONS_MAX:
            self._busy.discard(connection)
            connection.idle_since = time.monotonic()
            idle.append(connection)
            if self._is_closed:
                _close_all(idle)
        else:
            self.discard(connection)
        return Response(response.status, response.headers, content)

    def discard(self, connection: "_Connection") -> None:
        self._busy.discard(connection)
        connection.socket.close()

    async def close(self) -> None:
        self._is_closed = True
        for idle in list(self._idle.values()):
            _close_all(idle)
        # This wakes the thread that reads from the connection, which then closes it.
        for connection in self._busy.copy():
            with contextlib.suppress(OSError):
                socket.socket.shutdown(connection.socket, socket.SHUT_RDWR)


class _Connection:
    """Stands in for the socket of an `HTTPConnection`, whose own timeout would begin anew with every byte that arrives."""

    def __init__(self, request: Request, tls: ssl.SSLContext | None) -> None:
        origin, timeout = request.origin, request.connect_timeout
        self._http = (
            http.client.HTTPSConnection(origin.host, origin.port, timeout=timeout, context=tls)
            if origin.is_tls
            else http.client.HTTPConnection(origin.host, origin.port, timeout=timeout)
        )
        try:
            self._http.connect()
        except OSError as error:
            self._http.close()
            raise NoResponse(Failure.UNREACHABLE) from error
        self.socket: socket.socket = self._http.sock
        self._http.sock = self
        self._is_futile = request.is_futile
        self.is_reusable, self.idle_since, self.deadline = True, 0.0, 0.0

    def exchange(self, request: Request, deadline: float) -> http.client.HTTPResponse:
        self.deadline, self._is_futile = deadline, request.is_futile
        self._http.request(request.method, request.target, request.content, request.headers)
        return self._http.getresponse()

    def sendall(self, data: bytes) -> None:
        self.socket.settimeout(self._remaining())
        try:
            self.socket.sendall(data)
        except (ConnectionError, ssl.SSLEOFError):
            # A server that refuses a large body may have responded before it closed the connection.
            self.is_reusable = False

    def receive(self, buffer: Any) -> int:
        while True:
            self.socket.settimeout(min(self._remaining(), POLL_SECONDS) if self._is_futile else self._remaining())
            try:
                return self.socket.recv_into(buffer)
            except TimeoutError:
                if not self._is_futile or self._is_futile():
                    raise

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(_Reader(self))

    def close(self) -> None:
        """`http.client` calls this for the last response of a connection, before the body is read."""
        self.is_reusable = False

    def _remaining(self) -> float:
        if (seconds := self.deadline - time.monotonic()) <= 0:
            raise TimeoutError("timed out")
        return seconds


class _Reader(io.RawIOBase):
    def __init__(self, connection: _Connection) -> None:
        self._connection = connection

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._connection.receive(buffer)


class _Stream:
    def __init__(self, pool: StandardHttp, connection: _Connection, response: http.client.HTTPResponse, timeout: float) -> None:
        self._pool, self._connection, self._response, self._timeout = pool, connection, response, timeout

    async def read(self) -> bytes:
        self._connection.deadline = time.monotonic() + self._timeout
        try:
            return self._response.read1(1 << 16)
        except _ERRORS:
            return b""

    async def close(self) -> None:
        self._response.close()
        self._pool.discard(self._connection)


def _reuse(idle: collections.deque[_Connection]) -> _Connection | None:
    """Takes the most recently used connection that is still open."""
    while connection := _pop(idle):
        if time.monotonic() - connection.idle_since < IDLE_SECONDS_MAX and not is_readable(connection.socket.fileno()):
            return connection
        connection.socket.close()
    return None


def _close_all(idle: collections.deque[_Connection]) -> None:
    while connection := _pop(idle):
        connection.socket.close()


def _pop(idle: collections.deque[_Connection]) -> _Connection | None:
    try:
        return idle.pop()
    except IndexError:
        return None
