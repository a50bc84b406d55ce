"""Turns a request into bytes, and the bytes of a connection into responses. httptools does the parsing."""

import httptools

from .messages import Request

_JOINED_BYTES_MAX = 1 << 16
"""A larger body is sent apart from its head, which spares a copy."""


def encode(request: Request) -> list[bytes]:
    """Returns the parts to send. Raises `ValueError` for a header that could end the head early."""
    head = f"{request.method} {request.target} HTTP/1.1\r\nHost: {request.origin.authority}\r\n"
    for name, value in request.headers.items():
        if not value.isprintable():
            raise ValueError(f"the header {name} has a control character")
        head += f"{name}: {value}\r\n"
    content = request.content or b""
    if request.method != "GET":
        head += f"Content-Length: {len(content)}\r\n"
    encoded = f"{head}\r\n".encode("latin-1")
    return [encoded + content] if len(content) <= _JOINED_BYTES_MAX else [encoded, content]


class ParsedHeaders:
    __slots__ = ("fields",)

    def __init__(self) -> None:
        self.fields: dict[bytes, bytes] = {}

    def get(self, name: str, default: str, /) -> str:
        value = self.fields.get(name.lower().encode())
        return default if value is None else value.decode("latin-1").strip()


class Receiver:
    """Collects one response after the other. Its methods `on_…` are called by the parser."""

    def __init__(self) -> None:
        self._parser = httptools.HttpResponseParser(self)
        self.is_reusable = True
        self.begin()

    def begin(self) -> None:
        """Forgets the last response."""
        self.status, self.headers, self.is_complete = 0, ParsedHeaders(), False
        self.parts: list[bytes] = []

    def feed(self, data: bytes | memoryview) -> None:
        """Takes what has arrived, where nothing means the end of the connection. Raises `ConnectionError` unless it can be a response."""
        if not data:
            self.is_reusable = False
            is_framed = b"content-length" in self.headers.fields or b"transfer-encoding" in self.headers.fields
            if not self.is_complete and (not self.status or is_framed):
                raise ConnectionError("the connection has ended before the response")
            self.is_complete = True
            return
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
            self.is_reusable = False
            if not self.is_complete:
                raise ConnectionError(f"the response is not HTTP: {error}") from error

    def take_body(self) -> bytes:
        """Returns what has arrived of the body since the last call."""
        parts, self.parts = self.parts, []
        return b"".join(parts)

    def on_message_begin(self) -> None:
        if self.is_complete:
            raise ConnectionError("a second response has arrived")

    def on_header(self, name: bytes, value: bytes) -> None:
        fields, name = self.headers.fields, name.lower()
        fields[name] = fields[name] + b", " + value if name in fields else value

    def on_headers_complete(self) -> None:
        status = self._parser.get_status_code()
        self.status = status if status >= 200 else 0

    def on_body(self, part: bytes) -> None:
        self.parts.append(part)

    def on_message_complete(self) -> None:
        if not self.status:
            # This was an interim response.
            self.begin()
            return
        self.is_complete = True
        self.is_reusable &= self._parser.should_keep_alive()
