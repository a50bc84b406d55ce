"""The parts of `@cached` that both clients share."""

import dataclasses
import datetime
import decimal
import enum
import functools
import hashlib
import inspect
import pathlib
import uuid
from collections.abc import Callable, Iterable
from typing import Any, ParamSpec, Protocol, TypeAlias, TypeVar

from ._encoding import Key, tag_list

P = ParamSpec("P")
R_co = TypeVar("R_co", covariant=True)
D_co = TypeVar("D_co", covariant=True)

Tags: TypeAlias = Iterable[str] | Callable[..., Iterable[str]]

_SCALARS = (type(None), int, float, str, bytes, enum.Enum, uuid.UUID, decimal.Decimal, datetime.date, datetime.timedelta, pathlib.PurePath)


class Cached(Protocol[P, R_co, D_co]):
    """A function whose results are cached."""

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R_co: ...

    def __get__(self, instance: object, owner: type | None = None) -> Any: ...

    def key(self, *args: P.args, **kwargs: P.kwargs) -> Key:
        """Returns the cache key for these arguments."""

    def invalidate(self, *args: P.args, **kwargs: P.kwargs) -> D_co:
        """Deletes the cached result for these arguments."""


def decorator(client: Any, is_async: bool, key: Callable[..., Key] | None, tags: Tags, **options: int) -> Callable[[Any], Any]:
    fixed_tags = [] if callable(tags) else tag_list(tags)

    def decorate(function: Callable[..., Any]) -> Any:
        if inspect.iscoroutinefunction(function) != is_async:
            raise TypeError("use AsyncClient.cached for async functions, and Client.cached for all others")
        key_of = key or _default_key(function)

        def call(*args: Any, **kwargs: Any) -> Any:
            own_tags = tags(*args, **kwargs) if callable(tags) else fixed_tags
            return client.get_or_load(key_of(*args, **kwargs), lambda: function(*args, **kwargs), tags=own_tags, **options)

        async def call_async(*args: Any, **kwargs: Any) -> Any:
            return await call(*args, **kwargs)

        wrapper: Any = functools.wraps(function)(call_async if is_async else call)
        wrapper.key = key_of
        wrapper.invalidate = lambda *args, **kwargs: client.delete(key_of(*args, **kwargs))
        return wrapper

    return decorate


def _default_key(function: Callable[..., Any]) -> Callable[..., Key]:
    name, signature = f"{function.__module__}.{function.__qualname__}", inspect.signature(function)
    if "<" in name:
        raise TypeError(f"{name} needs key=, because lambdas and nested functions can share a name and return different results")

    def key(*args: Any, **kwargs: Any) -> str:
        bound = signature.bind(*args, **kwargs)
        bound.apply_defaults()
        return f"{name}:{hashlib.sha256(_canonical(bound.arguments).encode()).hexdigest()[:32]}"

    return key


def _canonical(value: object) -> str:
    """A text that is the same in every process for the same arguments, and different for different ones."""
    if isinstance(value, _SCALARS):
        return repr(value)
    if isinstance(value, list | tuple):
        parts = [_canonical(item) for item in value]
    elif isinstance(value, set | frozenset):
        parts = sorted(_canonical(item) for item in value)
    elif isinstance(value, dict):
        parts = sorted(f"{_canonical(name)}:{_canonical(item)}" for name, item in value.items())
    elif dataclasses.is_dataclass(value) and not isinstance(value, type):
        parts = [_canonical(getattr(value, field.name)) for field in dataclasses.fields(value)]
    else:
        raise TypeError(f"a cache key cannot be derived from a {type(value).__name__}; pass key= to @cached")
    return f"{type(value).__qualname__}({','.join(parts)})"
