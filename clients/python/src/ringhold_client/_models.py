"""Converts dataclasses, Pydantic models and other types to JSON values, and restores them from a type annotation. Pydantic is never imported."""

import base64
import collections.abc
import dataclasses
import datetime
import decimal
import enum
import functools
import inspect
import json
import pathlib
import types
import typing
import uuid
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from ._keys.description import hidden_state, is_pydantic

_TEXTS: dict[Any, tuple[Callable[[Any], Any], Callable[[Any], Any]]] = {
    datetime.datetime: (datetime.datetime.isoformat, datetime.datetime.fromisoformat),
    datetime.date: (datetime.date.isoformat, datetime.date.fromisoformat),
    datetime.time: (datetime.time.isoformat, datetime.time.fromisoformat),
    datetime.timedelta: (datetime.timedelta.total_seconds, lambda seconds: datetime.timedelta(seconds=seconds)),
    decimal.Decimal: (str, decimal.Decimal),
    uuid.UUID: (str, uuid.UUID),
    pathlib.Path: (str, pathlib.Path),
    bytes: (lambda data: base64.b64encode(data).decode(), lambda text: base64.b64decode(text, validate=True)),
}
"""How to write and read the types that JSON lacks. A subclass comes before its base class."""
_SEQUENCES = {list: list, set: set, frozenset: frozenset, collections.abc.Set: set}
_SEQUENCES |= dict.fromkeys([collections.abc.Sequence, collections.abc.Collection, collections.abc.Iterable], list)
_DICTIONARIES = (collections.Counter, collections.OrderedDict)
"""The subclasses of `dict` that are restored. A `defaultdict` is not, because its annotation does not name its factory."""
_MAPPINGS = (dict, collections.abc.Mapping, collections.abc.MutableMapping, collections.defaultdict, *_DICTIONARIES)


def has_model(annotation: Any, owner: object, seen: tuple[Any, ...] = ()) -> bool:
    """Whether an annotation names a dataclass or a Pydantic model at any depth. `owner` is the class that `Self` stands for."""
    return any(is_pydantic(kind) or dataclasses.is_dataclass(kind) for kind, _ in _named_types(annotation, owner))


def exceeds_json(annotation: Any, owner: object) -> bool:
    """Whether an annotation names another type that JSON lacks and `restore` knows, or dictionary keys other than text."""
    return any(
        kind in (*_TEXTS, *_DICTIONARIES, set, frozenset, collections.abc.Set)
        or (isinstance(kind, type) and issubclass(kind, tuple | enum.Enum))
        or (kind in _MAPPINGS and args and args[0] not in (str, Any))
        for kind, args in _named_types(annotation, owner)
    )


def _named_types(annotation: Any, owner: object, seen: tuple[Any, ...] = ()) -> Iterator[tuple[Any, tuple[Any, ...]]]:
    kind: Any = owner if annotation is typing.Self else typing.get_origin(annotation) or annotation
    yield kind, typing.get_args(annotation)
    if annotation in seen:
        return
    inner = [getattr(kind, name) for name in ("__value__", "__supertype__") if hasattr(kind, name)]
    if _is_typed_dict(kind) or _is_named_tuple(kind):
        inner += _hints(kind).values()
    for one in (*typing.get_args(annotation), *inner):
        yield from _named_types(one, owner, (*seen, annotation))


def dump(value: Any) -> Any:
    model: Any = type(value)
    if is_pydantic(model):
        return value.model_dump(mode="json", by_alias=not _reads_names(model), round_trip=True)
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: dump(getattr(value, field.name)) for field in dataclasses.fields(value)}
    if isinstance(value, enum.Enum):
        return dump(value.value)
    if isinstance(value, dict):
        return {dump(name): dump(item) for name, item in value.items()}
    if isinstance(value, list | tuple | set | frozenset):
        return [dump(item) for item in value]
    return next((write(value) for kind, (write, _) in _TEXTS.items() if isinstance(value, kind)), value)


def restore(data: Any, annotation: Any, variables: Mapping[Any, Any]) -> Any:
    """Raises an exception of any type if the data does not fit. `variables` has the values of the type variables."""
    if isinstance(annotation, typing.TypeVar) or annotation is typing.Self:
        return restore(data, *variables.get(annotation, (Any, {})))
    kind, args = typing.get_origin(annotation) or annotation, typing.get_args(annotation)
    if kind in (typing.Union, types.UnionType):
        return _restore_union(data, args, variables)
    if kind in (typing.Annotated, typing.Final):
        return restore(data, args[0], variables)
    if kind is typing.Literal:
        return {json.dumps(dump(one)): one for one in args}[json.dumps(data)]
    own = {name: (one, variables) for name, one in zip(getattr(kind, "__parameters__", ()), args, strict=False)}
    if alias := getattr(kind, "__value__", None) or getattr(kind, "__supertype__", None):
        return restore(data, alias, own)
    if is_pydantic(kind):
        return kind.model_validate_json(json.dumps(data), **({"by_alias": False, "by_name": True} if _reads_names(kind) else {}))
    if dataclasses.is_dataclass(kind) or _is_typed_dict(kind) or _is_named_tuple(kind):
        return _restore_record(data, kind, own | {typing.Self: (annotation, variables)})
    if isinstance(kind, enum.EnumType):
        return kind(tuple(data) if isinstance(data, list) else data)
    if kind in _TEXTS:
        return _TEXTS[kind][1](data)
    return _restore_builtin(data, kind, args, variables)


