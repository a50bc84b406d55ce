"""The in-process cache. It holds items only while the event stream reports every change of them."""

import re
import threading
import time
from collections import OrderedDict
from collections.abc import Callable
from contextlib import aclosing
from dataclasses import dataclass
from typing import get_args

from . import _events
from ._encoding import Backend, Slot, encode_key
from ._errors import RingholdError
from ._transport import Transport

_BACKENDS: tuple[Backend, ...] = get_args(Backend)


@dataclass(frozen=True, kw_only=True)
class LocalCache:
    """The settings of the in-process cache, which serves `get`, `get_raw` and `get_or_load`."""

    max_items: int = 10_000
    max_bytes: int = 32 << 20
    max_age: float = 60
    """The seconds after which an item is read again. Only those reads protect it from eviction in the cluster."""
    prefix: str = ""
    """Only keys that start with this are kept, and only their changes are received."""


class LocalStore:
    """An LRU cache of encoded items. Each hit is decoded anew, so callers never share a mutable value."""

    def __init__(self, settings: LocalCache, transport: Transport) -> None:
        self._settings, self._transport = settings, transport
        self._lock = threading.RLock()
        self._entries = OrderedDict[Slot, tuple[bytes, float, bool]]()
        """For each slot, the item, its expiry, and whether it is that of `get_raw`. A slot has only the form that was read last."""
        self._bytes = 0
        self._tickets: dict[Slot, object] = {}
        self._trusted_until = 0.0
        self._listener: object = None
        """Identifies the current listener. A new one takes over if the event loop of the last one has stopped."""
        self._is_listening: Callable[[], bool] = lambda: False
        self._is_closed = False

    def get(self, slot: Slot, *, is_raw: bool = False) -> bytes | None:
        with self._lock:
            if not self._is_listening() and not self._is_closed:
                self._distrust()
                self._listener = listener = object()
                self._is_listening = self._transport.runtime.spawn(self._listen(listener), daemon=True)
            content, expires_at, was_raw = self._entries.get(slot, (None, 0, is_raw))
            # The listener's own timeout is not enough, because the listener may not get to run.
            if was_raw != is_raw or time.monotonic() >= min(expires_at, self._trusted_until):
                self._remove(slot)
                return None
            self._entries.move_to_end(slot)
            return content

    def begin_read(self, slot: Slot) -> object:
        """Returns a ticket for `end_read`. An invalidation voids it, because the response may have been made before the change."""
        with self._lock:
            is_kept = time.monotonic() < self._trusted_until and slot[0].startswith(self._settings.prefix)
            return self._tickets.setdefault(slot, object()) if is_kept else object()

    def end_read(self, slot: Slot, ticket: object, content: bytes | None, expires_at: float, *, is_raw: bool = False) -> None:
        with self._lock:
            if self._tickets.get(slot) is not ticket:
                return
            del self._tickets[slot]
            self._remove(slot)
            if content is None or len(content) > self._settings.max_bytes:
                return
            self._entries[slot] = (content, min(expires_at, time.monotonic() + self._settings.max_age), is_raw)
            self._bytes += len(content)
            while len(self._entries) > self._settings.max_items or self._bytes > self._settings.max_bytes:
                self._remove(next(iter(self._entries)))

    def invalidate(self, key: str, backend: Backend | None) -> None:
        """Any backend may be the default one, or become it, so a read or a change without a backend matches all of them."""
        with self._lock:
            for one in (None, backend) if backend else (None, *_BACKENDS):
                self._tickets.pop((key, one), None)
                self._remove((key, one))

    def clear(self) -> None:
        with self._lock:
            self._tickets.clear()
            self._entries.clear()
            self._bytes = 0

    def close(self) -> None:
        self._is_closed, self._listener = True, None
        self._distrust()

    def _remove(self, slot: Slot) -> None:
        self._bytes -= len(self._entries.pop(slot, (b"", 0))[0])

    def _distrust(self) -> None:
        self._trusted_until = 0
        self.clear()

    async def _listen(self, listener: object) -> None:
        prefix, failures = self._settings.prefix, 0
        params = {"pattern": re.sub(r"[*?[]", r"[\g<0>]", prefix) + "*"} if prefix else {}
        while self._listener is listener:
            try:
                await self._apply_events(listener, params)
                failures, retry_after = 0, 0.0
            except Exception as error:  # noqa: BLE001
                if failures == 0 and self._listener is listener:
                    self._transport.report("The in-process cache is off until the event stream works", error)
                failures, retry_after = failures + 1, error.retry_after if isinstance(error, RingholdError) else 0
            await _events.pause_stream(self._transport, failures, retry_after)

    async def _apply_events(self, listener: object, params: dict[str, str]) -> None:
        is_ready = False
        try:
            async with aclosing(_events.read_stream(self._transport, params)) as events:
                async for event, _ in events:
                    # After a pause of this process, the stream's buffer may hold a backlog of any age.
                    if self._listener is not listener or (is_ready and time.monotonic() >= self._trusted_until):
                        return
                    if event.key is not None:
                        self.invalidate(encode_key(event.key), event.backend)
                    elif event.kind != "heartbeat":
                        is_ready = event.kind == "ready" or (is_ready and event.kind != "reset")
                        self._distrust()
                    if is_ready:
                        self._trusted_until = time.monotonic() + _events.SILENCE_SECONDS
        finally:
            if self._listener is listener:
                self._distrust()
