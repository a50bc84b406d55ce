"""The calls for items, batches, transactions, invalidation, keys and events."""

import itertools
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, NamedTuple, TypeVar

from ._arguments import checked
from ._combiner import Combiner, Kind
from ._encoding import (
    Backend,
    Item,
    Key,
    Metadata,
    Strategy,
    decode_item,
    decode_text,
    decode_value,
    encode_json,
    encode_key,
    encode_value,
    given,
    item_options,
    key_path,
    tag_list,
)
from ._errors import RingholdError, api_error, batch_error, may_retry
from ._events import Event, follow
from ._http.messages import PROGRESS
from ._local import LocalStore
from ._parts import TAGS_MAX, chunks, entries_of, in_parts, is_impossible
from ._process import PerProcess
from ._reads import ITEM_FIELDS, VALUE_FIELDS, EncodedItem, Lookup, Reader
from ._transaction import Transaction
from ._transport import ALONE, Prelude, Transport, decode_response
from ._variants import marked, second_key, variant_of

K = TypeVar("K", bound=Key)

PAGE_SIZE = 1000
_RESULT_FIELDS = {"set": "version", "delete": "found", "incr": "value"}
_SET_BATCH = Kind("set-batch", is_read=False)
_EVERYTHING: Any = ...
"""Stands for a pattern that was left out. None may be a pattern that the caller has failed to find."""


class Connection(NamedTuple):
    """The parts of a client that each process has for itself."""

    transport: Transport
    local: LocalStore | None
    combiner: Combiner
    reader: Reader


