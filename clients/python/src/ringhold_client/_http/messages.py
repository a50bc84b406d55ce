"""The types that the HTTP libraries are adapted to."""

import enum
import select
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import NamedTuple, Protocol

CONNECTIONS_MAX = 100
IDLE_SECONDS_MAX = 30.0
"""An unused connection is closed after this long, which is before a router would close it."""
POLL_SECONDS = 0.1
"""How often a request that is still waiting asks `is_futile`."""
PROGRESS = "application/vnd.ringhold.progress+ndjson"
"""The media type of a response with lines of progress, a line with the status, and a line with the body."""
_CONNECT_SECONDS_MAX = 2.0


class Origin(NamedTuple):
    url: str
    """The URL without its path."""
    authority: str
    """The value of the header `Host`."""
    is_tls: bool
    host: str
    port: int


@dataclass(slots=True)
class Request:
    method: str
    origin: Origin
    target: str
    """The path and the query, percent-encoded."""
    headers: Mapping[str, str]
    timeout: float
    """The seconds for the whole attempt. For a stream, it is the limit for the headers and for each later read."""
    content: bytes | None = None
    is_stream: bool = False
    """The body of a successful response is left for `Response.stream`."""
    is_urgent: bool = False
    """The request does not queue behind others for a connection."""
    is_futile: Callable[[], bool] | None = None
    """Is asked while the response is late, and ends the attempt by returning true."""

    @property
    def connect_timeout(self) -> float:
        # It ends before the attempt does, so that a write that was never sent is known as such.
        return min(0.9 * self.timeout, _CONNECT_SECONDS_MAX)

    def is_streamed(self, status: int, headers: "Headers") -> bool:
        """Whether the body of this response is left for `Response.stream`."""
        return status == 200 and (self.is_stream or ("Accept" in self.headers and headers.get("Content-Type", "") == PROGRESS))


class Stream(Protocol):
    async def read(self) -> bytes:
        """Returns the next part of the body, or nothing if the connection has ended, broken or fallen silent."""

    async def close(self) -> None: ...


class Headers(Protocol):
    def get(self, name: str, default: str, /) -> str: ...


@dataclass(slots=True)
class Response:
    status: int
    headers: Headers
    content: bytes = b""
    stream: Stream | None = None
    is_repeat: bool = False
    """An earlier attempt at the same request may have been applied."""

    @property
    def is_miss(self) -> bool:
        """Tells the 404 for a missing raw value from that of a proxy or of a router without the route."""
        return self.status == 404 and "Ringhold; fwd=miss" in self.headers.get("Cache-Status", "")


class Failure(enum.Enum):
    BUSY = enum.auto()
    """All connections of this client were in use, so nothing was sent."""
    UNREACHABLE = enum.auto()
    """No connection could be made, so nothing was sent."""
    BROKEN = enum.auto()
    """The connection ended before the response did."""
    TIMED_OUT = enum.auto()


class NoResponse(Exception):
    """An attempt has ended without a response. Its cause is the library's exception."""

    def __init__(self, failure: Failure) -> None:
        super().__init__(failure)
        self.failure = failure


class Http(Protocol):
    async def send(self, request: Request) -> Response:
        """Sends a request at most once. Raises `NoResponse`."""

    async def close(self) -> None: ...


def is_readable(descriptor: int) -> bool:
    """Whether a socket has data or has been closed. On an idle connection, either means that it must not be used again."""
    if not hasattr(select, "poll"):
        return bool(select.select([descriptor], [], [], 0)[0])
    poll = select.poll()
    poll.register(descriptor, select.POLLIN)
    return bool(poll.poll(0))