def restore_keys(data: Any, annotation: Any) -> Any:
    """Restores only the keys of dictionaries, in data that need not fit. Unlike `restore`, it prefers a number to text."""
    kind, args = typing.get_origin(annotation) or annotation, typing.get_args(annotation)
    if kind in (typing.Union, types.UnionType):
        return functools.reduce(restore_keys, args, data)
    if alias := getattr(kind, "__value__", None) or getattr(kind, "__supertype__", None):
        return restore_keys(data, alias)
    if isinstance(data, dict) and _is_typed_dict(kind):
        return {name: restore_keys(item, _hints(kind).get(name)) for name, item in data.items()}
    if isinstance(data, dict) and kind in _MAPPINGS:
        names, items = (*args, Any, Any)[:2]
        return {name if names in (str, Any) else _parse_key(name): restore_keys(item, items) for name, item in data.items()}
    if isinstance(data, list) and args:
        is_fixed = kind is tuple and len(args) == len(data) and args[-1] is not ...
        return [restore_keys(item, args[at if is_fixed else 0]) for at, item in enumerate(data)]
    return data


def difference(value: Any, restored: Any) -> str | None:
    """Names a part of a value that `dump` and `restore` do not bring back as it was, if there is one."""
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


def _restore_union(data: Any, options: tuple[Any, ...], variables: Mapping[Any, Any]) -> Any:
    """Takes the first option that fits and drops nothing."""
    for option in options:
        try:
            value = restore(data, option, variables)
        except Exception:  # noqa: BLE001, S112
            continue
        if not (is_pydantic(option) and isinstance(data, dict)) or dump(value).keys() >= data.keys():
            return value
    raise ValueError(f"a {type(data).__name__} fits none of {options}")


def _restore_record(data: Any, kind: Any, variables: Mapping[Any, Any]) -> Any:
    hints = _hints(kind)
    if _is_named_tuple(kind):
        return kind(*(restore(item, hints.get(name, Any), variables) for name, item in zip(kind._fields, _expect(data, list), strict=True)))
    values = {name: restore(item, hints.get(name, Any), variables) for name, item in _expect(data, dict).items()}
    if _is_typed_dict(kind):
        return values
    if values.keys() != {field.name for field in dataclasses.fields(kind)}:
        raise ValueError(f"the fields are not those of {kind.__name__}")
    # As with pickle, `__init__` is not called, because `__post_init__` has done its work on these values already.
    record = object.__new__(kind)
    for name, value in values.items():
        object.__setattr__(record, name, value)
    return record


def _restore_builtin(data: Any, kind: Any, args: tuple[Any, ...], variables: Mapping[Any, Any]) -> Any:
    if kind is tuple and args and args[-1] is not ...:
        return tuple(restore(item, one, variables) for item, one in zip(_expect(data, list), args, strict=True))
    if kind is tuple or kind in _SEQUENCES:
        return _SEQUENCES.get(kind, tuple)(restore(item, args[0] if args else Any, variables) for item in _expect(data, list))
    if kind in _MAPPINGS:
        names, items = (*args, Any, Any)[:2]
        entries = {_restore_key(name, names, variables): restore(item, items, variables) for name, item in _expect(data, dict).items()}
        return kind(entries) if kind in _DICTIONARIES else entries
    if kind in (str, bool, int, float, type(None)):
        return _expect(data, int | float if kind in (int, float) else kind)
    return data


def _restore_key(name: str, annotation: Any, variables: Mapping[Any, Any]) -> Any:
    try:
        return restore(name, annotation, variables)
    except (ValueError, LookupError):
        # JSON has turned a number into text.
        return restore(json.loads(name), annotation, variables)


def _parse_key(name: Any) -> Any:
    """Returns the number, boolean or None that JSON writes as this key, or else the key."""
    try:
        parsed = json.loads(name)
        return parsed if isinstance(parsed, int | float | None) and json.dumps(parsed, allow_nan=False) == name else name
    except (ValueError, TypeError):
        return name


def _expect(data: Any, kind: Any) -> Any:
    if not isinstance(data, kind):
        raise ValueError(f"a {type(data).__name__} is annotated as {getattr(kind, '__name__', kind)}")  # noqa: TRY004
    return data


@functools.lru_cache(maxsize=1024)
def _hints(kind: type) -> dict[str, Any]:
    """A field whose annotation cannot be resolved, such as one imported only for type checkers, counts as `Any`."""
    hints: dict[str, Any] = {}
    for base in reversed(kind.__mro__):
        for name, annotation in getattr(base, "__annotations__", {}).items():
            holder = type(base.__name__, (), {"__annotations__": {name: annotation}, "__module__": base.__module__})
            names = {base.__name__: base, **{one.__name__: one for one in getattr(base, "__type_params__", ())}}
            try:
                hints |= typing.get_type_hints(
                    holder, localns=names | {key: one for key, one in vars(base).items() if isinstance(one, type)}
                )
            except (NameError, TypeError, AttributeError):
                hints[name] = Any
    return hints


@functools.lru_cache(maxsize=1024)
def _reads_names(model: Any) -> bool:
    """Before version 2.11, Pydantic reads only aliases, which may differ from those that it writes."""
    return "by_name" in inspect.signature(model.model_validate_json).parameters


def _is_typed_dict(kind: Any) -> bool:
    """Also true for the `TypedDict` of `typing_extensions`, which Pydantic requires before Python 3.12."""
    return isinstance(kind, type) and issubclass(kind, dict) and hasattr(kind, "__required_keys__")


def _is_named_tuple(kind: Any) -> bool:
    return isinstance(kind, type) and issubclass(kind, tuple) and hasattr(kind, "_fields")
