"""One call of `get_or_load`: its arguments, its loader, and the item that holds its result."""

import contextvars
from collections.abc import Callable, Hashable, Mapping
from dataclasses import dataclass
from typing import Any

from ._codecs import Codec
from ._encoding import decode_json, decode_value, encode_json, encode_value, item_options

_FORMAT, _VARIANT = "ringhold_format", "ringhold_variant"
_enclosing = contextvars.ContextVar[tuple["Load", ...]]("ringhold_loads", default=())
"""The loads whose loaders have led to the code that is running."""


class ForeignItem(Exception):
    """An item is not a result of this call, although it has its key."""

    def __init__(self, reason: str, item: Mapping[str, Any]) -> None:
        super().__init__(reason)
        self.version: str | None = item.get("version")
        """None if the item was never stored."""


@dataclass(slots=True)
class Settings:
    """The arguments that all calls of a cached function share."""

    ttl: int
    stale_ttl: int
    lease: int
    codec: Codec

    def __post_init__(self) -> None:
        are_whole = isinstance(self.ttl, int) and isinstance(self.stale_ttl, int) and isinstance(self.lease, int)
        if not are_whole or self.ttl < 0 or self.stale_ttl < 0 or not 1 <= self.lease <= 3600:
            raise ValueError("ttl and stale_ttl must be whole seconds from 0, and lease from 1 to 3600")


@dataclass(slots=True)
class Load:
    keyspace: Hashable
    name: str
    loader: Callable[[], Any]
    is_async: bool
    settings: Settings
    tags: list[str]
    variant: str | None = None
    """Tells apart the calls that have the same key and different results."""
    is_running: bool = False

    def is_nested(self) -> bool:
        """Whether the call comes from a loader of its own key, whose lease it would wait for in vain."""
        loads = _enclosing.get()
        return bool(loads) and any(one.is_running and one.name == self.name and one.keyspace == self.keyspace for one in loads)

    async def run(self) -> bytes:
        """Calls the loader, and returns the encoded body of `set`."""
        self.is_running, token = True, _enclosing.set((*_enclosing.get(), self))
        try:
            data, form = self.settings.codec.encode(await self.loader() if self.is_async else self.loader())
        finally:
            self.is_running = False
            _enclosing.reset(token)
        item: dict[str, Any] = {"key": self.name} | encode_value(data) | item_options(self.settings.ttl, self.settings.stale_ttl, self.tags)
        if marks := {name: mark for name, mark in ((_FORMAT, form), (_VARIANT, self.variant)) if mark}:
            item["metadata"] = item.get("metadata", {}) | marks
        # The cache refuses a lone surrogate, but the caller still gets the result.
        return encode_json(item, errors="backslashreplace")

    def own_result(self, content: bytes) -> Any:
        """Decodes what `run` has returned, so that the first caller gets what later ones get, such as a list in place of a tuple."""
        item = decode_json(content)
        return self.settings.codec.decode(decode_value(item), item.get("metadata", {}).get(_FORMAT))

    def result(self, item: Mapping[str, Any]) -> Any:
        """Decodes an item that another call has loaded. Raises `ForeignItem`."""
        marks = item.get("metadata") or {}
        if self.variant and marks.get(_VARIANT, self.variant) != self.variant:
            raise ForeignItem("it was loaded for an argument of another class with the same name", item)
        try:
            return self.settings.codec.decode(decode_value(item), marks.get(_FORMAT))
        except Exception as error:
            # The messages of serializers and validators may quote the value, which does not belong in a log.
            raise ForeignItem(f"it has another format or type ({type(error).__name__})", item) from error
