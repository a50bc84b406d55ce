"""Writes dataclasses, Pydantic models and other types as JSON values."""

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

from .._encoding import encode_json
from .._keys.description import is_pydantic

_JSON_SCALARS = {str, int, float, bool, type(None)}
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


def is_json(value: Any) -> bool:
    """Whether JSON holds a value as it is. This is several times faster than a comparison with its decoded form."""
    if type(value) is dict and {str}.issuperset(map(type, value)):
        value = value.values()
    elif type(value) is not list:
        return type(value) in _JSON_SCALARS
    return all(is_json(item) for item in value if type(item) not in _JSON_SCALARS)


def dump(value: Any) -> Any:
    model: Any = type(value)
    if model in _JSON_SCALARS:
        return value
    if is_pydantic(model):
        return value.model_dump(mode="json", by_alias=not reads_names(model), round_trip=True)
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: dump(getattr(value, field.name)) for field in dataclasses.fields(value)}
    if isinstance(value, enum.Enum):
        return dump(value.value)
    if isinstance(value, dict):
        return {_dump_key(name): dump(item) for name, item in value.items()}
    if isinstance(value, list | tuple | set | frozenset):
        return [dump(item) for item in value]
    return next((write(value) for kind, (write, *_) in TEXTS.items() if isinstance(value, kind)), value)


def _dump_key(key: Any) -> str:
    return name if isinstance(name := dump(key), str) else encode_json(name).decode()


@functools.lru_cache(maxsize=1024)
def reads_names(model: Any) -> bool:
    """Before version 2.11, Pydantic reads only aliases, which may differ from those that it writes."""
    return "by_name" in inspect.signature(model.model_validate_json).parameters
