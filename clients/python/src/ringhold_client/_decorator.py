"""The parts of `@cached` that both clients share."""

import functools
import inspect
from collections.abc import Callable, Iterable, Mapping
from typing import Any, ParamSpec, Protocol, TypeAlias, TypeVar, cast

from ._arguments import check
from ._encoding import Key, tag_list
from ._keys.code import fingerprint
from ._keys.default import DefaultKey, NoKey
from ._load import Settings
from ._methods import Method, expect_object, is_method
from ._obstacles import Obstacle, in_key
from ._results.annotations import describe_type, return_type
from ._results.codecs import Serializer, SerializerCodec, codec_of
from ._variants import Variant, VariantKey, digest, with_variant

P = ParamSpec("P")
R_co = TypeVar("R_co", covariant=True)
D_co = TypeVar("D_co", covariant=True)

Tags: TypeAlias = Iterable[str] | Callable[..., Iterable[str]]


class Cached(Protocol[P, R_co, D_co]):
    """A function whose results are cached."""

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R_co: ...

    def __get__(self, instance: object, owner: type | None = None) -> Any: ...

    def key(self, *args: P.args, **kwargs: P.kwargs) -> Key:
        """Returns the cache key for these arguments. With it, `get` and `set` read and write the result of this call.

        The key is a string that also carries the call's variant, which `str(key)` drops. `delete` reaches all variants, unless it has
        `if_version`. `get_many` leaves out a key that it gets for two variants, and a transaction reads only the first variant.

        A call is not served what `set` has stored if its results need a serializer or name a model. If its variant depends on an
        object, it also ignores what a batch has stored. After a write, other variants may have to load again.
        """

    def invalidate(self, *args: P.args, **kwargs: P.kwargs) -> D_co:
        """Deletes the cached result for these arguments."""


def decorator(
    client: Any, is_async: bool, key: Callable[..., Key] | None, tags: Tags, serializer: Serializer | None, **options: Any
) -> Callable[[Any], Any]:
    if key is not None and not callable(key):
        raise TypeError(f"key must be a function of the arguments, not a {type(key).__name__}")
    check("cached", (options if callable(tags) else options | {"tags": tags}).items())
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
        default_key, code = None if key else DefaultKey(function), fingerprint(function)

        @functools.cache
        def release() -> tuple[Settings, Variant]:
            """Waits for the first call, because the annotation may name a class that is defined later."""
            result_type = return_type(function)
            codec = own_codec or codec_of(*result_type)
            return Settings(codec=codec, **options), Variant(digest(code, describe_type(*result_type), codec.fingerprint), key is None)

        def derive(args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> tuple[Key, Variant]:
            name, inputs = default_key.derive(args, kwargs) if default_key else (cast(Any, key)(*args, **kwargs), None)
            variant = release()[1]
            return name, inputs._replace(mark=digest(variant.mark, inputs.mark)) if inputs else variant

        def try_to_derive(args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> tuple[Key | Obstacle, Variant | None]:
            try:
                name, variant = derive(args, kwargs)
            except NoKey as error:
                return error.obstacle, None
            return name if isinstance(name, str | bytes) else Obstacle("arguments", f"its key is a {type(name).__name__}"), variant

        def call(*args: Any, **kwargs: Any) -> Any:
            own_tags = tag_list(tags(*args, **kwargs)) if callable(tags) else fixed_tags
            name, variant = try_to_derive(args, kwargs)
            return client._load(name, functools.partial(function, *args, **kwargs), release()[0], own_tags, variant)

        async def call_async(*args: Any, **kwargs: Any) -> Any:
            return await call(*args, **kwargs)

        def checked_key(*args: Any, **kwargs: Any) -> Key:
            expect_object(function, args)
            name, variant = derive(args, kwargs)
            return with_variant(str(name), variant) if type(name) in (str, VariantKey) else name

        def key_to_delete(args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> Key | Obstacle:
            expect_object(function, args)
            return try_to_derive(args, kwargs)[0]

        def delete(found: list[Key | Obstacle]) -> Any:
            keys = [name for name in found if not isinstance(name, Obstacle)]
            if not keys:
                name = getattr(function, "__qualname__", "a function")
                client._warn((name, "invalidate"), f"No result of {name} can be invalidated, because {found[0]!s}")
            return client._delete_results([name for name in keys if not in_key(name)], options["backend"])

        wrapper: Any = functools.wraps(function)(call_async if is_async else call)
        wrapper.key = checked_key
        wrapper.invalidate = lambda *args, **kwargs: delete([key_to_delete(args, kwargs)])
        wrapper._ringhold_delete, wrapper._ringhold_key_to_delete, wrapper._ringhold_wrapped = delete, key_to_delete, function
        return wrapper

    return decorate
