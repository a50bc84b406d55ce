"""Restores values from JSON data and a type annotation.

An annotation is inspected once and turned into nested functions, so that a hit costs little more than a conversion by hand.
"""

import collections.abc
import dataclasses
import enum
import importlib
import inspect
import types
import typing
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, TypeAlias

from .._encoding import decode_json, encode_json
from .._keys.description import is_pydantic
from .annotations import DICTIONARIES, MAPPINGS, alias_of, hints_of, is_named_tuple, is_typed_dict
from .values import TEXTS, dump, reads_names

Convert: TypeAlias = Callable[[Any], Any]
Variables: TypeAlias = Mapping[Any, "Converter"]
"""What the type variables and `Self` stand for."""

_NUMBERS = frozenset[type]([int, float, bool])
_TEXT, _LIST, _DICT, _NONE = (frozenset[type]([kind]) for kind in (str, list, dict, type(None)))
_JSON = _NUMBERS | _TEXT | _LIST | _DICT | _NONE
_SCALARS = {str: _TEXT, bool: frozenset[type]([bool]), int: _NUMBERS, float: _NUMBERS, type(None): _NONE}
_SEQUENCES: dict[Any, Any] = {list: list, tuple: tuple, set: set, frozenset: frozenset, collections.abc.Set: set}
_SEQUENCES |= dict.fromkeys([collections.abc.Sequence, collections.abc.Collection, collections.abc.Iterable], list)
_SHAPES_MAX = 64
"""Bounds what a model in a union remembers about the field names that it has seen."""


class Converter(NamedTuple):
    convert: Convert
    """Returns the value, and never changes the data. Raises an exception of any type if the data does not fit."""
    accepts: frozenset[type]
    """The types of data that may fit."""
    passes: frozenset[type] = frozenset()
    """The types of data that `convert` returns as they are, so that the call can be skipped."""


_ANY = Converter(lambda data: data, _JSON, _JSON)


class _NotPlain(Exception):
    """The data would become a value that JSON cannot hold. A union does not try its next option then."""


def converter_of(annotation: Any, owner: object, *, is_plain: bool = False) -> Convert:
    """`owner` is the class that `Self` stands for. With `is_plain`, only values that JSON writes as the same data are restored."""
    builder = _Builder(is_plain)
    return builder.build(annotation, {typing.Self: _deferred(lambda: builder.build(owner, {}), _JSON)}).convert


