"""The part of a default cache key that identifies the function, and the function's signature."""

import functools
import inspect
import os
import sys
import uuid
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

from .identity import token_of

_decorated: dict[tuple[str, str], tuple[Any, Any, Any]] = {}
"""The function that each name stands for in default keys, with the globals and the spec of its module."""
_SCRIPTS = ("__main__", "__mp_main__")


class Origin(NamedTuple):
    """What tells a function or a class from others of the same name. It is empty for an importable module."""

    stable: str = ""
    """Goes into the key. For a script it is the file name, which is the same in every deployment."""
    exact: str = ""
    """Goes into the variant, if only its identity tells the function from others."""
    is_ambiguous: bool = False


_INTERACTIVE = Origin("<interactive>", uuid.uuid4().hex)


class Name:
    """A function's module and qualified name. Raises `TypeError` for a function that has none of its own."""

    def __init__(self, function: Any) -> None:
        if not isinstance(getattr(function, "__qualname__", None), str) or not function.__module__:
            raise TypeError(f"{function!r} needs key=, because it has no name that identifies it")
        self._function = function = inspect.unwrap(function, stop=lambda layer: not _is_cache(layer))
        original = inspect.unwrap(function)
        self._scope: Mapping[str, Any] = getattr(original, "__globals__", {})
        module, self._origin = locate(function.__module__, self._scope)
        self.text = f"{module}.{function.__qualname__}"
        if "<" in self.text:
            raise TypeError(f"{self.text} needs key=, because lambdas and nested functions can share a name and return different results")
        if self._origin is _INTERACTIVE:
            # An interactive session defines the same name again and again.
            self._origin = _INTERACTIVE._replace(exact=token_of(function))
        holders = list(self._holders())
        self._is_borrowed = (function not in holders and original in holders) or _is_renamed_closure(function)
        self._is_claimed = not self._is_borrowed and self._claim()

    @functools.cached_property
    def origin(self) -> Origin:
        """Is settled by the first call. A wrapper owns a borrowed name only if that name has been bound to it, as in `f = wrap(f)`."""
        if self._is_claimed or (self._is_borrowed and self._function in self._holders() and self._claim()):
            return self._origin
        return Origin(f"{self._origin.stable}<ambiguous>", token_of(self._function), is_ambiguous=True)

    def _claim(self) -> bool:
        """Returns false if another function has claimed the name."""
        spec, place = self._scope.get("__spec__"), (self.text, self._origin.exact)
        earlier, earlier_scope, earlier_spec = _decorated.get(place, (None, None, None))
        # A module that is reloaded or run again has a new spec or new globals, and replaces its functions.
        if earlier_scope is self._scope and earlier_spec is spec and not _does_the_same(earlier, self._function):
            return False
        _decorated[place] = (self._function, self._scope, spec)
        return True

    def _holders(self) -> Iterator[Any]:
        """Yields what the name is bound to at the moment, and each function that this wraps."""
        first, *rest = self._function.__qualname__.split(".")
        holder = self._scope.get(first)
        for part in rest:
            holder = getattr(holder, part, None)
        return layers(getattr(holder, "__func__", holder))


def signature_of(function: Callable[..., Any]) -> inspect.Signature:
    if sys.version_info >= (3, 14):
        import annotationlib

        # Annotations are evaluated now, and may name what is defined later or only for type checkers.
        return inspect.signature(function, annotation_format=annotationlib.Format.FORWARDREF)
    return inspect.signature(function)


def locate(module: str, scope: Mapping[str, Any] | None = None) -> tuple[str, Origin]:
    """Returns a module's name, and for a script, whose name says nothing, what identifies it."""
    if module not in _SCRIPTS:
        return module, Origin()
    scope = scope or vars(sys.modules[module])
    if (name := getattr(scope.get("__spec__"), "name", module)) not in _SCRIPTS:
        return name, Origin()
    path = scope.get("__file__")
    return "__main__", _script_origin(path) if path and not path.startswith("<") else _INTERACTIVE


@functools.cache
def _script_origin(path: str) -> Origin:
    """Resolves the path once, because a deployment may point a link in it to another file while this process runs."""
    return Origin(os.path.basename(os.path.realpath(path)))


def layers(function: Any) -> Iterator[Any]:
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
