"""How earlier releases write arguments in default keys.

`invalidate` deletes those keys too, because processes of those releases may still read them. They are never read here.
"""

import dataclasses
import enum
from typing import Any

from .description import SCALARS, Description, hidden_state
from .names import Origin


def describe_as_0_2(value: object) -> str:
    if value is None or isinstance(value, (enum.Enum, *SCALARS)):
        return repr(value)
    if isinstance(value, list | tuple):
        parts = [describe_as_0_2(item) for item in value]
    elif isinstance(value, set | frozenset):
        parts = sorted(describe_as_0_2(item) for item in value)
    elif isinstance(value, dict):
        parts = sorted(f"{describe_as_0_2(name)}:{describe_as_0_2(item)}" for name, item in value.items())
    elif dataclasses.is_dataclass(value) and not isinstance(value, type):
        parts = [describe_as_0_2(getattr(value, field.name)) for field in dataclasses.fields(value)]
    else:
        raise TypeError(f"release 0.2.0 has no key for a {type(value).__name__}")
    return f"{type(value).__qualname__}({','.join(parts)})"


def describe_as_0_3(value: object) -> str:
    return _StatefulDescription().of(value)


class _StatefulDescription(Description):
    """Includes the paths of scripts, and the attributes that are not fields."""

    def _origin(self, origin: Origin) -> str:
        return origin.exact

    def _state(self, value: Any) -> str:
        return f"+{self.of(state)}" if (state := hidden_state(value)) else ""
