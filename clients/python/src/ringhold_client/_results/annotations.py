"""Says which types an annotation names. Pydantic is recognised without importing it."""

import collections
import collections.abc
import contextlib
import dataclasses
import enum
import functools
import inspect
import types
import typing
from collections.abc import Callable, Iterator
from typing import Any

from .._keys.description import is_pydantic
from .._keys.names import signature_of
from .values import TEXTS

DICTIONARIES = (collections.Counter, collections.OrderedDict)
"""The subclasses of `dict` that are restored. A `defaultdict` is not, because its annotation does not name its factory."""
MAPPINGS = (dict, collections.abc.Mapping, collections.abc.MutableMapping, collections.defaultdict, *DICTIONARIES)


def return_type(function: Callable[..., Any]) -> tuple[Any, object]:
    """Returns a function's return annotation, and the class that `Self` stands for. An annotation that cannot be resolved is `Any`."""
    scope = getattr(inspect.unwrap(function), "__globals__", {})
    owner = scope.get(getattr(function, "__qualname__", "").rpartition(".")[0])
    try:
        return _resolve(signature_of(function).return_annotation, scope), owner
    except Exception:  # noqa: BLE001
        return Any, owner


def _resolve(annotation: object, scope: dict[str, Any]) -> Any:
    """An unknown name, such as one imported only for type checkers, counts as `Any`."""

    def holder() -> None: ...

    holder.__annotations__ = {"return": annotation}
    try:
        return typing.get_type_hints(holder, scope, {})["return"]
    except NameError as error:
        if not error.name or error.name in scope:
            raise
        return _resolve(annotation, scope | {error.name: Any})


def describe_type(annotation: Any, owner: object) -> str:
    """Writes a type, and the fields of all classes in it, as text that is the same under any version of Python."""
    classes: dict[Any, str] = {}

    def describe(one: Any) -> str:
        kind, args = owner if one is typing.Self else typing.get_origin(one) or one, typing.get_args(one)
        if kind is typing.Annotated:
            return describe(args[0])
        if kind in (typing.Union, types.UnionType, typing.Literal):
            return "|".join(sorted(map(repr if kind is typing.Literal else describe, args)))
        name = getattr(kind, "__name__", type(kind).__name__)
        if isinstance(kind, collections.abc.Hashable) and kind not in classes:
            classes[kind] = ""
            classes[kind] = "".join(f"{name}.{field}: {describe(hint)};" for field, hint in _fields_of(kind).items())
        return f"{name}[{','.join(map(describe, args))}]"

    try:
        return describe(annotation) + "".join(sorted(classes.values()))
    except Exception:  # noqa: BLE001
        # Any object can be an annotation, and none may keep its function from being called.
        return repr(annotation)


def _fields_of(kind: Any) -> dict[str, Any]:
    if is_pydantic(kind):
        return {name: field.annotation for name, field in kind.model_fields.items()}
    if isinstance(kind, enum.EnumType):
        return dict.fromkeys(kind.__members__)
    if dataclasses.is_dataclass(kind) or is_typed_dict(kind) or is_named_tuple(kind):
        return hints_of(kind)
    with contextlib.suppress(NameError):
        return {"": alias} if (alias := alias_of(kind)) else {}
    return {}


def has_model(annotation: Any, owner: object) -> bool:
    """Whether an annotation names a dataclass or a Pydantic model at any depth. `owner` is the class that `Self` stands for."""
    return any(is_pydantic(kind) or dataclasses.is_dataclass(kind) for kind, _ in _named_types(annotation, owner))


def exceeds_json(annotation: Any, owner: object) -> bool:
    """Whether an annotation names another type that JSON lacks and a converter knows, or dictionary keys other than text."""
    return any(
        kind in (*TEXTS, *DICTIONARIES, set, frozenset, collections.abc.Set)
        or (isinstance(kind, type) and issubclass(kind, tuple | enum.Enum))
        or (kind in MAPPINGS and args and args[0] not in (str, Any))
        for kind, args in _named_types(annotation, owner)
    )


def _named_types(annotation: Any, owner: object, seen: tuple[Any, ...] = ()) -> Iterator[tuple[Any, tuple[Any, ...]]]:
    kind: Any = owner if annotation is typing.Self else typing.get_origin(annotation) or annotation
    yield kind, typing.get_args(annotation)
    if annotation in seen:
        return
    inner = [getattr(kind, name) for name in ("__value__", "__supertype__") if hasattr(kind, name)]
    if is_typed_dict(kind) or is_named_tuple(kind):
        inner += hints_of(kind).values()
    for one in (*typing.get_args(annotation), *inner):
        yield from _named_types(one, owner, (*seen, annotation))


def alias_of(kind: Any) -> Any:
    """What a `type` statement or a `NewType` stands for, or None."""
    return getattr(kind, "__value__", None) or getattr(kind, "__supertype__", None)


@functools.lru_cache(maxsize=1024)
def hints_of(kind: type) -> dict[str, Any]:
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


def is_typed_dict(kind: Any) -> bool:
    """Also true for the `TypedDict` of `typing_extensions`, which Pydantic requires before Python 3.12."""
    return isinstance(kind, type) and issubclass(kind, dict) and hasattr(kind, "__required_keys__")


def is_named_tuple(kind: Any) -> bool:
    return isinstance(kind, type) and issubclass(kind, tuple) and hasattr(kind, "_fields")