class _Builder:
    def __init__(self, is_plain: bool) -> None:
        self._is_plain = is_plain
        self._named: dict[object, Converter] = {}

    def build(self, annotation: Any, variables: Variables) -> Converter:
        if isinstance(annotation, typing.TypeVar) or annotation is typing.Self:
            return variables.get(annotation, _ANY)
        kind, args = typing.get_origin(annotation) or annotation, typing.get_args(annotation)
        if kind in (typing.Annotated, typing.Final):
            return self.build(args[0], variables)
        if kind is typing.Literal:
            return self._literal(args)
        if kind in (typing.Union, types.UnionType):
            return _union([_model(one, is_option=True) if is_pydantic(one) else self.build(one, variables) for one in args])
        if not isinstance(kind, collections.abc.Hashable):
            return _ANY
        parts = tuple(self.build(one, variables) for one in args if one is not ...)
        if is_pydantic(kind):
            return _model(kind, is_option=False)
        if hasattr(kind, "__supertype__"):
            return self.build(kind.__supertype__, {})
        if alias_of(kind) or dataclasses.is_dataclass(kind) or is_typed_dict(kind) or is_named_tuple(kind):
            return self._recursive(kind, parts)
        if kind is tuple and args and args[-1] is not ...:
            return Converter(_row(parts, tuple), _LIST)
        return self._builtin(kind, *(*parts, _ANY, _ANY)[:2])

    def _recursive(self, kind: Any, parts: tuple[Converter, ...]) -> Converter:
        """A record or an alias may name itself, so its converter is shared, and is built when it is first needed."""
        if known := self._named.get((kind, parts)):
            return known
        variables: dict[Any, Converter] = dict(zip(getattr(kind, "__parameters__", ()), parts, strict=False))
        if alias := alias_of(kind):
            converter = _deferred(lambda: self.build(alias, variables), _JSON)
        else:
            converter = _deferred(lambda: self._record(kind, variables), _LIST if is_named_tuple(kind) else _DICT)
            variables[typing.Self] = converter
        self._named[kind, parts] = converter
        return converter

    def _record(self, kind: Any, variables: Variables) -> Converter:
        fields = {name: self.build(hint, variables) for name, hint in hints_of(kind).items()}
        if is_named_tuple(kind):
            return Converter(_row([fields.get(name, _ANY) for name in kind._fields], lambda values: kind(*values)), _LIST)
        return Converter(_fields(fields) if is_typed_dict(kind) else _dataclass(kind, _fields(fields)), _DICT)

    def _builtin(self, kind: Any, first: Converter, second: Converter) -> Converter:
        if isinstance(kind, enum.EnumType):
            return self._enum(kind)
        if kind in TEXTS:
            _, read, data_types = TEXTS[kind]
            return self._beyond_json(Converter(read, frozenset(data_types)))
        if kind in _SEQUENCES:
            converter = Converter(_sequence(first, _SEQUENCES[kind]), _LIST)
            return converter if _SEQUENCES[kind] in (list, tuple) else self._beyond_json(converter)
        if kind in MAPPINGS:
            return Converter(_mapping(first, second, kind if kind in DICTIONARIES else dict), _DICT)
        return _scalar(_SCALARS[kind]) if kind in _SCALARS else _ANY

    def _beyond_json(self, converter: Converter) -> Converter:
        def refuse(data: Any) -> None:
            converter.convert(data)
            raise _NotPlain

        return Converter(refuse, converter.accepts) if self._is_plain else converter

    def _enum(self, kind: Any) -> Converter:
        members = {member.value: member for member in kind if type(member.value) in (str, int)}
        is_plain = self._is_plain

        def convert(data: Any) -> Any:
            if type(data) is not list and data in members:
                return members[data]
            member = kind(tuple(data) if type(data) is list else data)
            if is_plain and member != data:
                raise _NotPlain
            return member

        kinds = {type(member.value) for member in kind}
        converter = Converter(convert, _TEXT if kinds == {str} else _NUMBERS if kinds == {int} else _JSON - (_NONE - kinds))
        return converter if issubclass(kind, str | int | float) else self._beyond_json(converter)

    def _literal(self, values: tuple[Any, ...]) -> Converter:
        written = [decode_json(encode_json(dump(one))) for one in values]
        table = dict(zip(map(repr, written), values, strict=True))
        converter = Converter(lambda data: table[repr(data)], frozenset(map(type, written)))
        if all(isinstance(one, str | int | None) for one in values) or not self._is_plain:
            return converter

        def convert_plain(data: Any) -> Any:
            if isinstance(value := table[repr(data)], str | int | None):
                return value
            raise _NotPlain

        return Converter(convert_plain, converter.accepts)


def _deferred(build: Callable[[], Converter], accepts: frozenset[type]) -> Converter:
    built: Convert | None = None

    def convert(data: Any) -> Any:
        nonlocal built
        if built is None:
            built = build().convert
        return built(data)

    return Converter(convert, accepts)


def _scalar(kinds: frozenset[type]) -> Converter:
    def convert(data: Any) -> Any:
        if type(data) not in kinds:
            raise _misfit(data)
        return data

    return Converter(convert, kinds, kinds)


def _union(options: list[Converter]) -> Converter:
    """Takes the first option that fits."""
    candidates = {kind: [one for one in options if kind in one.accepts] for kind in _JSON}

    def convert(data: Any) -> Any:
        for option in candidates[type(data)]:
            try:
                return option.convert(data)
            except _NotPlain:
                raise
            except Exception:  # noqa: BLE001, S112
                continue
        raise _misfit(data)

    firsts = {kind: found[0] for kind, found in candidates.items() if found}
    return Converter(convert, frozenset(firsts), frozenset(kind for kind, first in firsts.items() if kind in first.passes))


def _sequence(element: Converter, create: Any) -> Convert:
    convert_one, _, passes = element

    def convert(data: Any) -> Any:
        if type(data) is not list:
            raise _misfit(data)
        if passes.issuperset(map(type, data)):
            return create(data)
        return create([item if type(item) in passes else convert_one(item) for item in data])

    return convert


