"""Converts keys, values and members to and from their forms in the REST API."""

import base64
import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal, TypeAlias
from urllib.parse import quote, unquote_to_bytes

Key: TypeAlias = str | bytes
"""A key, field or member. It comes back as `str` if it is valid UTF-8, and as `bytes` otherwise."""
Backend: TypeAlias = Literal["memory", "redis", "memcached", "database", "file"]
"""Where an item is stored. A call that names none uses the default backend, but unconditional removals and exports cover all."""
Strategy: TypeAlias = Literal["lru", "lfu", "fifo", "ttl", "s3fifo", "w_tinylfu", "sieve", "gdsf", "auto", "write_through", "write_behind"]
"""An item's eviction policy, or how it is written to its backend."""
Metadata: TypeAlias = Mapping[str, Any]
"""Your own JSON data about an item. Its `tags` are tags of the item, and names that start with `ringhold_` belong to the client."""
Slot: TypeAlias = tuple[str, Backend | None]
"""An encoded key, with the backend that the call has named."""

_ESCAPE = "\x10"
_CONTROL = re.compile("[\x00-\x1f\x7f-\x9f]")
_IS_PLAIN = re.compile(r"[\w:-]+", re.ASCII).fullmatch
_UNESCAPED = bytes(byte for byte in range(0x20, 0x7F) if byte != ord("%"))
_CONTAINERS = (dict, list, tuple)
_decoder = json.JSONDecoder()
_encoder = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"))


@dataclass(frozen=True)
class Item:
    """A cached value with its properties. `metadata`, `backend` and `strategy` take no part in comparisons."""

    value: Any
    version: str
    """Changes with every write. Pass it as `if_version` to write only if nobody else has."""
    ttl: int | None
    """The remaining seconds, rounded up, or None if the item never expires."""
    tags: list[str]
    metadata: dict[str, Any] = field(default_factory=dict, compare=False, kw_only=True)
    backend: Backend = field(default="memory", compare=False, kw_only=True)
    strategy: Strategy = field(default="lru", compare=False, kw_only=True)


def _text_if_valid(data: Key) -> Key:
    if isinstance(data, str):
        return data
    if not isinstance(data, bytes):
        raise TypeError(f"keys, fields and members must be str or bytes, not {type(data).__name__}")
    try:
        return data.decode()
    except UnicodeDecodeError:
        return data


def _escape(data: Key) -> str:
    return _ESCAPE + quote(data, safe=_UNESCAPED)


def encode_key(key: Key) -> str:
    if type(key) is str and key and key.isprintable():
        return key
    text = _text_if_valid(key)
    return text if isinstance(text, str) and text and not _CONTROL.search(text) else _escape(key)


def encode_member(member: Key) -> str:
    text = _text_if_valid(member)
    return text if isinstance(text, str) and not text.startswith(_ESCAPE) else _escape(member)


def decode_text(text: str) -> Key:
    """Decodes a key or a member."""
    return _text_if_valid(unquote_to_bytes(text[1:])) if text.startswith(_ESCAPE) else text


def key_path(endpoint: str, encoded_key: str) -> str:
    if _IS_PLAIN(encoded_key):
        return f"{endpoint}/{encoded_key}"
    # Dots are encoded too, because the keys `.` and `..` would be removed from the path.
    return f"{endpoint}/{quote(encoded_key, safe='').replace('.', '%2E')}"


def encode_json(value: object, errors: str = "strict") -> bytes:
    return _encoder.encode(value).encode(errors=errors)


def decode_json(content: bytes) -> Any:
    return _decoder.decode(content.decode())


def encode_value(value: object) -> dict[str, Any]:
    if isinstance(value, bytes | bytearray | memoryview):
        return {"value": base64.b64encode(value).decode(), "data_type": "binary"}
    _refuse_equal_names(value)
    return {"value": value}


def _refuse_equal_names(value: object) -> None:
    """JSON writes the keys `1` and `"1"` alike, so one of their values would be lost. It refuses other lossy values by itself."""
    pending: list[Any] = [value] if isinstance(value, _CONTAINERS) else []
    seen = set[int]()
    while pending:
        if id(items := pending.pop()) in seen:
            continue
        seen.add(id(items))
        if isinstance(items, dict):
            if len(kinds := set(map(type, items))) > 1 and any(issubclass(kind, str) for kind in kinds):
                names = [name if isinstance(name, str) else json.dumps(name) for name in items]
                if len(set(names)) < len(names):
                    raise TypeError("a dictionary has keys that are the same in JSON, such as 1 and '1', so a value would be lost")
            items = items.values()
        pending += [item for item in items if isinstance(item, _CONTAINERS)]


def decode_value(fields: Mapping[str, Any]) -> Any:
    return base64.b64decode(fields["value"]) if fields.get("data_type") == "binary" else fields["value"]


def decode_item(item: Mapping[str, Any] | None) -> Item | None:
    return Item(**item_fields(item)) if item else None


def item_fields(item: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the arguments of `Item` for an item of the API."""
    metadata, copied = item["metadata"] or {}, {name: item[name] for name in ("version", "ttl", "backend", "strategy")}
    return copied | {"value": decode_value(item), "tags": metadata.get("tags", []), "metadata": metadata}


def tag_list(tags: Iterable[str]) -> list[str]:
    """A single string is one tag, not a sequence of letters. Tags of other types are left for the caller or the cache to refuse."""
    names = [tags] if isinstance(tags, str) else list(tags)
    try:
        return list(dict.fromkeys(names))
    except TypeError:
        return names


def item_options(
    ttl: int | None, stale_ttl: int, tags: Iterable[str], backend: Backend | None, strategy: Strategy | None, metadata: Metadata | None
) -> dict[str, Any]:
    own = {} if metadata is None else encode_value({**metadata})["value"]
    if names := tag_list([*tag_list(own.get("tags") or ()), *tag_list(tags)] if own else tags):
        own["tags"] = names
    return given(ttl=ttl, stale_ttl=stale_ttl or None, backend=backend, strategy=strategy, metadata=own or None)


def given(**fields: Any) -> dict[str, Any]:
    """The fields that are not None."""
    return {name: value for name, value in fields.items() if value is not None}
