"""The default cache key of `@cached`: the function's name, and a hash of its object and its arguments."""

import functools
import inspect
import types
import uuid
from collections.abc import Callable, Mapping
from typing import Any

from .._obstacles import Obstacle
from .._outage import log
from .._variants import Variant, digest
from .description import PLAIN_TYPES, Description, OpaqueOwner, Undescribable
from .names import Name, signature_of
from .variant import VariantDescription


class NoKey(TypeError):
    """The arguments fit the function, but no key can be derived from them."""

    def __init__(self, cause: str) -> None:
        super().__init__(cause)
        self.obstacle = Obstacle("arguments", cause)

    def __str__(self) -> str:
        return str(self.obstacle)


class DefaultKey:
    def __init__(self, function: Callable[..., Any]) -> None:
        self._owner = _owner_of(function)
        self._name = Name(function.__func__ if inspect.ismethod(function) else function)
        self._signature = signature_of(function)
        parameters = self._signature.parameters.values()
        is_positional = all(one.kind in (one.POSITIONAL_ONLY, one.POSITIONAL_OR_KEYWORD) for one in parameters)
        # The text that `Description` writes for plain positional arguments, which a template makes several times faster.
        fields = sorted(f"{name!r}:{{{at}!r}}" for at, name in enumerate(self._signature.parameters))
        self._template = f"dict({','.join(fields)})"
        self._arity = len(fields) if is_positional and self._owner is None else None

    def derive(self, args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> tuple[str, Variant | None]:
        """Returns the key, and the variant if the key alone does not identify the call."""
        if len(args) == self._arity and not kwargs and PLAIN_TYPES.issuperset(map(type, args)):
            return self._key(self._template.format(*args)), self._function_variant
        inputs, description = self._inputs(args, kwargs), Description()
        try:
            key = self._key(description.of(inputs))
        except Undescribable as error:
            raise NoKey(f"a cache key cannot be derived from {error}") from error
        except Exception as error:
            raise NoKey(f"a cache key cannot be derived from its arguments ({type(error).__name__})") from error
        return key, self._variant(inputs) if description.is_partial else self._function_variant

    def _inputs(self, args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> object:
        bound = self._signature.bind(*args, **kwargs)
        bound.apply_defaults()
        return bound.arguments if self._owner is None else (self._owner, bound.arguments)

    def _key(self, inputs: str) -> str:
        return f"{self._name.text}:{digest(self._name.origin.stable + inputs)}"

    @functools.cached_property
    def _function_variant(self) -> Variant | None:
        origin = self._name.origin
        if origin.is_ambiguous:
            _warn_once(self._name.text, "another function has the same name")
        return Variant(digest(origin.exact), True, "identity" if origin.is_ambiguous else "code") if origin.exact else None

    def _variant(self, inputs: object) -> Variant:
        description = VariantDescription()
        try:
            text = description.of(inputs)
        except RuntimeError:
            # An attribute is nested too deeply, or another thread is changing it. No stored result is known to fit.
            _warn_once(self._name.text, "an attribute of its object or arguments cannot be compared")
            return Variant(uuid.uuid4().hex, True, "identity")
        if description.opaque_type:
            _warn_once(self._name.text, f"they may depend on a {description.opaque_type}, which cannot be compared by value")
        mark = digest(self._name.origin.exact + text)
        if description.has_state:
            return Variant(mark, True, "identity" if description.opaque_type else "attributes")
        return self._function_variant._replace(mark=mark) if self._function_variant else Variant(mark, True)


def _owner_of(function: Callable[..., Any]) -> object:
    owner = getattr(function, "__self__", None)
    if isinstance(owner, types.ModuleType):
        return None
    try:
        Description().of(owner)
    except (TypeError, AttributeError, RecursionError):
        return OpaqueOwner(owner)
    return owner


@functools.lru_cache(maxsize=1024)
def _warn_once(function: str, reason: str) -> None:
    log.warning("The results of %s are not shared with other processes, because %s. Pass key= to @cached.", function, reason)
