"""One call of `get_or_load`: its arguments, its loader, and the item that holds its result."""

import base64
import contextlib
import contextvars
import functools
import zlib
from collections.abc import Callable, Hashable, Mapping
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from ._encoding import Backend, Metadata, Slot, Strategy, decode_json, decode_value, encode_json, encode_value, given, item_options
from ._obstacles import Obstacle, response_states
from ._results.codecs import Codec
from ._results.plans import Misfit, repair
from ._variants import FORMAT, Variant, second_key

_PLAN = "ringhold_plan"
_GUARD = "+"
"""Ends the format of a result that is right only for a reader that knows its plan or its variant. Others take it for another format."""
_METADATA_BYTES_MAX = 16_384
_enclosing = contextvars.ContextVar[tuple["Load", ...]]("ringhold_loads", default=())
"""The loads whose loaders have led to the code that is running."""


class ForeignItem(Exception):
    """An item is not a result of this call, although it has its key. `load` keeps the result under a second key, so that both stay."""

    def __init__(self, load: "Load") -> None:
        super().__init__()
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
    """A copy, as later callers get it. A result that cannot be encoded is left as it is."""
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
    first: tuple["Load", Mapping[str, Any]] | None = None
    """If `name` is a second key, the load that has found a foreign item, and that item."""
    generation: str | None = None
    """The generation that the result continues, if it is a refresh."""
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

    @property
    def _key(self) -> str:
        return self.first[0]._key if self.first else self.name

    def is_nested(self) -> bool:
        """Whether the call comes from a loader of its own item, whose lease it would wait for in vain."""
        return bool(_enclosing.get()) and self.settings.backend in self._enclosing_backends()

    def may_be_nested(self) -> bool:
        """Whether that depends on which backend is the default one, which only the cluster knows."""
        return any(None in (backend, self.settings.backend) for backend in self._enclosing_backends())

    def _enclosing_backends(self) -> list[Backend | None]:
        loads = _enclosing.get()
        return [one.settings.backend for one in loads if one.is_running and one._key == self._key and one.keyspace == self.keyspace]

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
        data, form, plan = settings.codec.encode(value)
        options = item_options(settings.ttl, settings.stale_ttl, self.tags, settings.backend, settings.strategy, settings.metadata)
        item: dict[str, Any] = {"key": self.name} | encode_value(data) | options
        is_guarded = plan or (self.variant and self.variant.is_required)
        marks = given(**{FORMAT: (form or "json") + _GUARD if is_guarded else form, _PLAN: plan and _pack(plan)})
        if self.variant:
            marks |= self.variant.metadata(self.generation)
        if marks:
            item["metadata"] = item.get("metadata", {}) | marks
        if plan and len(encode_json(item["metadata"], errors="backslashreplace")) > _METADATA_BYTES_MAX:
            raise Misfit("the record of its types does not fit into 16 KiB of metadata")
        # The cache refuses a lone surrogate, but the caller still gets the result.
        content = encode_json(item, errors="backslashreplace")
        return Loaded(self._decode(decode_json(content)), content)

    def _decode(self, item: Mapping[str, Any]) -> Any:
        marks = item.get("metadata") or {}
        data, form, plan = decode_value(item), marks.get(FORMAT), marks.get(_PLAN)
        return repair(self.settings.codec.decode(data, form and form.removesuffix(_GUARD)), plan and _unpack(plan))

    def result(self, item: Mapping[str, Any]) -> Any:
        """Decodes an item that another call has loaded. Raises `ForeignItem`."""
        if not self.variant or self.variant.owns(item):
            with contextlib.suppress(Exception):
                return self._decode(item)
        # An item that was never stored is in nobody's way.
        if "version" not in item:
            raise ForeignItem(self)
        raise ForeignItem(replace(self, name=second_key(self.name, item, self.variant), variant=None, first=(self, item)))


def _pack(plan: object) -> str:
    return base64.b64encode(zlib.compress(encode_json(plan, errors="backslashreplace"))).decode()


def _unpack(text: str) -> Any:
    return decode_json(zlib.decompress(base64.b64decode(text)))


def _cause(value: object, error: Exception) -> str:
    """Repeats only the messages that name a type. Those of serializers and validators may quote the value."""
    if isinstance(error, Misfit):
        return str(error)
    detail = str(error) if str(error).endswith(" is not JSON serializable") and str(error).startswith("Object of type ") else None
    return f"this {type(value).__name__} cannot be encoded ({detail or type(error).__name__})"
