"""Picks the format in which a result is stored.

An item's metadata names its *format* unless it is plain JSON or bytes. A deployment that changes a function's result type or serializer
finds the old items under the same keys, and must not take them for results.

The formats are `serializer`, `model` (restored from the annotation), `keys` (only dictionary keys are restored) and `json` (nothing is).
"""

import inspect
import typing
from collections.abc import Callable
from typing import Any, Protocol

from .._encoding import decode_json, decode_value, encode_json, encode_value
from .._keys.names import signature_of
from .annotations import exceeds_json, has_model
from .converters import converter_of
from .dictionary_keys import KeyRestorer
from .unset_fields import describe_unset
from .values import difference, dump


class Serializer(Protocol):
    """Converts the results that JSON cannot hold. The module `pickle` is one."""

    def dumps(self, value: Any, /) -> Any:
        """Returns bytes or a JSON value."""

    def loads(self, data: Any, /) -> Any:
        """Gets what `dumps` has returned."""


class Misfit(TypeError):
    """A result would not come back as it is. The message quotes no value."""


class Codec:
    """Stores bytes and JSON values as they are."""

    def encode(self, value: object) -> tuple[object, str | None]:
        """Returns bytes or a JSON value, and its format. Raises an exception of any type if it cannot."""
        return value, None

    def decode(self, data: Any, form: str | None) -> Any:
        """Raises an exception of any type if the data is not a result."""
        if form:
            _expect(form, "json", "keys")
        return data

    def unset_fields(self, value: object, form: str | None) -> str | None:
        """Returns what `restore_unset` needs, if the value has models that `decode` would mark as completely set."""
        return None


PLAIN = Codec()


class SerializerCodec(Codec):
    def __init__(self, serializer: Serializer) -> None:
        if not all(callable(getattr(serializer, name, None)) for name in ("dumps", "loads")):
            raise TypeError("a serializer needs the methods dumps and loads")
        self._serializer = serializer

    def encode(self, value: object) -> tuple[object, str | None]:
        return self._serializer.dumps(value), "serializer"

    def decode(self, data: Any, form: str | None) -> Any:
        _expect(form, "serializer")
        return self._serializer.loads(data)


class _ModelCodec(Codec):
    def __init__(self, annotation: Any, owner: object) -> None:
        self._annotation = annotation
        self._convert, self._keys = converter_of(annotation, owner), KeyRestorer(annotation)

    def encode(self, value: object) -> tuple[object, str | None]:
        try:
            return self._dump(value), "model"
        except TypeError:
            # A function may return plain JSON in spite of its annotation, such as a dictionary that a web framework converts later.
            # A framework reads a named tuple by its attributes, which a list lacks.
            if _is_plain(value) and not _has_named_tuple(value):
                return value, self._best_format(value, "json", "keys")
            raise

    def decode(self, data: Any, form: str | None) -> Any:
        _expect(form, "model", "json", "keys")
        if form == "keys":
            return self._keys.restore(data)
        return self._convert(data) if form == "model" else data

    def unset_fields(self, value: object, form: str | None) -> str | None:
        return describe_unset(value) if form == "model" else None

    def _best_format(self, value: object, *forms: str | None) -> str | None:
        """Returns the first format in which a JSON value comes back equal, or else one that keeps as many of its keys as is safe."""
        data = decode_value(decode_json(encode_json(encode_value(value), errors="backslashreplace")))
        for form in forms:
            if self.decode(data, form) == value:
                return form
        restored = self.decode(data, "keys")
        return "json" if restored == data or difference(value, restored) else "keys"

    def _dump(self, value: object) -> object:
        """Restores the value once, so that one that would come back changed is never stored."""
        try:
            data = decode_json(encode_json(encode_value(dump(value))["value"], errors="backslashreplace"))
            lost = difference(value, self.decode(data, "model"))
        except Exception as error:
            raise Misfit(f"it does not fit its annotation {self._annotation} ({type(error).__name__})") from error
        if lost:
            raise Misfit(f"with the annotation {self._annotation}, the cache would lose {lost}")
        return data


class _TypedCodec(_ModelCodec):
    """Serves annotations without models, such as `dict[int, float]`.

    A result that JSON can hold is stored as plain JSON, so earlier releases, `set` and `get_or_load` can share its item.
    """

    def __init__(self, annotation: Any, owner: object) -> None:
        super().__init__(annotation, owner)
        # A plain item has never been a date or bytes, even if its text looks like one.
        self._convert_plain = converter_of(annotation, owner, is_plain=True)

    def encode(self, value: object) -> tuple[object, str | None]:
        if isinstance(value, bytes | bytearray | memoryview):
            return value, None
        return (value, self._best_format(value, None, "json", "keys")) if _is_plain(value) else (self._dump(value), "model")

    def decode(self, data: Any, form: str | None) -> Any:
        if form:
            return super().decode(data, form)
        try:
            return self._convert_plain(data)
        except Exception:  # noqa: BLE001
            return data


def codec_of(function: Callable[..., Any]) -> Codec:
    """Returns the codec for a function's return annotation. One that cannot be resolved is ignored."""
    scope = getattr(inspect.unwrap(function), "__globals__", {})
    owner = scope.get(getattr(function, "__qualname__", "").rpartition(".")[0])
    try:
        annotation = _resolve(signature_of(function).return_annotation, scope)
        if has_model(annotation, owner):
            return _ModelCodec(annotation, owner)
        return _TypedCodec(annotation, owner) if exceeds_json(annotation, owner) else PLAIN
    except Exception:  # noqa: BLE001
        return PLAIN


def _resolve(annotation: object, scope: dict[str, Any]) -> Any:
    """An unknown name, such as one imported only for type checkers, counts as `Any`."""

    def holder() -> None: ...

    holder.__annotations__ = {"return": annotation}
    try:
        return typing.get_type_hints(holder, scope, {})["return"]
    except NameError as error:
        if not error.name or error.name in scope:
            raise
        return _resolve(annotation, scope | {error.name: Any})


def _is_plain(value: object) -> bool:
    try:
        encode_json(encode_value(value), errors="backslashreplace")
    except TypeError:
        return False
    return True


def _has_named_tuple(value: object) -> bool:
    if isinstance(value, dict):
        return any(map(_has_named_tuple, value.values()))
    return isinstance(value, list | tuple) and (hasattr(value, "_fields") or any(map(_has_named_tuple, value)))


def _expect(form: str | None, *known: str | None) -> None:
    if form not in known:
        raise ValueError(f"it was stored in another format ({form or 'plain'})")
