"""Restores the keys of dictionaries, which JSON has turned into text."""

import functools
import math
import types
import typing
from collections.abc import Callable
from typing import Any

from .annotations import MAPPINGS, alias_of, hints_of, is_typed_dict

_CONSTANTS = {"true": True, "false": False, "null": None}
_CONTAINERS = frozenset([dict, list])


def parse_key(name: Any) -> Any:
    """Returns the number, boolean or None that JSON writes as this key, or else the key."""
    if type(name) is not str:
        return name
    try:
        if name.isdigit() or name.lstrip("-").isdigit():
            return whole if repr(whole := int(name)) == name else name
        return number if repr(number := float(name)) == name and math.isfinite(number) else name
    except ValueError:
        return _CONSTANTS.get(name, name)


class KeyRestorer:
    """Restores only the keys, in data that need not fit the annotation. Unlike a converter, it prefers a number to text."""

    def __init__(self, annotation: Any) -> None:
        self._annotation = annotation

    @functools.cached_property
    def restore(self) -> Callable[[Any], Any]:
        """Is built when it is first needed, because an annotation may contain itself."""
        kind, args = typing.get_origin(self._annotation) or self._annotation, typing.get_args(self._annotation)
        parts = [KeyRestorer(one) for one in args]
        if kind in (typing.Union, types.UnionType):
            return lambda data: functools.reduce(lambda item, part: part.restore(item), parts, data)
        if alias := alias_of(kind):
            return KeyRestorer(alias).restore
        if is_typed_dict(kind):
            return functools.partial(_in_fields, {name: KeyRestorer(hint) for name, hint in hints_of(kind).items()})
        if kind in MAPPINGS:
            names, items = (*args, Any, Any)[:2]
            return functools.partial(_in_mapping, names not in (str, Any), KeyRestorer(items))
        return functools.partial(_in_list, parts, kind is tuple and ... not in args) if parts else lambda data: data


def _in_fields(fields: dict[str, KeyRestorer], data: Any) -> Any:
    if type(data) is not dict or _CONTAINERS.isdisjoint(map(type, data.values())):
        return data
    return {name: fields[name].restore(item) if type(item) in _CONTAINERS and name in fields else item for name, item in data.items()}


def _in_mapping(has_other_keys: bool, items: KeyRestorer, data: Any) -> Any:
    if type(data) is not dict:
        return data
    return dict(zip(map(parse_key, data) if has_other_keys else data, _in_list([items], False, [*data.values()]), strict=True))


def _in_list(parts: list[KeyRestorer], is_fixed: bool, data: Any) -> Any:
    if type(data) is not list or _CONTAINERS.isdisjoint(map(type, data)):
        return data
    if is_fixed and len(parts) == len(data):
        return [part.restore(item) for part, item in zip(parts, data, strict=True)]
    return list(map(parts[0].restore, data))
