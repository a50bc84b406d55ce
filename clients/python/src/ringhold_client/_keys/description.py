"""Writes the arguments of a call as the text that is hashed into its key."""

import collections
import dataclasses
import datetime
import decimal
import enum
import pathlib
import re
import types
import uuid
import zoneinfo
from typing import Any

from .._variants import VariantKey
from .names import Origin, locate

PLAIN_TYPES = {type(None), bool, int, float, str, bytes, VariantKey}
# A subclass comes before its base class.
SCALARS = (int, float, str, bytes, uuid.UUID, decimal.Decimal, datetime.datetime, datetime.date, datetime.timedelta, pathlib.PurePath)
_PATHS = {pathlib.PosixPath, pathlib.WindowsPath, pathlib.PurePosixPath, pathlib.PureWindowsPath}
_BOOKKEEPING = ("__", "_sa_")
"""The prefixes of the attributes that Python and SQLAlchemy add to objects."""
_COLLECTIONS = {list, tuple, set, frozenset, dict}


class Undescribable(TypeError):
    """A value has no text that is the same in every process. The message names its class."""


class OpaqueOwner:
    """Stands for the object of a bound method, if no key can be derived from it. Only the variant tells such objects apart."""

    def __init__(self, target: object) -> None:
        self.target = target


class Description:
    """Writes values as text that is the same in every process for the same values. The text must not change between releases."""

    def __init__(self) -> None:
        self.is_partial = False
        """Whether other values may have the same text, so that the call needs a variant."""

    def of(self, value: Any) -> str:
        kind = type(value)
        if kind in PLAIN_TYPES:
            return repr(value)
        if kind in _COLLECTIONS:
            return f"{kind.__name__}({','.join(self._parts(value))})"
        if kind is OpaqueOwner:
            return self._qualify("<object>", None)
        if isinstance(value, type):
            return f"type({self._class_name(value)})"
        if hasattr(kind, "__cache_key__"):
            return f"{self._class_name(kind)}<{self.of(value.__cache_key__())}>"
        text = self._scalar(value) if isinstance(value, (enum.Enum, *SCALARS)) else self._composite(value)
        if kind in SCALARS or kind in _PATHS:
            is_usual = kind is not datetime.datetime or isinstance(value.tzinfo, datetime.timezone | zoneinfo.ZoneInfo | None)
            return text if is_usual else self._qualify(text, value.utcoffset())
        if not isinstance(value, enum.Enum):
            text += self._state(value)
        names = [field.name for field in dataclasses.fields(value)] if dataclasses.is_dataclass(value) else getattr(kind, "_fields", None)
        return self._qualify(text, ("__main__" if kind.__module__ == "__mp_main__" else kind.__module__, kind.__qualname__, names))

    def _qualify(self, text: str, detail: object) -> str:
        self.is_partial = True
        return text

    def _state(self, value: Any) -> str:
        """A key leaves out the attributes that are not fields, because they may differ between objects that are equal."""
        return ""

    def _origin(self, origin: Origin) -> str:
        self.is_partial |= bool(origin.exact)
        return origin.stable

    def _class_name(self, kind: type) -> str:
        if "<" in kind.__qualname__:
            raise Undescribable(f"the local class {kind.__qualname__}")
        module, origin = locate(kind.__module__)
        return f"{self._origin(origin)}{module}.{kind.__qualname__}"

    def _scalar(self, value: Any) -> str:
        """The `repr` of a subclass may hide its class, as that of `int` does, or its value, as that of a secret does."""
        kind, text = type(value), repr(value)
        if kind in SCALARS or kind in _PATHS:
            return text
        if isinstance(value, enum.Enum):
            is_clear = text.startswith(f"<{kind.__name__}.{value.name}: ") or (
                text != repr(value.value) and all(repr(other) != text for other in kind if other is not value)
            )
            return text if is_clear else f"{kind.__qualname__}({value.name or value.value})"
        base: Any = next(base for base in SCALARS if isinstance(value, base))
        content = base.__repr__(value)
        is_clear = content in text and bool(re.match(rf"[\w.]*{re.escape(kind.__name__)}\(", text))
        return text if is_clear else f"{kind.__qualname__}({content},{text})"

    def _composite(self, value: Any) -> str:
        if _is_collection(value):
            parts = self._parts(value)
        elif dataclasses.is_dataclass(value):
            parts = [self.of(getattr(value, field.name)) for field in dataclasses.fields(value)]
        elif is_pydantic(type(value)):
            parts = self._parts({name: getattr(value, name) for name in type(value).model_fields} | (value.model_extra or {}))
        else:
            raise Undescribable(f"a {type(value).__name__}")
        return f"{type(value).__qualname__}({','.join(parts)})"

    def _parts(self, items: Any) -> list[str]:
        if isinstance(items, dict):
            parts = [f"{self.of(name)}:{self.of(item)}" for name, item in items.items()]
            return parts if isinstance(items, collections.OrderedDict) else sorted(parts)
        parts = [self.of(item) for item in items]
        return parts if isinstance(items, list | tuple) else sorted(parts)


def hidden_state(value: Any) -> dict[str, Any]:
    """The attributes of an object that are neither its items nor its fields, nor computed from them."""
    if is_pydantic(type(value)):
        return {"model_fields_set": value.model_fields_set, **(value.__pydantic_private__ or {})}
    kind, state = type(value), dict(getattr(value, "__dict__", {}))
    state = {name: item for name, item in state.items() if not hasattr(getattr(kind, name, None), "__get__")}
    for base in kind.__mro__:
        if base.__module__.partition(".")[0] not in ("builtins", "pathlib", "uuid", "collections"):
            slots = {name: slot for name, slot in vars(base).items() if isinstance(slot, types.MemberDescriptorType)}
            state |= {name: getattr(value, name) for name in slots if "__slots__" in vars(base) and hasattr(value, name)}
    fields = {field.name for field in dataclasses.fields(value)} if dataclasses.is_dataclass(value) and not _is_collection(value) else ()
    return {name: item for name, item in state.items() if name not in fields and not name.startswith(_BOOKKEEPING)}


def _is_collection(value: object) -> bool:
    return isinstance(value, tuple(_COLLECTIONS))


def is_pydantic(kind: Any) -> bool:
    return isinstance(kind, type) and hasattr(kind, "model_validate_json")
