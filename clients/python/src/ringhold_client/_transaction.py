"""Builds the operations of a transaction."""

from collections.abc import Iterable
from typing import Any, Self

from ._arguments import checked
from ._encoding import Backend, Key, Metadata, Strategy, encode_key, encode_value, given, item_options
from ._variants import Variant, marked, variant_of


@checked
class Transaction:
    """Operations that `transact` applies together or not at all. If a condition does not hold, it raises `ConflictError`."""

    def __init__(self) -> None:
        self.operations: list[dict[str, Any]] = []
        self._variants: dict[int, Variant] = {}

    def get(self, key: Key, *, if_absent: bool = False, if_version: str | None = None, backend: Backend | None = None) -> Self:
        """Reads an item, or guards the transaction with a condition. The result is an `Item` or None."""
        if variant := variant_of(key):
            self._variants[len(self.operations)] = variant
        return self._add("get", key, if_absent, if_version, given(backend=backend))

    def set(
        self,
        key: Key,
        value: object,
        *,
        ttl: int | None = None,
        stale_ttl: int = 0,
        tags: Iterable[str] = (),
        if_absent: bool = False,
        if_version: str | None = None,
        backend: Backend | None = None,
        strategy: Strategy | None = None,
        metadata: Metadata | None = None,
    ) -> Self:
        """Stores a value. The result is its version."""
        return self._add(
            "set",
            key,
            if_absent,
            if_version,
            marked(encode_value(value) | item_options(ttl, stale_ttl, tags, backend, strategy, metadata), key),
        )

    def delete(self, key: Key, *, if_version: str | None = None, backend: Backend | None = None) -> Self:
        """Deletes an item. The result says whether it existed."""
        return self._add("delete", key, False, if_version, given(backend=backend))

    def incr(
        self,
        key: Key,
        by: int = 1,
        *,
        min: int | None = None,
        max: int | None = None,
        ttl: int | None = None,
        if_version: str | None = None,
        backend: Backend | None = None,
        strategy: Strategy | None = None,
        metadata: Metadata | None = None,
    ) -> Self:
        """Adds to a counter. The result is the sum. One below `min` or above `max` fails the whole transaction."""
        fields = given(by=by, min=min, max=max) | item_options(ttl, 0, (), backend, strategy, metadata)
        return self._add("incr", key, False, if_version, fields)

    def _add(self, op: str, key: Key, if_absent: bool, if_version: str | None, fields: dict[str, Any]) -> Self:
        self.operations.append(given(op=op, key=encode_key(key), if_absent=if_absent or None, if_version=if_version) | fields)
        return self
