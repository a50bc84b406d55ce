"""The parts of `@cached` that both clients share."""

import contextlib
import functools
import inspect
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, ParamSpec, Protocol, TypeAlias, TypeVar

from ._encoding import Key, tag_list
from ._errors import RingholdError
from ._keys.default import DefaultKey
from ._load import Settings
from ._methods import Method, expect_object, is_method
from ._results.codecs import Serializer, SerializerCodec, codec_of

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

        def earlier_keys(args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> list[str]:
            return key_of.earlier_keys(args, kwargs) if isinstance(key_of, DefaultKey) else []

        delete = functools.partial(_delete_async if is_async else _delete, client)
        wrapper: Any = functools.wraps(function)(call_async if is_async else call)
        wrapper.key = checked_key
        wrapper.invalidate = lambda *args, **kwargs: delete([checked_key(*args, **kwargs)], earlier_keys(args, kwargs))
        wrapper._ringhold_delete, wrapper._ringhold_earlier_keys, wrapper._ringhold_wrapped = delete, earlier_keys, function
        return wrapper

    return decorate


def _delete(client: Any, keys: list[Key], earlier_keys: list[str]) -> bool:
    found = [client.delete(key) for key in keys]
    for key in set(earlier_keys).difference(keys):
        with _unless_forbidden():
            found.append(client.delete(key))
    return any(found)


async def _delete_async(client: Any, keys: list[Key], earlier_keys: list[str]) -> bool:
    found = [await client.delete(key) for key in keys]
    for key in set(earlier_keys).difference(keys):
        with _unless_forbidden():
            found.append(await client.delete(key))
    return any(found)


@contextlib.contextmanager
def _unless_forbidden() -> Iterator[None]:
    """The key of an earlier release may start with another module name, which the key patterns of the credential need not allow."""
    try:
        yield
    except RingholdError as error:
        if error.status != 403:
            raise
