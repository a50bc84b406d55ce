"""Binds `key` and `invalidate` of a cached method to its object, as Python binds the method itself.

The classes here pass for a function and a bound method, so that `inspect`, `weakref` and frameworks treat them as they treat those.
"""

import inspect
import types
from collections.abc import Callable, Mapping
from typing import Any

from ._encoding import Key
from ._keys.names import signature_of


def is_method(function: Callable[..., Any]) -> bool:
    """Whether a function was defined in a class, or is meant to be put into one."""
    return not inspect.ismethod(function) and (_is_in_class(function) or _first_parameter(function) == "self")


def expect_object(function: Callable[..., Any], args: tuple[Any, ...]) -> None:
    """Refuses a call of `key` or `invalidate` that lacks the object, because an outer decorator has hidden the method from its class."""
    if (
        args
        and type(args[0]) in (str, bytes, int, float, bool, list, tuple, dict)
        and not inspect.ismethod(function)
        and _is_in_class(function)
        and (name := _first_parameter(function))
    ):
        raise TypeError(f"the first argument must be {name} here; to have it passed for you, make @cached the outermost decorator")


def _is_in_class(function: Callable[..., Any]) -> bool:
    scopes = getattr(function, "__qualname__", "").split(".")[:-1]
    return bool(scopes) and scopes[-1] != "<locals>"


def _first_parameter(function: Callable[..., Any]) -> str | None:
    code = getattr(inspect.unwrap(function), "__code__", None)
    return code.co_varnames[0] if code and code.co_argcount and code.co_varnames[0] in ("self", "cls") else None


class _Proxy:
    __slots__ = ("__weakref__", "_target")
    _target: Any

    def __getattribute__(self, name: str) -> Any:
        is_own = name in ("_target", "__get__", "__reduce_ex__") or name in vars(type(self)).get("_OWN", ())
        return object.__getattribute__(self, name) if is_own else getattr(self._target, name)

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self._target, name, value)

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        return self._target(*args, **kwargs)

    def __eq__(self, other: object) -> bool:
        return bool(self._target == other)

    def __hash__(self) -> int:
        return hash(self._target)

    def __repr__(self) -> str:
        return repr(self._target)


class Method(_Proxy):
    """A cached function in the body of a class."""

    __slots__ = ("_is_class_method",)
    _OWN = __slots__
    _is_class_method: bool

    def __init__(self, function: Callable[..., Any], is_class_method: bool) -> None:
        object.__setattr__(self, "_target", function)
        object.__setattr__(self, "_is_class_method", is_class_method)

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        if self._is_class_method:
            return _BoundMethod(self._target, owner or type(instance))
        return self._target if instance is None else _BoundMethod(self._target, instance)

    def __reduce_ex__(self, _: object) -> str:
        return str(self._target.__qualname__)


class _BoundMethod(_Proxy):
    __slots__ = ()
    _OWN = ("key", "invalidate", "_readings")

    def __init__(self, function: Callable[..., Any], instance: object) -> None:
        object.__setattr__(self, "_target", types.MethodType(function, instance))

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        return self

    def __reduce_ex__(self, _: object) -> Any:
        return self._target.__reduce__()

    def key(self, /, *args: Any, **kwargs: Any) -> Key:
        key: Key = self._target.key(*self._readings(args, kwargs)[0], **kwargs)
        return key

    def invalidate(self, /, *args: Any, **kwargs: Any) -> Any:
        keys, errors = [], []
        for reading in self._readings(args, kwargs):
            try:
                keys.append(self._target._ringhold_key_to_delete(reading, kwargs))
            except Exception as error:  # noqa: BLE001
                errors.append(error)
        if not keys:
            raise errors[0]
        return self._target._ringhold_delete(keys)

    def _readings(self, args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> list[tuple[Any, ...]]:
        """Callers may also pass the object, or None, themselves. Returns the argument lists that a call may mean, the likelier first."""
        instance, signature = self._target.__self__, signature_of(self._target.__func__)
        bound = (instance, *args)
        if not _fits(signature, bound, kwargs):
            return [args if _fits(signature, args, kwargs) else bound]
        if not args or not (args[0] is None or isinstance(args[0], type(instance))) or not _fits(signature, args, kwargs):
            return [bound]
        return [args, bound] if args[0] is instance else [bound, args]


def _fits(signature: inspect.Signature, args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> bool:
    try:
        signature.bind(*args, **kwargs)
    except TypeError:
        return False
    return True
