"""Calls that share a key and may have different results, such as those of two releases of an application.

The first result is stored under the key, with the *mark* of its variant and a random *generation*. The others have second keys that are
derived from that generation. Once the first item is gone, nobody can derive them again, so deleting one key invalidates all variants.
"""

import hashlib
import secrets
from collections.abc import Mapping
from typing import Any, Literal, NamedTuple

FORMAT = "ringhold_format"
_VARIANT, _GENERATION = "ringhold_variant", "ringhold_generation"
_STEM_BYTES_MAX = 250 - 33
"""Leaves room for a hash within the routers' default limit on keys."""


class Variant(NamedTuple):
    """Tells apart the calls that have the same key and may have different results."""

    mark: str
    is_required: bool
    """Whether an item without any marks, as `set` stores it, is a miss."""
    depends_on: Literal["code", "attributes", "identity"] = "code"
    """What it tells apart: only code and types, also the values of attributes, or also objects that cannot be compared."""

    def metadata(self, generation: str | None = None) -> dict[str, str]:
        """Returns the metadata for a first item."""
        return {_VARIANT: self.mark, _GENERATION: generation or secrets.token_hex(8)}

    def owns(self, item: Mapping[str, Any]) -> bool:
        metadata = item.get("metadata") or {}
        return bool(metadata[_VARIANT] == self.mark) if _VARIANT in metadata else not self.is_required and FORMAT not in metadata


def generation_of(item: Mapping[str, Any]) -> str:
    """An item that was stored without a generation has a new one after every write."""
    return str((item["metadata"] or {}).get(_GENERATION) or f"{item['version']} {item['created_at']}")


def second_key(key: str, first: Mapping[str, Any], variant: Variant | None) -> str:
    return key_beside(key, generation_of(first), variant.mark if variant else "")


def key_beside(key: str, *labels: str) -> str:
    """Derives a key that starts like this one, so that it fits the same prefixes."""
    return f"{key.encode()[:_STEM_BYTES_MAX].decode(errors='ignore')}#{digest(key, *labels)}"


def digest(*texts: str) -> str:
    return hashlib.sha256("\0".join(texts).encode(errors="backslashreplace")).hexdigest()[:32]


class VariantKey(str):
    """The key of a call that has a variant. It equals its text, and makes reads and writes concern that variant's result."""

    variant: Variant


def with_variant(text: str, variant: Variant) -> str:
    key = VariantKey(text)
    key.variant = variant
    return key


def variant_of(key: object) -> Variant | None:
    return key.variant if type(key) is VariantKey else None


def marked(item: dict[str, Any], key: object) -> dict[str, Any]:
    """Adds to the body of a write the marks by which the call of `key` accepts it, and others do not."""
    variant = variant_of(key)
    return item | {"metadata": item.get("metadata", {}) | variant.metadata()} if variant else item
