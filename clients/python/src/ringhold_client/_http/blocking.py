"""Blocking requests. The coroutines here never suspend."""

import collections
import contextlib
import socket
import ssl
import time

from .exchange import Receiver, encode
from .messages import CONNECTIONS_MAX, IDLE_SECONDS_MAX, POLL_SECONDS, Failure, NoResponse, Origin, Request, Response, is_readable

_READ_BYTES_MAX = 1 << 16


class BlockingHttp:
    """A pool of keep-alive connections that threads share. A request never waits for another one's connection."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self._tls = tls
        # The operations of deques and sets are atomic, so the pool needs no lock.
        self._idle = collections.defaultdict[Origin, collections.deque["_Connection"]](collections.deque)
        self._busy: set[_Connection] = set()
        self._is_closed = False

    async def send(self, request: Request) -> Response:
        deadline, idle, parts = time.monotonic() + request.timeout, self._idle[request.origin], encode(request)
        connection = _reuse(idle) or _Connection(request, self._tls)
        self._busy.add(connection)
        received = connection.receiver
        try:
            connection.exchange(request, parts, deadline)
            if request.is_streamed(received.status, received.headers):
                return Response(received.status, received.headers, stream=_Stream(self, connection, request.timeout))
            while not received.is_complete:
                connection.receive()
        except BaseException as error:
            self.discard(connection)
            if not isinstance(error, OSError):
                raise
            if isinstance(error, TimeoutError):
                raise NoResponse(Failure.TIMED_OUT) from error
            # What has broken this connection has probably broken the idle ones too.
            _close_all(idle)
            raise NoResponse(Failure.BROKEN) from error
        response = Response(received.status, received.headers, received.take_body())
        if received.is_reusable and len(idle) < CONNECTIONS_MAX:
            self._busy.discard(connection)
            connection.idle_since = time.monotonic()
            idle.append(connection)
            if self._is_closed:
                _close_all(idle)
        else:
            self.discard(connection)
        return response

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
    """A socket whose time limit covers a whole request. That of a plain one begins anew with every byte that arrives."""

    def __init__(self, request: Request, tls: ssl.SSLContext | None) -> None:
        origin = request.origin
        try:
            self.socket = socket.create_connection((origin.host, origin.port), request.connect_timeout)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if origin.is_tls and tls:
                self.socket = tls.wrap_socket(self.socket, server_hostname=origin.host)
        except OSError as error:
            raise NoResponse(Failure.UNREACHABLE) from error
        self.receiver, self._is_futile = Receiver(), request.is_futile
        self.idle_since, self.deadline = 0.0, 0.0

    def exchange(self, request: Request, parts: list[bytes], deadline: float) -> None:
        """Sends a request, and waits for the head of its response."""
        self.deadline, self._is_futile = deadline, request.is_futile
        self.receiver.begin()
        try:
            for part in parts:
                self.socket.settimeout(self._remaining())
                self.socket.sendall(part)
        except (ConnectionError, ssl.SSLEOFError):
            # A server that refuses a large body may have responded before it closed the connection.
            self.receiver.is_reusable = False
        while not self.receiver.status:
            self.receive()

    def receive(self) -> None:
        while True:
            self.socket.settimeout(min(self._remaining(), POLL_SECONDS) if self._is_futile else self._remaining())
            try:
                return self.receiver.feed(self.socket.recv(_READ_BYTES_MAX))
            except TimeoutError:
                if not self._is_futile or self._is_futile():
                    raise

    def _remaining(self) -> float:
        if (seconds := self.deadline - time.monotonic()) <= 0:
            raise TimeoutError("timed out")
        return seconds


class _Stream:
    def __init__(self, pool: BlockingHttp, connection: _Connection, timeout: float) -> None:
        self._pool, self._connection, self._timeout = pool, connection, timeout

    async def read(self) -> bytes:
        self._connection.deadline, received = time.monotonic() + self._timeout, self._connection.receiver
        with contextlib.suppress(OSError):
            while not received.parts and not received.is_complete:
                self._connection.receive()
        return received.take_body()

    async def close(self) -> None:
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
