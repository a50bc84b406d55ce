"""Checks the types of arguments at run time. In a query, any object would pass for text, and an empty list would select everything."""

import functools
import inspect
from collections.abc import Callable, Iterable, Mapping
from typing import Any, TypeVar

C = TypeVar("C", bound=type)


def _is_number(value: object) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool)


def _is_names(value: object) -> bool:
    """Bytes would yield numbers, and a dictionary only its keys."""
    return isinstance(value, Iterable) and not isinstance(value, bytes | bytearray | Mapping)


def _optional(expected: str, fits: Callable[[Any], bool]) -> tuple[str, Callable[[Any], bool]]:
    return expected, lambda value: value is None or fits(value)


_TYPES = {
    name: check
    for names, check in {
        "pattern tag backend strategy if_version namespace": _optional("a str", lambda value: isinstance(value, str)),
        "source side content_type": ("a str", lambda value: isinstance(value, str)),
        "ttl stale_ttl items_per_second": _optional("a number", _is_number),
        "by lease timeout retries": ("a number", _is_number),
        "limit": _optional("an int from 0", lambda value: isinstance(value, int) and value >= 0),
        "if_absent reverse reconnect": _optional("True or False", lambda value: isinstance(value, bool)),
        "tags kinds unset": ("a collection of str", _is_names),
        "values fields scores": ("a mapping", lambda value: hasattr(value, "items")),
        "metadata http_options": _optional("a mapping", lambda value: isinstance(value, Mapping)),
        "combine": ('"none", "reads" or "all"', lambda value: value in ("none", "reads", "all")),
        "loader": ("a function", callable),
        "transaction": ("a Transaction", lambda value: hasattr(value, "operations")),
        "api_key": _optional("a str or a function", lambda value: isinstance(value, str) or callable(value)),
        "local_cache": ("a LocalCache", lambda value: value is None or value is False or hasattr(value, "max_age")),
    }.items()
    for name in names.split()
}
"""For each name of a parameter, what it must be in every method. Keys, members and values are checked when they are encoded."""


def check(method: str, arguments: Iterable[tuple[str, object]]) -> None:
    """Raises a `TypeError` that names only the argument's type, because its value may be a secret."""
    for name, value in arguments:
        if name in _TYPES and not _TYPES[name][1](value):
            raise TypeError(f"the argument {name} of {method} must be {_TYPES[name][0]}, not {type(value).__name__}")


def checked(kind: C) -> C:
    """Makes the public methods that a class defines check their arguments first."""
    for name, method in vars(kind).copy().items():
        if inspect.isfunction(method) and not name.startswith("_"):
            setattr(kind, name, _checking(method))
    return kind


def _checking(method: Callable[..., Any]) -> Callable[..., Any]:
    names = method.__code__.co_varnames[: method.__code__.co_argcount]

    # Positional arguments before this one need no check.
    first = next((at for at, name in enumerate(names) if name in _TYPES), len(names))

    def call(*args: Any, **kwargs: Any) -> Any:
        if kwargs or len(args) > first:
            check(method.__name__, (*zip(names, args, strict=False), *kwargs.items()))
        return method(*args, **kwargs)

    async def call_async(*args: Any, **kwargs: Any) -> Any:
        return await call(*args, **kwargs)

    return functools.wraps(method)(call_async if inspect.iscoroutinefunction(method) else call)
