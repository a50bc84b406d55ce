"""The calls that warm the cache and export its items."""

from collections.abc import AsyncGenerator, Callable, Iterable, Mapping
from contextlib import aclosing
from dataclasses import dataclass, field
from typing import Any

from ._arguments import checked
from ._encoding import (
    Backend,
    Item,
    Key,
    decode_item,
    decode_json,
    decode_text,
    encode_key,
    encode_value,
    given,
    item_fields,
    item_options,
    key_path,
    tag_list,
)
from ._errors import RingholdError, api_error, batch_error
from ._http.messages import Response
from ._items import Items, K

_LINE_BYTES_MAX = 1 << 28
"""Allows for the largest readable value with every byte escaped."""
_WARM_ATTEMPTS = 3
"""How often an item is stored before it counts as not fitting. A full cache evicts a few new items even if all fit."""


@dataclass(frozen=True, kw_only=True)
class WarmResult:
    """The item counts of a finished warm-up."""

    stored: int
    skipped: int
    """The items that `warm_from` has left out, such as those that the target already had."""
    evicted: int | None
    """The items that were evicted to make room. It is None if the router does not say."""


@dataclass(frozen=True, kw_only=True)
class ExportedItem(Item):
    """An item of an export."""

    key: Key
    record: dict[str, Any] = field(compare=False, repr=False)
    """The item with all its fields as JSON, in the form that an import reads."""
    line: str = field(default="", compare=False, repr=False)
    """The record as JSON text, with every number as it is stored."""