@checked
class Items:
    _connection: PerProcess[Connection]

    @property
    def _transport(self) -> Transport:
        return self._connection.get().transport

    @property
    def _local(self) -> LocalStore | None:
        return self._connection.get().local

    @property
    def _reader(self) -> Reader:
        return self._connection.get().reader

    async def get(self, key: Key, default: Any = None, *, backend: Backend | None = None) -> Any:
        """Returns the value of a key, or `default` if it is missing."""
        if variant_of(key):
            _, item = await self._find(key, self._reader.read, Lookup(backend))
        else:
            item = await self._reader.read(encode_key(key), Lookup(backend, VALUE_FIELDS))
        return decode_value(item) if item else default

    async def get_item(self, key: Key, *, backend: Backend | None = None) -> Item | None:
        """Returns a value with its version, TTL, tags and metadata. It never comes from the in-process cache."""
        return decode_item((await self._find(key, self._reader.read_remote, Lookup(backend)))[1])

    async def set(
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
    ) -> str:
        """Stores bytes or a JSON value, and returns its version. Raises `ConflictError` if a condition does not hold.

        `ttl` is in seconds. None means the cluster's default, and 0 means that the item never expires.

        Tuples become lists, and the keys of a dictionary become text. Sets, dates, other objects, nested bytes and keys that become the
        same text raise `TypeError`, and NaN and infinity raise `ValueError`. `tags` are added to those in `metadata`, whose names that
        start with `ringhold_` belong to the client.
        """
        item, variant = encode_value(value) | item_options(ttl, stale_ttl, tags, backend, strategy, metadata), variant_of(key)
        # Variants that differ only in their code or a connection are probably all outdated, so the write takes the place of them all.
        is_one_of_many = variant and (variant.depends_on == "attributes" or if_absent or if_version is not None)
        name = await self._name_of_result(key, backend) if is_one_of_many else encode_key(key)
        body = given(key=name, if_absent=if_absent or None, if_version=if_version) | (
            marked(item, key) if name == encode_key(key) else item
        )
        content, (transport, _, combiner, _) = encode_json(body), self._connection.get()
        with self._writing([name], backend):
            share = await combiner.join(_SET_BATCH, content) if combiner.takes_writes and not if_absent and if_version is None else ALONE
            result = decode_response(await transport.send("POST", "set", content, prelude=share)) if isinstance(share, Prelude) else share
        return str(result["version"])

    async def delete(self, key: Key, *, if_version: str | None = None, backend: Backend | None = None) -> bool:
        """Deletes a key, and returns whether it existed."""
        name = encode_key(key) if if_version is None else await self._name_of_result(key, backend)
        headers = {} if if_version is None else {"If-Match": f'"{if_version}"'}
        with self._writing([name], backend):
            response = await self._transport.call("DELETE", key_path("delete", name), params=given(backend=backend), headers=headers)
        return bool(response["found"])

    async def touch(self, key: Key, ttl: int, *, backend: Backend | None = None) -> bool:
        """Gives a key a new TTL, and returns whether it exists."""
        name = await self._name_of_result(key, backend)
        with self._writing([name], backend):
            return bool((await self._transport.call("POST", key_path("touch", name), {"ttl": ttl} | given(backend=backend)))["found"])

    async def incr(
        self,
        key: Key,
        by: int = 1,
        *,
        min: int | None = None,
        max: int | None = None,
        ttl: int | None = None,
        backend: Backend | None = None,
        strategy: Strategy | None = None,
        metadata: Metadata | None = None,
    ) -> int:
        """Adds to a counter that starts at 0, and returns the sum. `ttl`, `strategy` and `metadata` apply only to a new counter.

        If the sum would be below `min` or above `max`, it changes nothing and raises a `ConflictError`.
        """
        name, body = encode_key(key), given(by=by, min=min, max=max) | item_options(ttl, 0, (), backend, strategy, metadata)
        with self._writing([name], backend):
            return int((await self._transport.call("POST", key_path("incr", name), body))["value"])

    async def get_many(self, keys: Iterable[K], *, backend: Backend | None = None) -> dict[K, Any]:
        """Returns the values of the keys that exist. If some keys fail, it raises a `BatchError` that has the other values."""
        keys = list(_key_list(keys))
        variants = {key: variant for key in keys if (variant := variant_of(key))}
        params = given(fields=ITEM_FIELDS if variants else VALUE_FIELDS, backend=backend)
        results, errors = await self._batch("get-batch", {key: encode_key(key) for key in keys}, params)
        # A dictionary has one entry for equal keys, which must not be the result of only one of their variants.
        for key in {key for key in keys if key in variants and key in results and variant_of(key) != variants[key]} if variants else ():
            results[key] = None
        for key, variant in variants.items():
            if results.get(key) and not variant.owns(results[key]):
                name = second_key(encode_key(key), results.pop(key), variant)
                try:
                    results[key] = await self._reader.read_remote(name, Lookup(backend))
                except RingholdError as error:
                    errors[key] = error
        values = {key: decode_value(item) for key, item in results.items() if item}
        if errors:
            raise batch_error(errors, len(errors), len(results) + len(errors), values)
        return values

    async def set_many(
        self,
        values: Mapping[K, object],
        *,
        ttl: int | None = None,
        stale_ttl: int = 0,
        tags: Iterable[str] = (),
        backend: Backend | None = None,
        strategy: Strategy | None = None,
        metadata: Metadata | None = None,
    ) -> None:
        """Stores many values, each on its own. Raises `BatchError` if some keys fail."""
        options = item_options(ttl, stale_ttl, tags, backend, strategy, metadata)
        entries = {
            key: self._marked_in_batch({"key": encode_key(key)} | encode_value(value) | options, key) for key, value in values.items()
        }
        with self._writing([entry["key"] for entry in entries.values()], backend):
            _complete(*await self._batch("set-batch", entries, {}))

    async def delete_many(self, keys: Iterable[Key], *, backend: Backend | None = None) -> int:
        """Deletes many keys, and returns how many existed. Raises `BatchError` if some keys fail."""
        entries = {key: encode_key(key) for key in _key_list(keys)}
        with self._writing(entries.values(), backend):
            results = _complete(*await self._batch("delete-batch", entries, given(backend=backend))).values()
        return sum(result["found"] for result in results)

    async def transact(self, transaction: Transaction) -> list[Any]:
        """Applies all operations or none, and returns the result of each."""
        operations = list(transaction.operations)
        written = [operation["key"] for operation in operations if operation["op"] != "get"]
        with self._writing(written):
            response = await self._transport.call("POST", "transaction", operations, repeatable=not written)
        results = [(operation["op"], entry["result"]) for operation, entry in zip(operations, response["results"], strict=True)]
        for at, variant in transaction._variants.items():
            if (result := results[at][1])["found"] and not variant.owns(result["cache_item"]):
                results[at] = ("get", {})
        return [decode_item(result.get("cache_item")) if op == "get" else result[_RESULT_FIELDS[op]] for op, result in results]

    async def invalidate(self, *, tags: Iterable[str] = (), pattern: str | None = None, backend: Backend | None = None) -> int:
        """Deletes the items that have any of the tags or match the glob, in one backend or else in all, and returns their number."""
        names = tag_list(tags)
        possible = [name for name in names if not is_impossible(name)]
        if names and not possible and pattern is None:
            return 0

        async def send(part: Sequence[str]) -> list[int]:
            is_first = not part or part[0] is possible[0]
            body = given(tags=part or None, pattern=pattern if is_first else None, backend=backend)
            return [await self._delete_all("invalidate", body)]

        return sum(await in_parts(possible, send, TAGS_MAX))

    async def clear(self, *, pattern: str = _EVERYTHING, backend: Backend | None = None) -> int:
        """Deletes the namespace's items, or those that match the glob, and returns about how many there were.

        To delete all items, leave `pattern` out. None raises `TypeError`.
        """
        if pattern is None:
            raise TypeError("the argument pattern of clear must be a str, not None; to delete all items, leave it out")
        return await self._delete_all("clear", None, **given(pattern=None if pattern is _EVERYTHING else pattern, backend=backend))

    async def keys(
        self, pattern: str | None = None, *, tag: str | None = None, backend: Backend | None = None
    ) -> AsyncGenerator[Key, None]:
        """Yields the keys that match the glob and have the tag. Each key that exists throughout comes exactly once."""
        cursor = ""
        while cursor is not None:
            params = {**given(pattern=pattern, tag=tag, backend=backend, limit=PAGE_SIZE, cursor=cursor), "include_total": False}
            page = await self._transport.call("GET", "keys", params=params)
            if not page["complete"]:
                raise api_error({"code": "incomplete", "detail": "Some nodes did not contribute to the list of keys"})
            for entry in page["keys"]:
                yield decode_text(entry["key"])
            cursor = page["next_cursor"]

    def events(
        self, pattern: str | None = None, *, kinds: Iterable[str] = (), reconnect: bool = False, backend: Backend | None = None
    ) -> AsyncGenerator[Event, None]:
        """Yields `ready`, and then the changes of the keys that match the glob, in one backend or else in all. An event may come twice.

        The stream moves to another router if its own fails. `reset` means that events were lost; another `ready` follows it.
        If no router can serve the stream, it raises `UnavailableError`, or with `reconnect` keeps trying.
        """
        return follow(self._transport, given(pattern=pattern, kinds=",".join(tag_list(kinds)) or None, backend=backend), reconnect)

    async def _find(
        self, key: Key, read: Callable[[str, Lookup], Awaitable[EncodedItem | None]], lookup: Lookup
    ) -> tuple[str, EncodedItem | None]:
        """Returns the name under which a key's value belongs, and its item. The result of another variant is a miss."""
        second_lookup = Lookup(lookup.backend, is_counted=lookup.is_counted)
        item = await read(name := encode_key(key), lookup)
        if not (variant := variant_of(key)) or not item or variant.owns(item):
            return name, item
        name = second_key(name, item, variant)
        return name, await read(name, second_lookup)

    async def _name_of_result(self, key: Key, backend: Backend | None) -> str:
        """Costs a read only for a key with a variant. A credential that may not read takes the first item's place."""
        if not variant_of(key):
            return encode_key(key)
        try:
            return (await self._find(key, self._reader.read_remote, Lookup(backend, is_counted=True)))[0]
        except RingholdError as error:
            if error.status != 403:
                raise
            return encode_key(key)

    def _marked_in_batch(self, item: dict[str, Any], key: Key) -> dict[str, Any]:
        """The caller's dictionary may have merged the equal keys of two objects, and kept one's key with the other's value."""
        if (variant := variant_of(key)) and variant.depends_on != "code":
            self._transport.warn(
                "set_many", "A cached function ignores what a batch stores under a key that several objects share. Use set"
            )
            return item
        return marked(item, key)

    @contextmanager
    def _writing(self, names: Iterable[str], backend: Backend | None = None) -> Iterator[None]:
        """Makes the next read see this client's write, whose event may take longer. A write that fails may have been applied too."""
        try:
            yield
        finally:
            if self._local:
                for name in names:
                    self._local.invalidate(name, backend)

    async def _delete_all(self, path: str, body: object, **params: str) -> int:
        headers = {"Accept": f"application/json, {PROGRESS}"}
        try:
            response = await self._transport.call("POST", path, body, params=params, headers=headers, repeatable=True)
            return int(response["deleted_count"])
        finally:
            if self._local:
                self._local.clear()

    async def _batch(
        self, path: str, entries: Mapping[K, object], params: Mapping[str, object], on_response: Callable[[Any], None] = lambda _: None
    ) -> tuple[dict[K, Any], dict[Key, RingholdError]]:
        """Returns the result or the error of each key. Keys that fail alone are retried under the same rules as requests."""
        pending, is_read = {key: encode_json(entry) for key, entry in entries.items()}, path in ("get-batch", "warm-check")
        results, errors = dict[K, Any](), dict[Key, RingholdError]()

        async def send(keys: Sequence[K]) -> list[Any]:
            # A warm-up's entries are objects with one member each, which are merged.
            if path == "warm":
                content = b"{%b}" % b",".join(pending[key][1:-1] for key in keys)
            else:
                content = b"[%b]" % b",".join(map(pending.__getitem__, keys))
            response = decode_response(await self._transport.send("POST", path, content, params=params, repeatable=is_read))
            on_response(response)
            responses = entries_of(response)
            # A response has a size limit too. The values that have not fit are read again.
            left_out = [
                at for at, entry in enumerate(responses) if is_read and entry and "error" in entry and entry["error"]["code"] == "too_large"
            ]
            if 0 < len(left_out) < len(keys):
                for at, entry in zip(left_out, await send([keys[at] for at in left_out]), strict=True):
                    responses[at] = entry
            return responses

        for attempt in itertools.count():
            for keys in chunks(pending):
                try:
                    responses = await in_parts(keys, send)
                except RingholdError as error:
                    if is_read and results:
                        # What has arrived is kept. The remaining requests would probably fail too, and take as long.
                        return results, errors | {key: error for key in pending if key not in results}
                    if (results or errors) and error.outcome == "not_applied":
                        # That holds only for this part of the batch.
                        error.outcome = "unknown"
                    raise
                for key, entry in zip(keys, responses, strict=True):
                    if entry and "error" in entry:
                        errors[key] = api_error(entry["error"])
                    else:
                        results[key] = entry
                        if errors:
                            errors.pop(key, None)
            pending = {key: pending[key] for key in errors if key in pending and may_retry(errors[key], is_read)}
            if not pending or attempt >= self._transport.retries:
                break
            await self._transport.pause(attempt, 0)
        return results, errors


def _complete(results: dict[K, Any], errors: Mapping[Key, RingholdError]) -> dict[K, Any]:
    if errors:
        raise batch_error(errors, len(errors), len(results) + len(errors))
    return results


def _key_list(keys: Iterable[K]) -> Iterable[K]:
    if isinstance(keys, str | bytes):
        raise TypeError("expected a collection of keys, not one key")
    return keys
