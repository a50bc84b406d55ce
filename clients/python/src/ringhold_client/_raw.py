"""The calls that store and read bytes as they are, without base64."""

import math
import re
import time
from collections.abc import Iterable
from dataclasses import dataclass
from urllib.parse import quote

from ._arguments import checked
from ._encoding import Backend, Key, Strategy, encode_key, given, key_path, tag_list
from ._errors import api_error
from ._http.messages import Response
from ._items import Items

_BYTES = "application/octet-stream"
_HIT = re.compile(r"\bRinghold; hit(?:; ttl=(\d+))?")


@dataclass(frozen=True)
class RawItem:
    """A value as bytes, with its properties."""

    content: bytes
    content_type: str
    version: str
    """Changes with every write. Pass it as `if_version` to write only if nobody else has."""


@checked
class Raw(Items):
    async def set_raw(
        self,
        key: Key,
        content: bytes | bytearray | memoryview,
        *,
        content_type: str = _BYTES,
        ttl: int | None = None,
        tags: Iterable[str] = (),
        if_absent: bool = False,
        if_version: str | None = None,
        backend: Backend | None = None,
        strategy: Strategy | None = None,
    ) -> str:
        """Stores bytes as they are, with their content type, and returns the version. The other options are those of `set`."""
        if not isinstance(content, bytes | bytearray | memoryview):
            raise TypeError(f"set_raw takes bytes, not {type(content).__name__}; encode the value, or use set")
        if not (content_type.isascii() and content_type.isprintable()):
            raise ValueError("content_type must be printable ASCII, such as image/png")
        names = tag_list(tags)
        # In a query, any object would pass for text.
        if not all(isinstance(tag, str) for tag in names):
            raise TypeError("tags must be strings")
        name, params = encode_key(key), given(ttl=ttl, tag=names or None, backend=backend, strategy=strategy)
        conditions = {"If-None-Match": "*" if if_absent else None, "If-Match": None if if_version is None else f'"{if_version}"'}
        headers = {"Content-Type": content_type.strip()} | given(**conditions)
        with self._writing([name], backend):
            return _version(await self._transport.send("PUT", self._raw_path(name), bytes(content), params=params, headers=headers))

    async def get_raw(self, key: Key, *, backend: Backend | None = None) -> RawItem | None:
        """Returns the bytes of a value with their content type, or None if the key is missing."""
        name = encode_key(key)
        if (local := self._local) is None:
            return (await self._read_raw(name, backend))[0]
        if entry := local.get(slot := (name, backend), is_raw=True):
            version, content_type, content = entry.split(b"\n", 2)
            return RawItem(content, content_type.decode(), version.decode())
        ticket, started_at, ttl = local.begin_read(slot), time.monotonic(), 0.0
        try:
            item, ttl = await self._read_raw(name, backend)
            entry = f"{item.version}\n{item.content_type}\n".encode() + item.content if item else None
            return item
        finally:
            # The TTL was rounded up.
            local.end_read(slot, ticket, entry, started_at + ttl - 1, is_raw=True)

    async def _read_raw(self, name: str, backend: Backend | None) -> tuple[RawItem | None, float]:
        """Also returns the TTL, which is 0 if it is unknown."""
        response = await self._transport.send("GET", self._raw_path(name), params=given(backend=backend))
        if response.is_miss:
            return None, 0
        item = RawItem(response.content, response.headers.get("Content-Type", _BYTES), _version(response))
        hit = _HIT.search(response.headers.get("Cache-Status", ""))
        return item, float(hit[1] or math.inf) if hit else 0

    def _raw_path(self, name: str) -> str:
        namespace = self._transport.credential.namespace or "default"
        return key_path(f"raw/{'~' if namespace in ('.', '..') else ''}{quote(namespace, safe='')}", name)


def _version(response: Response) -> str:
    """A proxy that compresses responses marks their ETags as weak."""
    if not (version := response.headers.get("ETag", "").removeprefix("W/").strip('"')):
        detail = "The response has no ETag, so the URL may not be that of a router"
        raise api_error({"code": "http_error", "detail": detail, "outcome": "unknown"}, response.status)
    return version
