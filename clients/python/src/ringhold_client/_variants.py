"""Calls that share a default key, and where their results are kept.

The first result is stored under the key, with the *mark* of its variant and a random *generation*. The others have second keys that are
derived from that generation. Once the first item is gone, nobody can derive them again, so deleting one key invalidates all variants.
"""

import hashlib
import secrets
from collections.abc import Mapping
from typing import Any, Literal, NamedTuple

_VARIANT, _GENERATION = "ringhold_variant", "ringhold_generation"


class Variant(NamedTuple):
    """Tells apart the calls that have the same key and may have different results."""

    mark: str
    is_required: bool
    """Whether an item without any mark is a miss."""
    depends_on: Literal["code", "attributes", "identity"] = "code"
    """What it tells apart: only modules and folders, also the values of attributes, or also objects that cannot be compared."""

    def metadata(self) -> dict[str, str]:
        """Returns the metadata for a new first item."""
        return {_VARIANT: self.mark, _GENERATION: secrets.token_hex(8)}

    def owns(self, item: Mapping[str, Any]) -> bool:
        metadata = item.get("metadata") or {}
        return bool(metadata[_VARIANT] == self.mark) if _VARIANT in metadata else not self.is_required

    def second_key(self, key: str, item: Mapping[str, Any]) -> str | None:
        """Replaces the hash of a default key, so that the result fits the same key patterns and length limit."""
        if not (generation := (item.get("metadata") or {}).get(_GENERATION)):
            return None
        function, _, digest = key.rpartition(":")
        return f"{function}:{hashlib.sha256(f'{digest}{generation}{self.mark}'.encode()).hexdigest()[: len(digest)]}"


class VariantKey(str):
    """The key of a call that has a variant. It equals its text, and makes reads and writes concern that variant's result."""

    variant: Variant


def with_variant(text: str, variant: Variant | None) -> str:
    if not variant:
        return text
    key = VariantKey(text)
    key.variant = variant
    return key


def variant_of(key: object) -> Variant | None:
    return key.variant if type(key) is VariantKey else None


def marked(item: dict[str, Any], key: object) -> dict[str, Any]:
    """Adds to the body of a write what the call of `key` needs in order to accept it."""
    variant = variant_of(key)
    return item | {"metadata": item.get("metadata", {}) | variant.metadata()} if variant and variant.is_required else item
