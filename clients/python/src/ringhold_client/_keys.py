"""The default cache key of `@cached`: the function's name, and a hash of its object and its arguments."""

import collections
import dataclasses
import datetime
import decimal
import enum
import hashlib
import inspect
import pathlib
import re
import types
import uuid
import zoneinfo
from collections.abc import Callable, Mapping
from typing import Any

from ._names import Name, locate, signature_of

_PLAIN = {type(None), bool, int, float, str, bytes}
# A subclass comes before its base class.
_SCALARS = (int, float, str, bytes, uuid.UUID, decimal.Decimal, datetime.datetime, datetime.date, datetime.timedelta, pathlib.PurePath)
_PATHS = {pathlib.PosixPath, pathlib.WindowsPath, pathlib.PurePosixPath, pathlib.PureWindowsPath}
_BOOKKEEPING = ("__", "_sa_")
"""The prefixes of the attributes that Python and SQLAlchemy add to objects."""
_COLLECTIONS = {list, tuple, set, frozenset, dict}


class DefaultKey:
    def __init__(self, function: Callable[..., Any]) -> None:
        owner = getattr(function, "__self__", None)
        self._owner = None if isinstance(owner, types.ModuleType) else owner
        self._name = Name(function.__func__ if inspect.ismethod(function) else function)
        self._signature = signature_of(function)
        parameters = self._signature.parameters.values()
        is_positional = all(one.kind in (one.POSITIONAL_ONLY, one.POSITIONAL_OR_KEYWORD) for one in parameters)
        # The text that `_Description` writes for plain positional arguments, which a template makes several times faster.
        fields = sorted(f"{name!r}:{{{at}!r}}" for at, name in enumerate(self._signature.parameters))
        self._template = f"dict({','.join(fields)})"
        self._arity = len(fields) if is_positional and self._owner is None else None
        if self._owner is not None:
            _Description(is_qualified=False).of(self._owner)

    def __call__(self, /, *args: Any, **kwargs: Any) -> str:
        return self.derive(args, kwargs)[0]

    def derive(self, args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> tuple[str, str | None]:
        """Returns the key, and its variant if the arguments have classes of their own.

        A key names such a class without its module, and keys must not change between releases. The variant has the module too. It is
        stored with the result, so that an argument of another class with the same name never gets that result.
        """
        self._name.confirm()
        if len(args) == self._arity and not kwargs and _PLAIN.issuperset(map(type, args)):
            return f"{self._name.text}:{_hash(self._name.origin + self._template.format(*args))}", None
        bound, description = self._signature.bind(*args, **kwargs), _Description(is_qualified=False)
        bound.apply_defaults()
        inputs = bound.arguments if self._owner is None else (self._owner, bound.arguments)
        key = f"{self._name.text}:{_hash(self._name.origin + description.of(inputs))}"
        return key, _hash(_Description(is_qualified=True).of(inputs)) if description.has_classes else None


class _Description:
    """Writes values as text that is the same in every process for the same values, and different for different ones."""

    def __init__(self, *, is_qualified: bool) -> None:
        self._is_qualified, self.has_classes = is_qualified, False

    def of(self, value: Any) -> str:
        kind = type(value)
        if kind in _PLAIN:
            return repr(value)
        if kind in _COLLECTIONS:
            return f"{kind.__name__}({','.join(self._parts(value))})"
        if isinstance(value, type):
            return f"type({_class_name(value)})"
        if hasattr(kind, "__cache_key__"):
            return f"{_class_name(kind)}<{self.of(value.__cache_key__())}>"
        text = self._scalar(value) if isinstance(value, (enum.Enum, *_SCALARS)) else self._composite(value)
        if kind in _SCALARS or kind in _PATHS:
            is_usual = kind is not datetime.datetime or isinstance(value.tzinfo, datetime.timezone | zoneinfo.ZoneInfo | None)
            return text if is_usual else self._qualify(text, value.utcoffset())
        if not isinstance(value, enum.Enum) and (state := hidden_state(value)):
            text += f"+{self.of(state)}"
        names = [field.name for field in dataclasses.fields(value)] if dataclasses.is_dataclass(value) else getattr(kind, "_fields", None)
        return self._qualify(text, ("__main__" if kind.__module__ == "__mp_main__" else kind.__module__, kind.__qualname__, names))

    def _qualify(self, text: str, detail: object) -> str:
        self.has_classes = True
        return f"{text}@{detail}" if self._is_qualified else text

    def _scalar(self, value: Any) -> str:
        """The `repr` of a subclass may hide its class, as that of `int` does, or its value, as that of a secret does."""
        kind, text = type(value), repr(value)
        if kind in _SCALARS or kind in _PATHS:
            return text
        if isinstance(value, enum.Enum):
            is_clear = text.startswith(f"<{kind.__name__}.{value.name}: ") or (
                text != repr(value.value) and all(repr(other) != text for other in kind if other is not value)
            )
            return text if is_clear else f"{kind.__qualname__}({value.name or value.value})"
        base: Any = next(base for base in _SCALARS if isinstance(value, base))
        content = base.__repr__(value)
        is_clear = content in text and bool(re.match(rf"[\w.]*{re.escape(kind.__name__)}\(", text))
        return text if is_clear else f"{kind.__qualname__}({content},{text})"

    def _composite(self, value: Any) -> str:
        if _is_collection(value):
            parts = self._parts(value)
        elif dataclasses.is_dataclass(value):
            parts = [self.of(getattr(value, field.name)) for field in dataclasses.fields(value)]
        else:
            name = type(value).__name__
            raise TypeError(f"a cache key cannot be derived from a {name}; pass key= to @cached, or give {name} a __cache_key__ method")
        return f"{type(value).__qualname__}({','.join(parts)})"

    def _parts(self, items: Any) -> list[str]:
        if isinstance(items, dict):
            parts = [f"{self.of(name)}:{self.of(item)}" for name, item in items.items()]
            return parts if isinstance(items, collections.OrderedDict) else sorted(parts)
        parts = [self.of(item) for item in items]
        return parts if isinstance(items, list | tuple) else sorted(parts)


def hidden_state(value: Any) -> dict[str, Any]:
    """The attributes of an object that are neither its items nor the fields of a dataclass, nor computed from them."""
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


def _class_name(kind: type) -> str:
    if "<" in kind.__qualname__:
        raise TypeError(f"a cache key cannot be derived from the local class {kind.__qualname__}; pass key= to @cached")
    module, origin = locate(kind.__module__)
    return f"{origin}{module}.{kind.__qualname__}"


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode(errors="backslashreplace")).hexdigest()[:32]
