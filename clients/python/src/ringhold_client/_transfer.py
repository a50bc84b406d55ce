"""The calls that warm the cache and export its items."""

from collections.abc import AsyncGenerator, Awaitable, Mapping
from contextlib import aclosing
from dataclasses import dataclass, field
from typing import Any

from ._arguments import checked
from ._encoding import Backend, Item, Key, decode_json, decode_text, encode_key, encode_value, given, item_fields, key_path
from ._errors import BatchError, RingholdError, api_error, batch_error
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


@checked
class Transfer(Items):
    async def warm(self, values: Mapping[K, object], *, ttl: int | None = None, backend: Backend | None = None) -> WarmResult:
        """Stores JSON values ahead of their first use. Raises `BatchError` if some keys fail or do not fit."""
        keys, evictions = {encode_key(key): key for key in values}, list[Any]()
        if any("data_type" in encode_value(value) for value in values.values()):
            raise TypeError("warm takes JSON values; store bytes with set_many")
        entries = {key: {name: values[key]} for name, key in keys.items()}
        pending, errors, lost = entries, dict[Key, RingholdError](), dict[Key, RingholdError]()
        with self._writing(keys, backend):
            for _ in range(_WARM_ATTEMPTS):
                errors |= await _key_errors(
                    self._batch("warm", pending, given(ttl=ttl, backend=backend), lambda body: evictions.append(body.get("evicted_count")))
                )
                # Each request checks only its own items, and a later one may have evicted them.
                if len(evictions) > 1 and any(evictions):
                    lost = await self._evicted({key: name for name, key in keys.items() if key not in errors}, backend)
                if not (pending := {key: entry for key, entry in entries.items() if key in lost}):
                    break
        if errors := errors | lost:
            raise batch_error(errors, len(errors), len(entries))
        return WarmResult(stored=len(entries), skipped=0, evicted=None if None in evictions else sum(evictions))

    async def _evicted(self, names: Mapping[K, str], backend: Backend | None) -> dict[Key, RingholdError]:
        try:
            return await _key_errors(self._batch("warm-check", names, given(backend=backend)))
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
        (summary,) = [line async for line in _lines(response) if "success" in line]
        if errors := {decode_text(one["key"]): api_error(one["error"]) for one in summary["errors"]}:
            raise batch_error(errors, summary["failed_count"], summary["total_items"])
        return WarmResult(stored=summary["successful_count"], skipped=summary["skipped_count"], evicted=summary.get("evicted_count"))

    async def export(self, pattern: str | None = None, *, backend: Backend | None = None) -> AsyncGenerator[ExportedItem, None]:
        """Yields the items that match the glob. If some are missing, it raises `UnavailableError` after the others."""
        response = await self._transport.send("GET", "export", params=given(format="ndjson", pattern=pattern, backend=backend), stream=True)
        async with aclosing(_lines(response)) as lines:
            async for line in lines:
                if "success" not in line:
                    yield ExportedItem(key=decode_text(line["key"]), record=line, **item_fields(line))


async def _key_errors(batch: Awaitable[object]) -> dict[Key, RingholdError]:
    """Returns the error of each key that fails in a batch."""
    try:
        await batch
    except BatchError as error:
        return dict(error.errors)
    return {}


async def _lines(response: Response) -> AsyncGenerator[Any, None]:
    """Yields the lines of an NDJSON response up to its summary, which has the field `success`. Raises unless that is complete."""
    rest, stream = bytearray(), response.stream
    try:
        if not stream or not response.headers.get("Content-Type", "").startswith("application/x-ndjson"):
            raise api_error({"code": "http_error", "detail": "The response is not NDJSON, so the URL may not be that of a router"})
        while len(rest) <= _LINE_BYTES_MAX and (chunk := await stream.read()):
            rest += chunk
            if b"\n" not in chunk:
                continue
            *texts, rest = rest.split(b"\n")
            for line in (decode_json(bytes(text)) for text in texts if text):
                if line.get("success") is False:
                    # "Not applied" would hold only for the last page.
                    raise api_error(line["error"] | {"outcome": "unknown"})
                if line.get("complete") is False:
                    raise api_error(line | {"code": "incomplete", "detail": "Some items are unreadable, or their nodes did not respond"})
                yield line
                if "success" in line:
                    return
        raise api_error({"code": "incomplete", "detail": "The response has ended or stalled before its last line"})
    finally:
        if stream:
            await stream.close()
