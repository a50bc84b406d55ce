"""The part of a default cache key that identifies the function, and the function's signature."""

import inspect
import os
import sys
import uuid
from collections.abc import Callable, Iterator, Mapping
from typing import Any

_decorated: dict[tuple[str, str], tuple[Any, Any, Any]] = {}
"""The function that each name stands for in default keys, with the globals and the spec of its module."""
_PROCESS = uuid.uuid4().hex
_SCRIPTS = ("__main__", "__mp_main__")


class Name:
    """A function's module and qualified name, if no other function can have them. Raises `TypeError` otherwise."""

    def __init__(self, function: Any) -> None:
        if not isinstance(getattr(function, "__qualname__", None), str) or not function.__module__:
            raise TypeError(f"{function!r} needs key=, because it has no name that identifies it")
        self._function = function = inspect.unwrap(function, stop=lambda layer: not _is_cache(layer))
        original = inspect.unwrap(function)
        self._scope: Mapping[str, Any] = getattr(original, "__globals__", {})
        module, self.origin = locate(function.__module__, self._scope)
        """What tells the function from those of the same name in other programs. It is empty for an importable module."""
        self.text = f"{module}.{function.__qualname__}"
        if "<" in self.text:
            raise TypeError(f"{self.text} needs key=, because lambdas and nested functions can share a name and return different results")
        if self.origin == _PROCESS:
            # An interactive session defines the same name again and again. No id comes twice, because `_claim` keeps the function.
            self.origin += f".{id(function)}"
        self._claim()
        holders = list(self._holders())
        is_variant = function not in holders and original in holders
        self._is_in_doubt = is_variant or _is_renamed_closure(function)

    def confirm(self) -> None:
        """Runs before each call. A wrapper with a borrowed name is accepted only if that name has been bound to it, as in `f = wrap(f)`."""
        if self._is_in_doubt:
            if self._function not in self._holders():
                raise self._shared()
            self._is_in_doubt = False

    def _claim(self) -> None:
        spec, place = self._scope.get("__spec__"), (self.text, self.origin)
        earlier, earlier_scope, earlier_spec = _decorated.get(place, (None, None, None))
        # A module that is reloaded or run again has a new spec or new globals, and replaces its functions.
        if earlier_scope is self._scope and earlier_spec is spec and not _does_the_same(earlier, self._function):
            raise self._shared()
        _decorated[place] = (self._function, self._scope, spec)

    def _holders(self) -> Iterator[Any]:
        """Yields what the name is bound to at the moment, and each function that this wraps."""
        first, *rest = self._function.__qualname__.split(".")
        holder = self._scope.get(first)
        for part in rest:
            holder = getattr(holder, part, None)
        return _layers(getattr(holder, "__func__", holder))

    def _shared(self) -> TypeError:
        return TypeError(f"{self.text} needs key=, because another function has the same name and may return different results")


def signature_of(function: Callable[..., Any]) -> inspect.Signature:
    if sys.version_info >= (3, 14):
        import annotationlib

        # Annotations are evaluated now, and may name what is defined later or only for type checkers.
        return inspect.signature(function, annotation_format=annotationlib.Format.FORWARDREF)
    return inspect.signature(function)


def locate(module: str, scope: Mapping[str, Any] | None = None) -> tuple[str, str]:
    """Returns a module's name, and for a script, whose name says nothing, what identifies it."""
    if module not in _SCRIPTS:
        return module, ""
    scope = scope or vars(sys.modules[module])
    if (name := getattr(scope.get("__spec__"), "name", module)) not in _SCRIPTS:
        return name, ""
    path = scope.get("__file__")
    return "__main__", os.path.realpath(path) if path and not path.startswith("<") else _PROCESS


def _layers(function: Any) -> Iterator[Any]:
    # The bound keeps a cycle of wrappers from hanging the program.
    for _ in range(sys.getrecursionlimit()):
        if function is None:
            return
        yield function
        function = getattr(function, "__wrapped__", None)


def _is_renamed_closure(function: Callable[..., Any]) -> bool:
    is_closure = inspect.isfunction(function) and function.__closure__ and not hasattr(function, "__wrapped__")
    return bool(is_closure) and function.__code__.co_qualname != function.__qualname__


def _does_the_same(first: Any, second: Any) -> bool:
    if first is second:
        return True
    is_plain = all(inspect.isfunction(one) and not one.__closure__ for one in (first, second))
    return is_plain and first.__code__ is second.__code__


def _is_cache(function: Any) -> bool:
    """Whether this is a wrapper of `@cached`, which does not change results. `functools.wraps` copies the mark, but not what it points to."""
    return getattr(function, "_ringhold_wrapped", None) is function.__wrapped__