@checked
class Transfer(Items):
    async def warm(
        self, values: Mapping[K, object], *, ttl: int | None = None, tags: Iterable[str] = (), backend: Backend | None = None
    ) -> WarmResult:
        """Stores JSON values ahead of their first use. Raises `BatchError` if some keys fail or do not fit.

        Without `tags`, an item that exists keeps its own, which costs a read and needs the scope `read`.
        """
        keys, given_tags = {encode_key(key): key for key in values}, tag_list(tags)
        if any("data_type" in encode_value(value) for value in values.values()):
            raise TypeError("warm takes JSON values; store bytes with set_many")
        names = {key: name for name, key in keys.items()}
        own_tags, errors = ({}, {}) if given_tags else await self._tags_of(names, backend)
        items = {
            key: self._marked_in_batch(
                {"key": name, "value": values[key]} | item_options(ttl, 0, own_tags.get(key, given_tags), backend, None, None), key
            )
            for key, name in names.items()
            if key not in errors
        }
        with self._writing(keys, backend):
            evicted, failed = await self._store_warmed(items, ttl, backend)
        if errors := errors | failed:
            raise batch_error(errors, len(errors), len(names))
        return WarmResult(stored=len(names), skipped=0, evicted=evicted)

    async def _store_warmed(
        self, items: Mapping[K, Any], ttl: int | None, backend: Backend | None
    ) -> tuple[int | None, dict[Key, RingholdError]]:
        """Returns the number of evictions, and the errors."""
        pending, evictions, errors, lost = items, list[Any](), dict[Key, RingholdError](), dict[Key, RingholdError]()
        for _ in range(_WARM_ATTEMPTS):
            errors |= await self._send_warmed(pending, ttl, backend, lambda body: evictions.append(body.get("evicted_count")))
            # Each request checks only its own items, and a later one may have evicted them.
            if len(evictions) > 1 and any(evictions):
                lost = await self._evicted({key: item["key"] for key, item in items.items() if key not in errors}, backend)
            if not (pending := {key: item for key, item in items.items() if key in lost}):
                break
        return None if None in evictions else sum(evictions), errors | lost

    async def _send_warmed(
        self, items: Mapping[K, Any], ttl: int | None, backend: Backend | None, on_response: Callable[[Any], None]
    ) -> dict[Key, RingholdError]:
        if not any("metadata" in item for item in items.values()):
            values = {key: {item["key"]: item["value"]} for key, item in items.items()}
            return (await self._batch("warm", values, given(ttl=ttl, backend=backend), on_response))[1]
        try:
            return (await self._batch("warm-batch", items, given(backend=backend), on_response))[1]
        except RingholdError as error:
            if error.status != 404:
                raise
            # A router of release 0.6.0 lacks the route.
            return (await self._batch("set-batch", items, {}, on_response))[1]

    async def _tags_of(self, names: Mapping[K, str], backend: Backend | None) -> tuple[dict[K, list[str]], dict[Key, RingholdError]]:
        """Returns the tags of the items that exist, and the errors of the keys whose tags are unknown."""
        try:
            results, errors = await self._batch("get-batch", names, given(backend=backend, peek=True, stale=True))
        except RingholdError as error:
            if error.status != 403:
                raise
            self._transport.warn("warm", f"Without tags=, warm drops the tags of existing items, because it may not read them: {error}")
            return {}, {}
        tags = {key: item.tags for key, result in results.items() if (item := decode_item(result))}
        # An unreadable item can still be replaced.
        return tags, {key: error for key, error in errors.items() if error.code != "unreadable_value"}

    async def _evicted(self, names: Mapping[K, str], backend: Backend | None) -> dict[Key, RingholdError]:
        try:
            return (await self._batch("warm-check", names, given(backend=backend)))[1]
        except RingholdError as error:
            if error.status == 404:  # A router of release 0.6.0 lacks the check.
                return {}
            raise

    async def warm_from(
        self, source: Backend, *, backend: Backend | None = None, pattern: str | None = None, items_per_second: int | None = None
    ) -> WarmResult:
        """Copies the items that `backend` lacks from `source`. Raises `BatchError`, with up to 100 keys, if some fail."""
        params = given(backend=backend, pattern=pattern, items_per_second=items_per_second)
        # A paced copy pauses for a second between two lines.
        timeout = self._transport.timeout + 1
        response = await self._transport.send(
            "POST", key_path("warm", source), params=params, repeatable=True, stream=True, timeout=timeout
        )
        (summary,) = [line async for line, _ in _lines(response) if "success" in line]
        if errors := {decode_text(one["key"]): api_error(one["error"]) for one in summary["errors"]}:
            raise batch_error(errors, summary["failed_count"], summary["total_items"])
        return WarmResult(stored=summary["successful_count"], skipped=summary["skipped_count"], evicted=summary.get("evicted_count"))

    async def export(self, pattern: str | None = None, *, backend: Backend | None = None) -> AsyncGenerator[ExportedItem, None]:
        """Yields the items that match the glob. If some are missing, it raises `UnavailableError` after the others."""
        response = await self._transport.send("GET", "export", params=given(format="ndjson", pattern=pattern, backend=backend), stream=True)
        async with aclosing(_lines(response)) as lines:
            async for line, text in lines:
                if "success" not in line:
                    # An import expects a summary at the end of a file that begins exactly like a router's export.
                    record, spaced = {"exported_at": None} | line, "{ " + text[1:].decode()
                    yield ExportedItem(key=decode_text(line["key"]), record=record, line=spaced, **item_fields(line))


async def _lines(response: Response) -> AsyncGenerator[tuple[Any, bytes], None]:
    """Yields the decoded lines of an NDJSON response with their text, up to its summary, which has the field `success`.

    Raises unless the summary says that the response is complete.
    """
    rest, stream = bytearray(), response.stream
    try:
        if not stream or not response.headers.get("Content-Type", "").startswith("application/x-ndjson"):
            raise api_error({"code": "http_error", "detail": "The response is not NDJSON, so the URL may not be that of a router"})
        while len(rest) <= _LINE_BYTES_MAX and (chunk := await stream.read()):
            rest += chunk
            if b"\n" not in chunk:
                continue
            *texts, rest = rest.split(b"\n")
            for line, text in ((decode_json(text), text) for text in map(bytes, texts) if text):
                if line.get("success") is False:
                    # "Not applied" would hold only for the last page.
                    raise api_error(line["error"] | {"outcome": "unknown"})
                if line.get("complete") is False:
                    raise api_error(line | {"code": "incomplete", "detail": "Some items are unreadable, or their nodes did not respond"})
                yield line, text
                if "success" in line:
                    return
        raise api_error({"code": "incomplete", "detail": "The response has ended or stalled before its last line"})
    finally:
        if stream:
            await stream.close()
