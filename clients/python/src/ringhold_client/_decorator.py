"""The parts of `@cached` that both clients share."""

import functools
import inspect
from collections.abc import Callable, Iterable
from typing import Any, ParamSpec, Protocol, TypeAlias, TypeVar

from ._codecs import Serializer, SerializerCodec, codec_of
from ._encoding import Key, tag_list
from ._keys import DefaultKey
from ._load import Settings
from ._methods import Method, expect_object, is_method

P = ParamSpec("P")
R_co = TypeVar("R_co", covariant=True)
D_co = TypeVar("D_co", covariant=True)

Tags: TypeAlias = Iterable[str] | Callable[..., Iterable[str]]


class Cached(Protocol[P, R_co, D_co]):
    """A function whose results are cached."""

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R_co: ...

    def __get__(self, instance: object, owner: type | None = None) -> Any: ...

    def key(self, *args: P.args, **kwargs: P.kwargs) -> Key:
        """Returns the cache key for these arguments."""

    def invalidate(self, *args: P.args, **kwargs: P.kwargs) -> D_co:
        """Deletes the cached result for these arguments."""


def decorator(
    client: Any, is_async: bool, key: Callable[..., Key] | None, tags: Tags, serializer: Serializer | None, **options: int
) -> Callable[[Any], Any]:
    if key is not None and not callable(key):
        raise TypeError(f"key must be a function of the arguments, not a {type(key).__name__}")
    fixed_tags = [] if callable(tags) else tag_list(tags)
    own_codec = None if serializer is None else SerializerCodec(serializer)

    def decorate(function: Any) -> Any:
        if isinstance(function, staticmethod):
            return staticmethod(wrap(function.__func__))
        if isinstance(function, classmethod):
            return Method(wrap(function.__func__), is_class_method=True)
        return Method(wrap(function), is_class_method=False) if is_method(function) else wrap(function)

    def wrap(function: Callable[..., Any]) -> Any:
        if inspect.iscoroutinefunction(function) != is_async:
            raise TypeError("use AsyncClient.cached for async functions, and Client.cached for all others")
        key_of = key or DefaultKey(function)
        # The annotation may name a class that is defined later.
        settings = functools.cache(lambda: Settings(codec=own_codec or codec_of(function), **options))

        def call(*args: Any, **kwargs: Any) -> Any:
            own_tags = tag_list(tags(*args, **kwargs)) if callable(tags) else fixed_tags
            name, variant = key_of.derive(args, kwargs) if isinstance(key_of, DefaultKey) else (key_of(*args, **kwargs), None)
            return client._load(name, lambda: function(*args, **kwargs), settings(), own_tags, variant)

        async def call_async(*args: Any, **kwargs: Any) -> Any:
            return await call(*args, **kwargs)

        def checked_key(*args: Any, **kwargs: Any) -> Key:
            expect_object(function, args)
            return key_of(*args, **kwargs)

        wrapper: Any = functools.wraps(function)(call_async if is_async else call)
        wrapper.key = checked_key
        wrapper.invalidate = lambda *args, **kwargs: client.delete(checked_key(*args, **kwargs))
        wrapper._ringhold_delete, wrapper._ringhold_wrapped = delete_async if is_async else delete, function
        return wrapper

    def delete(keys: list[Key]) -> bool:
        return sum(client.delete(one) for one in keys) > 0

    async def delete_async(keys: list[Key]) -> bool:
        return sum([await client.delete(one) for one in keys]) > 0

    return decorate
