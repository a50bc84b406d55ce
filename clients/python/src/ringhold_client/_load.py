"""One call of `get_or_load`: its arguments, its loader, and the item that holds its result."""

import contextvars
import functools
from collections.abc import Callable, Hashable, Mapping
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from ._encoding import Backend, Metadata, Slot, Strategy, decode_json, decode_value, encode_json, encode_value, given, item_options
from ._obstacles import Obstacle, response_states
from ._results.codecs import Codec, Misfit
from ._results.unset_fields import pack, restore_unset, unpack
from ._variants import Variant

_FORMAT, _UNSET = "ringhold_format", "ringhold_unset"
_PACKED = {_FORMAT: "serializer", _UNSET: True}
"""Marks a value that holds its own record of unset fields. With this format, earlier clients of both languages take it for a miss."""
_METADATA_BYTES_MAX = 16_000
"""Leaves room below the routers' limit for the mark of a failed refresh."""
_enclosing = contextvars.ContextVar[tuple["Load", ...]]("ringhold_loads", default=())
"""The loads whose loaders have led to the code that is running."""


class ForeignItem(Exception):
    """An item is not a result of this call, although it has its key."""

    def __init__(self, reason: str, item: Mapping[str, Any]) -> None:
        super().__init__(reason)
        self.version: str | None = item.get("version")
        """None if the item was never stored."""


class OtherVariant(ForeignItem):
    """The key holds the result of another variant. `load` keeps this call's result under a second key, so that neither evicts the other."""

    def __init__(self, load: "Load", item: Mapping[str, Any]) -> None:
        super().__init__("it was loaded for another variant of the call", item)
        self.load = load


@dataclass(slots=True)
class Settings:
    """The arguments that all calls of a cached function share."""

    ttl: int
    stale_ttl: int
    lease: int
    codec: Codec
    backend: Backend | None
    strategy: Strategy | None
    metadata: Metadata | None

    def __post_init__(self) -> None:
        are_whole = isinstance(self.ttl, int) and isinstance(self.stale_ttl, int) and isinstance(self.lease, int)
        if not are_whole or self.ttl < 0 or self.stale_ttl < 0 or not 1 <= self.lease <= 3600:
            raise ValueError("ttl and stale_ttl must be whole seconds from 0, and lease from 1 to 3600")
        if self.metadata is not None:
            # The marks of another item, whose metadata the caller may have copied, would describe this result wrongly.
            own = decode_json(encode_json({**self.metadata}, errors="backslashreplace"))
            self.metadata = {name: value for name, value in own.items() if not name.startswith("ringhold_")}


class Loaded(NamedTuple):
    result: Any
    """What later callers get too, such as a list in place of a tuple. A result that cannot be encoded is left as it is."""
    content: bytes = b""
    """The body of `set`, unless there is an obstacle."""
    obstacle: Obstacle | None = None


@dataclass(slots=True)
class Load:
    keyspace: Hashable
    name: str
    loader: Callable[[], Any]
    is_async: bool
    settings: Settings
    tags: list[str]
    variant: Variant | None = None
    obstacle: Obstacle | None = None
    """Why the call has no usable key, and therefore no name."""
    is_running: bool = False

    @property
    def function(self) -> tuple[str, object]:
        """The name of the function that loads, and what tells it from other lambdas."""
        function = self.loader.func if isinstance(self.loader, functools.partial) else self.loader
        name = getattr(function, "__qualname__", type(function).__name__)
        return f"{getattr(function, '__module__', None)}.{name}", getattr(function, "__code__", None)

    @property
    def slot(self) -> Slot:
        return self.name, self.settings.backend

    def is_nested(self) -> bool:
        """Whether the call comes from a loader of its own item, whose lease it would wait for in vain."""
        return bool(_enclosing.get()) and self.settings.backend in self._enclosing_backends()

    def may_be_nested(self) -> bool:
        """Whether that depends on which backend is the default one, which only the cluster knows."""
        return any(None in (backend, self.settings.backend) for backend in self._enclosing_backends())

    def _enclosing_backends(self) -> list[Backend | None]:
        loads = _enclosing.get()
        return [one.settings.backend for one in loads if one.is_running and one.name == self.name and one.keyspace == self.keyspace]

    async def run(self) -> Loaded:
        """Calls the loader, and encodes its result. Only the loader's own errors are raised."""
        arguments = (*self.loader.args, *self.loader.keywords.values()) if isinstance(self.loader, functools.partial) else ()
        responses = response_states(arguments)
        self.is_running, token = True, _enclosing.set((*_enclosing.get(), self))
        try:
            value = await self.loader() if self.is_async else self.loader()
        finally:
            self.is_running = False
            _enclosing.reset(token)
        if self.obstacle:
            return Loaded(value, obstacle=self.obstacle)
        if responses != response_states(arguments):
            return Loaded(value, obstacle=Obstacle("response", "it changes its Response argument, which a hit would not do"))
        if wrong := [tag for tag in self.tags if not isinstance(tag, str)]:
            return Loaded(value, obstacle=Obstacle("tags", f"one of its tags is a {type(wrong[0]).__name__}"))
        try:
            return self._encode(value)
        except Exception as error:  # noqa: BLE001
            return Loaded(value, obstacle=Obstacle("type", _cause(value, error)))

    def _encode(self, value: object) -> Loaded:
        settings = self.settings
        data, form = settings.codec.encode(value)
        options = item_options(settings.ttl, settings.stale_ttl, self.tags, settings.backend, settings.strategy, settings.metadata)
        item: dict[str, Any] = {"key": self.name} | encode_value(data) | options
        marks = given(**{_FORMAT: form, _UNSET: settings.codec.unset_fields(value, form)})
        if self.variant:
            marks |= self.variant.metadata()
        if marks:
            item["metadata"] = item.get("metadata", {}) | marks
        if _UNSET in marks and len(encode_json(item["metadata"], errors="backslashreplace")) > _METADATA_BYTES_MAX:
            item |= encode_value(pack(data, marks[_UNSET]))
            marks = item["metadata"] = item["metadata"] | _PACKED
        # The cache refuses a lone surrogate, but the caller still gets the result.
        content = encode_json(item, errors="backslashreplace")
        return Loaded(self._decode(decode_json(content), marks), content)

    def _decode(self, item: Mapping[str, Any], marks: Mapping[str, Any]) -> Any:
        data, form, unset = decode_value(item), marks.get(_FORMAT), marks.get(_UNSET)
        if unset is True:
            (data, unset), form = unpack(data), "model"
        value = self.settings.codec.decode(data, form)
        if unset:
            restore_unset(value, unset)
        return value

    def result(self, item: Mapping[str, Any]) -> Any:
        """Decodes an item that another call has loaded. Raises `ForeignItem`."""
        if self.variant and not self.variant.owns(item):
            if second_key := self.variant.second_key(self.name, item):
                raise OtherVariant(replace(self, name=second_key, variant=None), item)
            raise ForeignItem("it may have been loaded for another variant of the call", item)
        try:
            return self._decode(item, item.get("metadata") or {})
        except Exception as error:
            # The messages of serializers and validators may quote the value, which does not belong in a log.
            raise ForeignItem(f"it has another format or type ({type(error).__name__})", item) from error


def _cause(value: object, error: Exception) -> str:
    """Repeats only the messages that name a type. Those of serializers and validators may quote the value."""
    if isinstance(error, Misfit):
        return str(error)
    detail = str(error) if str(error).endswith(" is not JSON serializable") and str(error).startswith("Object of type ") else None
    return f"this {type(value).__name__} cannot be encoded ({detail or type(error).__name__})"