def _row(columns: collections.abc.Sequence[Converter], create: Convert) -> Convert:
    steps = [(at, column.passes, column.convert) for at, column in enumerate(columns)]

    def convert(data: Any) -> Any:
        if type(data) is not list or len(data) != len(steps):
            raise _misfit(data)
        values = data.copy()
        for at, passes, convert_one in steps:
            if type(values[at]) not in passes:
                values[at] = convert_one(values[at])
        return create(values)

    return convert


def _fields(fields: Mapping[str, Converter]) -> Convert:
    steps = [(name, field.passes, field.convert) for name, field in fields.items() if field is not _ANY]

    def convert(data: Any) -> Any:
        if type(data) is not dict:
            raise _misfit(data)
        values = data.copy()
        for name, passes, convert_one in steps:
            if type(values.get(name)) not in passes and name in values:
                values[name] = convert_one(values[name])
        return values

    return convert


def _dataclass(kind: Any, convert_fields: Convert) -> Convert:
    names, assign = {field.name for field in dataclasses.fields(kind)}, object.__setattr__
    has_descriptors = any(hasattr(inspect.getattr_static(kind, name, None), "__set__") for name in names)

    def convert(data: Any) -> Any:
        if data.keys() != names:
            raise ValueError(f"the fields are not those of {kind.__name__}")
        # As with pickle, `__init__` is not called, because `__post_init__` has done its work on these values already.
        record = object.__new__(kind)
        if has_descriptors or not names:
            for name, value in convert_fields(data).items():
                assign(record, name, value)
        else:
            assign(record, "__dict__", convert_fields(data))
        return record

    return convert


def _mapping(key: Converter, element: Converter, create: Any) -> Convert:
    (convert_one, _, passes), convert_key, keeps_keys = element, _key(key), str in key.passes

    def convert(data: Any) -> Any:
        if type(data) is not dict:
            raise _misfit(data)
        if not keeps_keys:
            entries = {convert_key(name): item if type(item) in passes else convert_one(item) for name, item in data.items()}
            if len(entries) != len(data):
                raise ValueError("two keys of a dictionary are equal")
        elif passes.issuperset(map(type, data.values())):
            entries = data
        else:
            entries = {name: item if type(item) in passes else convert_one(item) for name, item in data.items()}
        return entries if create is dict else create(entries)

    return convert


def _key(key: Converter) -> Convert:
    """JSON has turned all keys into text. A key stays text if the annotation allows it."""
    convert, accepts, passes = key

    def convert_parsed(name: str) -> Any:
        if encode_json(parsed := decode_json(text := name.encode())) != text:
            raise _misfit(name)
        return parsed if type(parsed) in passes else convert(parsed)

    def convert_text(name: str) -> Any:
        try:
            return convert(name)
        except (ValueError, LookupError):
            return convert_parsed(name)

    return convert_text if str in accepts else convert_parsed


def _model(kind: Any, *, is_option: bool) -> Converter:
    """As an option of a union, a Pydantic model fits only if it drops no field of the data."""
    # Whoever has a model has imported this module already. Only Pydantic's JSON mode reads all that a model has written.
    write, validate = importlib.import_module("pydantic_core").to_json, kind.model_validate_json
    has_names, keeps_all = reads_names(kind), dict[tuple[str, ...], bool]()

    def convert(data: Any) -> Any:
        return validate(write(data), by_alias=False, by_name=True) if has_names else validate(write(data))

    def convert_option(data: Any) -> Any:
        if type(data) is not dict or (is_kept := keeps_all.get(shape := tuple(data))):
            return convert(data)
        if is_kept is None:
            is_kept = dump(value := convert(data)).keys() >= data.keys()
            if len(keeps_all) < _SHAPES_MAX:
                keeps_all[shape] = is_kept
            if is_kept:
                return value
        raise _misfit(data)

    return Converter(convert_option if is_option else convert, _JSON if getattr(kind, "__pydantic_root_model__", True) else _JSON - _NONE)


def _misfit(data: object) -> ValueError:
    return ValueError(f"a {type(data).__name__} does not fit its annotation")
