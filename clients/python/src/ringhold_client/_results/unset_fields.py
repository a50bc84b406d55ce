"""Keeps track of the fields of Pydantic models that were left at their defaults, which FastAPI's `response_model_exclude_unset` omits.

The item's value has all fields, so its metadata holds a *plan* that mirrors the result. The plan of a record is `[unset names, {field:
plan}]`. That of a collection is `[distinct plans, the number of each element's plan]`. A part without unset fields has the plan `None`.

A plan that is too large for the metadata is *packed* into the value.
"""

import base64
import dataclasses
import zlib
from typing import Any

from .._encoding import decode_json, encode_json
from .._keys.description import PLAIN_TYPES, is_pydantic


def describe_unset(value: object) -> str | None:
    """Returns the plan as text. It is compressed, because metadata is limited to 16 KiB."""
    plan = _plan(value)
    return base64.b64encode(zlib.compress(encode_json(plan))).decode() if plan else None


def restore_unset(value: object, text: str) -> None:
    _apply(value, decode_json(zlib.decompress(base64.b64decode(text))))


def pack(data: object, text: str) -> bytes:
    """Joins a result's data and its plan. They are compressed, so that the plan does not push a result over the size limit."""
    return zlib.compress(encode_json([data, text], errors="backslashreplace"))


def unpack(content: bytes) -> tuple[Any, str]:
    data, text = decode_json(zlib.decompress(content))
    return data, text


def _plan(value: Any) -> Any:
    if (kind := type(value)) in PLAIN_TYPES:
        return None
    if isinstance(value, list | tuple | dict):
        numbers = dict[bytes, int]()
        plans = map(_plan, value.values() if isinstance(value, dict) else value)
        order = [numbers.setdefault(encode_json(plan) if plan else b"null", len(numbers)) for plan in plans]
        return [list(map(decode_json, numbers)), order] if numbers.keys() - {b"null"} else None
    if is_pydantic(kind):
        names = list(kind.model_fields)
        unset = [name for name in names if name not in value.model_fields_set]
    elif dataclasses.is_dataclass(kind):
        names, unset = [field.name for field in dataclasses.fields(kind)], []
    else:
        return None
    inner = {name: plan for name in names if (plan := _plan(getattr(value, name)))}
    return [unset, inner] if unset or inner else None


def _apply(value: Any, plan: Any) -> None:
    if type(plan[1]) is list:
        plans, order = plan
        for item, number in zip(value.values() if isinstance(value, dict) else value, order, strict=True):
            if plans[number]:
                _apply(item, plans[number])
        return
    unset, inner = plan
    if unset:
        value.__pydantic_fields_set__.difference_update(unset)
    for name in inner:
        _apply(getattr(value, name), inner[name])
