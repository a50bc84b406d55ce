"""Records how a result differs from what its JSON is decoded to, and repairs that on a hit.

An item's value is plain JSON, which any program can read. Its metadata holds a *plan* that mirrors the result. A part that comes back
unchanged has the plan None, and the others have one of these:

    ("list" | "tuple" | "row", elements)        a row is a named tuple
    ("dict", keys, values)
    ("record", unset fields, fields)            FastAPI's `response_model_exclude_unset` omits the unset fields of a Pydantic model
    ("key", plan)                               a key that JSON has turned into text
    (class of a date, zone, zone's name, fold)

The plan of several elements is None, or (distinct plans, the number of each element's plan).
"""

import dataclasses
import datetime
import zoneinfo
from collections.abc import Iterable
from typing import Any

from .._encoding import decode_json
from .._keys.description import PLAIN_TYPES, hidden_state, is_pydantic
from .values import TEXTS, dump

_DATES = {kind.__name__: kind for kind in (datetime.datetime, datetime.date, datetime.time, datetime.timedelta)}


class Misfit(TypeError):
    """A result would not come back as it is. The message quotes no value."""


def plan_of(value: Any, decoded: Any) -> Any:
    """Raises `Misfit` if no plan makes the value of `decoded`."""
    kind, other = type(value), type(decoded)
    if kind in _DATES.values():
        return _date_plan(value, decoded)
    if isinstance(value, list | tuple) and (kind is other or {kind, other} == {list, tuple}):
        elements = _each(map(plan_of, value, _as_long(value, decoded)))
        return (kind.__name__ if kind in (list, tuple) else "row", elements) if elements or kind is not other else None
    if kind is not other:
        # Pydantic leaves a default of 0 in a field for a float.
        if {kind, other} <= {int, float} and value == decoded:
            return None
    elif isinstance(value, dict):
        keys, values = _each(map(_key_plan, value, _as_long(value, decoded))), _each(map(plan_of, value.values(), decoded.values()))
        return ("dict", keys, values) if keys or values else None
    elif kind not in PLAIN_TYPES and (is_pydantic(kind) or dataclasses.is_dataclass(kind)):
        return _record_plan(value, decoded)
    elif value == decoded:
        return None
    raise Misfit(f"a {kind.__name__} in it would come back changed")


def repair(decoded: Any, plan: Any) -> Any:
    """Returns the value. It changes records in place."""
    match plan:
        case None:
            return decoded
        case "key", inner:
            return repair(decode_json(decoded.encode()), inner)
        case "dict", keys, values:
            entries = dict(zip(_repair_each(decoded, keys), _repair_each(decoded.values(), values), strict=True))
            return entries if type(decoded) is dict else type(decoded)(entries)
        case "record", unset, fields:
            if unset:
                decoded.__pydantic_fields_set__.difference_update(unset)
            extras = getattr(decoded, "__pydantic_extra__", None) or {}
            for name, inner in fields:
                if name in extras:
                    extras[name] = repair(extras[name], inner)
                else:
                    object.__setattr__(decoded, name, repair(getattr(decoded, name), inner))
            return decoded
        case shape, elements:
            return (list if shape == "list" else tuple if shape == "tuple" else decoded._make)(_repair_each(decoded, elements))
    return _repair_date(decoded, *plan)


def _as_long(value: Any, decoded: Any) -> Any:
    if len(value) != len(decoded):
        raise Misfit(f"a {type(value).__name__} in it would lose an entry")
    return decoded


def _each(plans: Iterable[Any]) -> Any:
    numbers = dict[Any, int]()
    order = tuple(numbers.setdefault(plan, len(numbers)) for plan in plans)
    return (tuple(numbers), order) if any(numbers) else None


def _repair_each(items: Iterable[Any], each: Any) -> Iterable[Any]:
    if not each:
        return items
    plans, order = each
    return [repair(item, plan) if (plan := plans[number]) else item for item, number in zip(items, order, strict=True)]


def _key_plan(key: Any, decoded: Any) -> Any:
    if type(decoded) is not str or isinstance(dump(key), str):
        return plan_of(key, decoded)
    return "key", plan_of(key, decode_json(decoded.encode()))


def _record_plan(value: Any, decoded: Any) -> Any:
    kind = type(value)
    if is_pydantic(kind):
        lost = value.__pydantic_private__ != decoded.__pydantic_private__
        unset, others = tuple(name for name in kind.model_fields if name not in value.model_fields_set), dict(decoded)
        plans = [(name, plan_of(item, others.get(name))) for name, item in value]
    else:
        lost, unset = bool(hidden_state(value)), ()
        plans = [(one.name, plan_of(getattr(value, one.name), getattr(decoded, one.name))) for one in dataclasses.fields(kind)]
    if lost:
        raise Misfit(f"a {kind.__name__} in it would lose an attribute that is not a field")
    fields = tuple(field for field in plans if field[1])
    return ("record", unset, fields) if unset or fields else None


def _date_plan(value: Any, decoded: Any) -> Any:
    kind, zone, fold = type(value), getattr(value, "tzinfo", None), getattr(value, "fold", 0)
    key = zone.key if isinstance(zone, zoneinfo.ZoneInfo) else None
    if zone and not key and zone.utcoffset(None) is None:
        raise Misfit(f"a {kind.__name__} in it would lose its time zone, which is not a named ZoneInfo")
    name = value.tzname() if type(zone) is datetime.timezone and repr(zone) != repr(datetime.timezone(value.utcoffset())) else None
    plan = (kind.__name__, key, name, fold)
    # In the hour that a change of clocks repeats, equal times may have different offsets.
    if (repaired := _repair_date(decoded, *plan)) != value or dump(repaired) != dump(value):
        raise Misfit(f"a {kind.__name__} in it would come back changed")
    return plan if type(decoded) is not kind or key or name or fold else None


def _repair_date(decoded: Any, class_name: str, key: str | None, name: str | None, fold: int) -> Any:
    kind = _DATES[class_name]
    value: Any = decoded if type(decoded) is kind else TEXTS[kind][1](decoded)
    if key or name:
        value = value.replace(tzinfo=zoneinfo.ZoneInfo(key) if key else datetime.timezone(value.utcoffset(), str(name)))
    return value.replace(fold=fold) if fold else value
