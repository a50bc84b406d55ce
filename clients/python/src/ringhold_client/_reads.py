"""Reads one item: from the in-process cache, in a request that it shares, or alone."""

import functools
import marshal
import math
import time
from collections.abc import Awaitable
from dataclasses import dataclass
from typing import Any, TypeAlias

from ._combiner import Combiner, Kind
from ._encoding import Backend, encode_json, given, key_path
from ._local import LocalStore
from ._transport import ALONE, Prelude, Transport, decode_response, query

EncodedItem: TypeAlias = dict[str, Any]

VALUE_FIELDS = "value,data_type"
ITEM_FIELDS = f"{VALUE_FIELDS},ttl,created_at,metadata,version,strategy,backend"


@dataclass(slots=True)
class Lookup:
    """The reads of one call, which count as one hit or one miss."""

    backend: Backend | None
    fields: str = ITEM_FIELDS
    """The item has only these members."""
    is_counted: bool = False
    """Whether a read has got a response. The cluster leaves all later ones out of its statistics."""
    takes_stale: bool = False
    """Whether an expired item is returned, with a `ttl` of 0."""
    fail_fast: bool = False


class Reader:
    def __init__(self, transport: Transport, combiner: Combiner, local: LocalStore | None) -> None:
        self._transport, self._combiner, self._local = transport, combiner, local

    def read(self, name: str, lookup: Lookup) -> Awaitable[EncodedItem | None]:
        """Returns the item, from the in-process cache if it is there."""
        return self._read_through(self._local, name, lookup) if self._local else self.read_remote(name, lookup)

    async def read_remote(self, name: str, lookup: Lookup) -> EncodedItem | None:
        kind, params = _requests(lookup.fields, lookup.backend, lookup.takes_stale, lookup.is_counted, lookup.fail_fast)
        share: EncodedItem | Prelude | None = await self._combiner.join(kind, encode_json(name)) if self._combiner.takes_reads else ALONE
        if not isinstance(share, Prelude):
            lookup.is_counted = True
            return share
        if share.is_counted:
            _, params = _requests(lookup.fields, lookup.backend, lookup.takes_stale, True, lookup.fail_fast)
        response = await self._transport.send("GET", key_path("get", name), params=params, fail_fast=lookup.fail_fast, prelude=share)
        lookup.is_counted = True
        if lookup.fields == VALUE_FIELDS and response.headers.get("Content-Type", "") == "application/octet-stream":
            return {"value": response.content}
        body = decode_response(response)
        # A router of release 0.6.0 ignores `fields`, and sends `cache_item`.
        item: EncodedItem | None = body.get("item") or body.get("cache_item")
        return item

    async def _read_through(self, local: LocalStore, name: str, lookup: Lookup) -> EncodedItem | None:
        if content := local.get(slot := (name, lookup.backend)):
            kept: EncodedItem = marshal.loads(content)
            return kept
        ticket, started_at, expires_at = local.begin_read(slot), time.monotonic(), 0.0
        # The copy serves all kinds of reads.
        lookup.fields = ITEM_FIELDS
        try:
            item = await self.read_remote(name, lookup)
            if item and (ttl := item["ttl"]) != 0:
                # The TTL was rounded up.
                content, expires_at = marshal.dumps(item), math.inf if ttl is None else started_at + ttl - 1
            return item
        finally:
            local.end_read(slot, ticket, content, expires_at)


@functools.lru_cache
def _requests(fields: str, backend: Backend | None, takes_stale: bool, is_peek: bool, fail_fast: bool) -> tuple[Kind, str]:
    """Returns the kind of a read's batch, and the query of its own request."""
    params = given(fields=fields, backend=backend, stale=takes_stale or None, peek=is_peek or None)
    return Kind(f"get-batch{query(params)}", True, fail_fast), query(params | given(bytes=fields == VALUE_FIELDS or None))
