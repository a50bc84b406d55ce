"""Picks the format in which a result is stored.

An item's metadata names its *format*: `serializer`, `model` (restored from the annotation) or `json` (not converted). An item without a
format is plain JSON or bytes, as `set` stores them.
"""

from typing import Any, NamedTuple, Protocol

from .._encoding import decode_json, encode_json
from .._keys.code import fingerprint
from .annotations import exceeds_json, has_model
from .converters import converter_of
from .plans import Misfit, plan_of
from .values import dump, is_json


class Serializer(Protocol):
    """Converts the results that JSON cannot hold. The module `pickle` is one."""

    def dumps(self, value: Any, /) -> Any:
        """Returns bytes or a JSON value."""

    def loads(self, data: Any, /) -> Any:
        """Gets what `dumps` has returned."""


class Encoded(NamedTuple):
    data: object
    """Bytes or a JSON value."""
    form: str | None
    plan: object = None


class Codec:
    """Stores bytes, and JSON values with dates, tuples and keys other than text."""

    fingerprint = ""
    """Tells one serializer from another."""
    _forms: tuple[str | None, ...] = (None,)
    """The formats that are tried for a result, in this order. The first is that of plain JSON."""

    def encode(self, value: object) -> Encoded:
        """Raises an exception of any type if the value would not come back as it is."""
        if type(value) is bytes or is_json(value):
            return Encoded(value, self._forms[0])
        data = decode_json(encode_json(dump(value), errors="backslashreplace"))
        errors = []
        for form in self._forms:
            try:
                return Encoded(data, form, plan_of(value, self.decode(data, form)))
            except Exception as error:  # noqa: BLE001
                errors.append(error)
        raise errors[-1]

    def decode(self, data: Any, form: str | None) -> Any:
        """Raises an exception of any type if the data is not a result."""
        _expect(form, None, "json")
        return data


PLAIN = Codec()


class SerializerCodec(Codec):
    def __init__(self, serializer: Serializer) -> None:
        if not all(callable(getattr(serializer, name, None)) for name in ("dumps", "loads")):
            raise TypeError("a serializer needs the methods dumps and loads")
        self._serializer, self.fingerprint = serializer, fingerprint(serializer.dumps, serializer.loads)

    def encode(self, value: object) -> Encoded:
        return Encoded(self._serializer.dumps(value), "serializer")

    def decode(self, data: Any, form: str | None) -> Any:
        _expect(form, "serializer")
        return self._serializer.loads(data)


class _ModelCodec(Codec):
    # A function may return plain JSON in spite of its annotation, such as a dictionary that a web framework converts later.
    _forms = ("json", "model")

    def __init__(self, annotation: Any, owner: object) -> None:
        self._annotation, self._convert = annotation, converter_of(annotation, owner)

    def decode(self, data: Any, form: str | None) -> Any:
        _expect(form, "model", "json")
        try:
            return self._convert(data) if form == "model" else data
        except Exception as error:
            raise Misfit(f"it does not fit its annotation {self._annotation} ({type(error).__name__})") from error


class _TypedCodec(_ModelCodec):
    """Serves annotations without models, such as `dict[int, float]`. It also takes what `set` has stored."""

    def __init__(self, annotation: Any, owner: object) -> None:
        super().__init__(annotation, owner)
        # What `set` has stored has never been a date or bytes, even if its text looks like one.
        self._convert_plain = converter_of(annotation, owner, is_plain=True)

    def decode(self, data: Any, form: str | None) -> Any:
        if form:
            return super().decode(data, form)
        try:
            return self._convert_plain(data)
        except Exception:  # noqa: BLE001
            return data


def codec_of(annotation: Any, owner: object) -> Codec:
    """Returns the codec for a return annotation. One that cannot be inspected is ignored."""
    try:
        if has_model(annotation, owner):
            return _ModelCodec(annotation, owner)
        return _TypedCodec(annotation, owner) if exceeds_json(annotation, owner) else PLAIN
    except Exception:  # noqa: BLE001
        return PLAIN


def _expect(form: str | None, *known: str | None) -> None:
    if form not in known:
        raise ValueError(f"it was stored in another format ({form or 'plain'})")
