"""Splits a call that exceeds a limit of the routers into several requests, and a batch's response into its results."""

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from typing import Any, TypeVar

from ._errors import RingholdError

T = TypeVar("T")
R = TypeVar("R")

TAGS_MAX = 128
_TAG_BYTES_MAX = 128
# These are within the routers' default limits.
BATCH_ITEMS = 1000
_BATCH_BYTES = 4 << 20


def entries_of(response: Mapping[str, Any]) -> list[Any]:
    """Returns for each key of a batch its result, or else a dictionary with its `error`. The result of a read is its item, or None."""
    if "items" in response:
        return list(response["items"])
    # A router of release 0.6.0 ignores `fields`.
    if "found_count" in response:
        return [entry["result"].get("cache_item") if entry["success"] else entry for entry in response["results"]]
    return [entry.get("result") if entry["success"] else entry for entry in response["results"]]


async def in_parts(items: Sequence[T], send: Callable[[Sequence[T]], Awaitable[list[R]]], size: int | None = None) -> list[R]:
    """Sends `size` items at a time, or all, and joins the results. Whenever the router refuses a part as too large, it sends less."""
    results, size, done = list[R](), size or len(items), 0
    while True:
        part = items[done : done + size]
        try:
            results += await send(part)
        except RingholdError as error:
            if error.status == 413 and len(part) > 1:
                size = min(len(part) // 2, BATCH_ITEMS)
                continue
            if done and error.outcome == "not_applied":
                # That holds only for this part.
                error.outcome = "unknown"
            raise
        if (done := done + len(part)) == len(items):
            return results


def chunks(entries: Mapping[T, bytes]) -> Iterator[list[T]]:
    keys, size = list[T](), 0
    for key, entry in entries.items():
        if keys and (len(keys) == BATCH_ITEMS or size + len(entry) > _BATCH_BYTES):
            yield keys
            keys, size = [], 0
        keys.append(key)
        size += len(entry)
    if keys:
        yield keys


def is_impossible(tag: object) -> bool:
    """Whether no item can have this text as a tag. A tag of another type is a mistake, which the router reports."""
    try:
        return isinstance(tag, str) and not 1 <= len(tag.encode()) <= _TAG_BYTES_MAX
    except UnicodeEncodeError:
        return True
