"""Writes dataclasses, Pydantic models and other types as JSON values, and checks that they come back unchanged."""

import base64
import dataclasses
import datetime
import decimal
import enum
import functools
import inspect
import pathlib
import uuid
from collections.abc import Callable
from typing import Any

from .._keys.description import hidden_state, is_pydantic

TEXTS: dict[Any, tuple[Callable[[Any], Any], Callable[[Any], Any], list[type]]] = {
    datetime.datetime: (datetime.datetime.isoformat, datetime.datetime.fromisoformat, [str]),
    datetime.date: (datetime.date.isoformat, datetime.date.fromisoformat, [str]),
    datetime.time: (datetime.time.isoformat, datetime.time.fromisoformat, [str]),
    datetime.timedelta: (datetime.timedelta.total_seconds, lambda seconds: datetime.timedelta(seconds=seconds), [int, float]),
    decimal.Decimal: (str, decimal.Decimal, [str, int, float]),
    uuid.UUID: (str, uuid.UUID, [str]),
    pathlib.Path: (str, pathlib.Path, [str]),
    bytes: (lambda data: base64.b64encode(data).decode(), lambda text: base64.b64decode(text, validate=True), [str]),
}
"""How to write and read the types that JSON lacks, and from which types of data. A subclass comes before its base class."""


def dump(value: Any) -> Any:
    model: Any = type(value)
    if is_pydantic(model):
        return value.model_dump(mode="json", by_alias=not reads_names(model), round_trip=True)
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: dump(getattr(value, field.name)) for field in dataclasses.fields(value)}
    if isinstance(value, enum.Enum):
        return dump(value.value)
    if isinstance(value, dict):
        return {dump(name): dump(item) for name, item in value.items()}
    if isinstance(value, list | tuple | set | frozenset):
        return [dump(item) for item in value]
    return next((write(value) for kind, (write, *_) in TEXTS.items() if isinstance(value, kind)), value)


def difference(value: Any, restored: Any) -> str | None:
    """Names a part of a value that `dump` and a converter do not bring back as it was, if there is one."""
    name = type(value).__name__
    # JSON has always turned tuples into lists.
    if isinstance(value, list | tuple) and type(restored) in (list, tuple, type(value)):
        pairs = list(zip(value, restored, strict=True))
    elif isinstance(value, dict) and isinstance(restored, dict):
        if len(value) != len(restored):
            return f"a key of a {name}"
        keys = [(one, other) for one, other in zip(value, restored, strict=True) if not (type(one) in (int, float) and other == str(one))]
        pairs = [*keys, *zip(value.values(), restored.values(), strict=True)]
    elif type(value) is not type(restored):
        return None if isinstance(value, int | float) and value == restored else f"a {name} that is not annotated as one"
    elif is_pydantic(type(value)):
        fields = dict(restored)
        pairs = [(item, fields.get(field)) for field, item in value] + [(value.__pydantic_private__, restored.__pydantic_private__)]
    elif dataclasses.is_dataclass(value):
        if lost := hidden_state(value):
            return f"the attribute {name}.{next(iter(lost))}, which is not a field"
        pairs = [(getattr(value, field.name), getattr(restored, field.name)) for field in dataclasses.fields(value)]
    else:
        # In the hour that a change of clocks repeats, a time never equals one of another zone.
        return None if value == restored or (isinstance(value, datetime.datetime) and dump(value) == dump(restored)) else f"a {name}"
    return next(filter(None, (difference(*pair) for pair in pairs)), None)


@functools.lru_cache(maxsize=1024)
def reads_names(model: Any) -> bool:
    """Before version 2.11, Pydantic reads only aliases, which may differ from those that it writes."""
    return "by_name" in inspect.signature(model.model_validate_json).parameters
