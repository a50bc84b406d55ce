"""Writes arguments with all that their key leaves out: the modules of classes, and attributes that are not fields."""

import asyncio
import concurrent.futures
import logging
import re
import threading
import types
from typing import Any

from .description import Description, OpaqueOwner, hidden_state
from .identity import token_of
from .names import Origin

_LOCKS = (type(threading.Lock()), type(threading.RLock()), threading.Condition, threading.Semaphore)
_NEUTRAL = (*_LOCKS, asyncio.Lock, asyncio.Condition, asyncio.Semaphore, concurrent.futures.Executor, logging.Logger, logging.LoggerAdapter)
"""No result depends on which of these an object has."""


class VariantDescription(Description):
    def __init__(self) -> None:
        super().__init__()
        self.has_state = False
        """Whether the text has more than the modules of classes."""
        self.opaque_type: str | None = None
        """The class of an object that is written as its identity, if there is one."""
        self._holder: object = None
        self._visited: dict[int, tuple[int, object]] = {}
        """Numbers the objects whose attributes are written, because attributes may point back to them."""

    def of(self, value: Any) -> str:
        if type(value) is OpaqueOwner:
            self._holder = value
            return self._opaque(value.target) + self._state(value.target)
        try:
            return super().of(value)
        except (TypeError, AttributeError):
            return self._opaque(value)

    def _opaque(self, value: object) -> str:
        """A connection or a callback may decide the result, so only the same object is known to give the same one."""
        self.has_state = True
        if isinstance(value, _NEUTRAL):
            return "<neutral>"
        if isinstance(value, re.Pattern):
            return f"<pattern {value.pattern!r} {value.flags}>"
        if type(value) is types.SimpleNamespace:
            return f"<namespace{self._state(value)}>"
        self.opaque_type = type(value).__name__
        return f"<{token_of(value, self._holder)}>"

    def _origin(self, origin: Origin) -> str:
        self.has_state |= bool(origin.exact)
        return origin.stable + origin.exact

    def _qualify(self, text: str, detail: object) -> str:
        return f"{text}@{detail}"

    def _state(self, value: Any) -> str:
        if visit := self._visited.get(id(value)):
            return f"+{visit[0]}"
        if not (state := hidden_state(value)):
            return ""
        self.has_state, number = True, len(self._visited)
        self._visited[id(value)] = (number, value)
        outer, self._holder = self._holder, value
        text = self.of(state)
        self._holder = outer
        return f"+{number}{text}"
