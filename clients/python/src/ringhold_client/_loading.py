"""`get_or_load`: stampede protection and stale-while-revalidate.

A lease from the cluster picks one loader among all processes. Within a process, only the first caller that misses a key asks for the lease.
The others wait for its *flight* and then read the cache again, so they never get a value that was invalidated while it was loaded.

Releasing a lease deletes a stale item, so a refresh that fails must let its lease run out. That lease therefore lasts only for a second. A
second lease, on a key that is never stored, picks the one process that refreshes.
"""

import threading
import time
from collections.abc import Callable, Hashable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from ._encoding import Backend, Key, Slot, decode_json, decode_text, given, key_path
from ._errors import ConflictError, RingholdError, UnavailableError
from ._items import Items
from ._load import ForeignItem, Load, Loaded
from ._obstacles import Obstacle, in_refusal
from ._outage import log
from ._process import PerProcess
from ._reads import EncodedItem, Lookup
from ._transport import Transport, decode_response
from ._variants import generation_of, key_beside

REFRESHES_MAX = 16
"""The most background refreshes at a time. Other stale values are served as they are."""
_RETRY_SECONDS = 1
"""The shortest time between the starts of two refreshes of one item, in all processes together."""
_LOOKUPS_MAX = 4
"""Allows for a foreign item under the key and under the second keys. After that, the loader runs without the cache."""
_UNENCODABLE_MAX = 1000
"""The most keys that are remembered for a result that could not be encoded."""
_WAIT_SECONDS_MAX = 2
"""The longest wait of one request, which also bounds how long a cancelled caller's request goes on."""


@dataclass
class _Flight:
    done: Any
    error: Exception | None = None
    unstored: bytes | None = None
    """The item, if the cache could not take it. It is empty if the result has no encoded form, so that every caller must load."""


class _SecondKeyRefused(Exception):
    """The key patterns of the credential, or a low limit on keys, leave no room for a second key."""


class _Lease:
    """The right to load one key. Others wait until its holder calls `store` or `release`, or until its time is over."""

    def __init__(self, transport: Transport, load: Load, seconds: int | None = None) -> None:
        self._transport, self._load, self._seconds = transport, load, seconds or load.settings.lease
        self.token: str | None = None
        self.may_be_lost = False
        """The lease may have been granted in a response that never arrived. Waiting for it would then be waiting for nobody."""
        self._is_released = False

    async def acquire(self, wait: float) -> Any:
        """Reads the key, and takes the lease if the key is missing or stale and nobody else has it. It always follows another read."""
        settings = self._load.settings
        params = given(lease=self._seconds, wait=int(wait * 1000), stale=settings.stale_ttl > 0, backend=settings.backend, peek=True)
        path = key_path("get", self._load.name)
        response = await self._transport.send("GET", path, params=params, fail_fast=True, timeout=self._transport.timeout + wait)
        body = decode_response(response)
        self.token, self.may_be_lost = body.get("token"), response.is_repeat
        if self._is_released:
            # The caller was cancelled while the request was under way.
            await self.release()
        return body

    async def store(self, content: bytes) -> None:
        """Stores an item, which ends the lease. This can be repeated, because a token works only once."""
        await self._transport.send("POST", "set", content, headers={"If-Match": f'"{self.token}"'}, repeatable=True, fail_fast=True)
        self.token = None

    async def release(self) -> None:
        token, self.token, self._is_released = self.token, None, True
        if token:
            await self._delete(token, is_first=True)

    async def _delete(self, token: str, *, is_first: bool) -> None:
        path, params = key_path("delete", self._load.name), given(backend=self._load.settings.backend)
        try:
            await self._transport.send(
                "DELETE", path, params=params, headers={"If-Match": f'"{token}"'}, repeatable=True, fail_fast=is_first
            )
        except ConflictError:
            pass  # The lease has ended already.
        except RingholdError as error:
            if is_first and isinstance(error, UnavailableError):
                self._transport.runtime.spawn(self._retry_delete(token, error.retry_after), daemon=False)
            else:
                self._transport.report(f"The lease on {self._load.name!r} could not be released, and ends by itself", error)

    async def _retry_delete(self, token: str, retry_after: float) -> None:
        """Runs in the background, so that the caller does not wait for a cache that is down."""
        if retry_after <= self._transport.timeout:
            await self._transport.pause(0, retry_after)
            await self._delete(token, is_first=False)


def _lookup_of(load: Load) -> Lookup:
    return Lookup(load.settings.backend, takes_stale=load.settings.stale_ttl > 0, fail_fast=True)


class _RunningLoads:
    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.flights: dict[Hashable, _Flight] = {}
        self.refreshes: dict[Slot, Callable[[], bool]] = {}
        """For each key, the function that says whether its refresh still runs."""
        self.unencodable: set[Slot] = set()
        """The keys whose last result could not be encoded. Their callers wait for nobody, because they would have to load anyway."""

    def record(self, slot: Slot, *, is_encoded: bool) -> None:
        if is_encoded:
            self.unencodable.discard(slot)
            return
        if len(self.unencodable) >= _UNENCODABLE_MAX:
            self.unencodable.clear()
        self.unencodable.add(slot)


class Loading(Items):
    def __init__(self) -> None:
        self._running = PerProcess(_RunningLoads)

    async def _get_or_load(self, load: Load) -> Any:
        lookup = _lookup_of(load)
        for _ in range(_LOOKUPS_MAX):
            if load.obstacle or load.is_nested():
                break
            try:
                return await self._find_or_load(load, lookup)
            except ForeignItem as foreign:
                # The result has an item of its own, which only a counted read protects from eviction.
                load, lookup = foreign.load, _lookup_of(load)
            except _SecondKeyRefused as refusal:
                load = await self._displace(*refusal.args)
        return (await self._run(load)).result

    async def _delete_results(self, keys: list[Key], backend: Backend | None) -> bool:
        found = False
        for key in keys:
            try:
                found |= await self.delete(key, backend=backend)
            except RingholdError as error:
                # No call has stored a result under a key that the cache refuses.
                if not (error.status == 422 and in_refusal(error)):
                    raise
        return found

    async def _run(self, load: Load) -> Loaded:
        loaded = await load.run()
        self._running.get().record(load.slot, is_encoded=not loaded.obstacle)
        if loaded.obstacle:
            self._warn_uncached(load, loaded.obstacle)
        return loaded

    def _warn_uncached(self, load: Load, obstacle: Obstacle) -> None:
        function = load.function
        self._transport.warn((function, obstacle.kind), f"A result of {function[0]} is returned uncached, because {obstacle}")

    async def _displace(self, load: Load, item: Mapping[str, Any], cause: RingholdError) -> Load:
        """Deletes a foreign item, which has left no other place for the result."""
        self._transport.warn(
            (load.function, "second key"),
            f"The results of {load.function[0]} replace those of other releases, because a second key was refused: {cause}",
        )
        try:
            await self.delete(decode_text(load.name), backend=item["backend"])
        except RingholdError as error:
            self._tolerate(error, replace(load, first=None))
        return load

    async def _find_or_load(self, load: Load, lookup: Lookup) -> Any:
        # A little longer than a lease, so that this caller can take over from a process that has died.
        deadline = time.monotonic() + load.settings.lease + 1
        while (remaining := deadline - time.monotonic()) > 0:
            try:
                item, has_response = await self._reader.read(load.name, lookup), True
            except RingholdError as error:
                self._tolerate(error, load)
                item, has_response = None, False
            if item:
                return self._serve(load, item)
            running = self._running.get()
            if load.slot in running.unencodable or load.may_be_nested():
                return await self._lead(load, _Flight(None), deadline if has_response else 0, may_wait=False)
            own, place = _Flight(self._transport.runtime.signal()), (self._transport.runtime.scope(), load.slot, load.variant)
            with running.lock:
                flight = running.flights.setdefault(place, own)
            if flight is own:
                try:
                    return await self._lead(load, flight, deadline if has_response else 0)
                except Exception as error:
                    flight.error = None if isinstance(error, ForeignItem | _SecondKeyRefused) else error
                    raise
                finally:
                    with running.lock:
                        del running.flights[place]
                    flight.done.set()
            await self._transport.runtime.wait(flight.done, remaining)
            if flight.error:
                raise flight.error
            if flight.unstored:
                return load.result(decode_json(flight.unstored))
            if flight.unstored is not None:
                break
        return (await self._run(load)).result

    async def _lead(self, load: Load, flight: _Flight, deadline: float, *, may_wait: bool = True) -> Any:
        """Waits for the value or the lease until the deadline. Then it loads, with or without the lease."""
        lease, shield = _Lease(self._transport, load), self._transport.runtime.shield
        try:
            try:
                while not lease.token and not lease.may_be_lost and (remaining := deadline - time.monotonic()) > 0:
                    response = await shield(lease.acquire(min(remaining, _WAIT_SECONDS_MAX) if may_wait else 0))
                    if response["found"] and not lease.token:
                        return load.result(response["cache_item"])
                    if not may_wait:
                        break
            except RingholdError as error:
                self._tolerate(error, load)
            result, content, _ = await self._run(load)
            if not content or not lease.token or not await self._store(load, lease, content):
                flight.unstored = content
            return result
        finally:
            await shield(lease.release())

    async def _store(self, load: Load, lease: _Lease, content: bytes) -> bool:
        """Returns false if the cache is down or refuses the value."""
        try:
            # An invalidation deletes only the first item, so it does not end the lease on a second key.
            if load.first and not ((first := await self._peek(load.first[0])) and generation_of(first) == generation_of(load.first[1])):
                return True
            with self._writing([load.name], load.settings.backend):
                await lease.store(content)
        except ConflictError:
            pass  # The key was written or invalidated during the load, so the value may be outdated.
        except RingholdError as error:
            if obstacle := in_refusal(error):
                self._warn_uncached(load, obstacle)
            elif error.status == 422:
                # Invalid options, such as a `stale_ttl` where a backend keeps the item, would prevent caching for ever.
                raise
            else:
                self._transport.report(f"The value of {load.name!r} was not stored", error)
            return False
        return True

    async def _peek(self, load: Load) -> Any:
        """Returns the item that the cluster has at the moment, or None."""
        return await self._reader.read_remote(load.name, replace(_lookup_of(load), is_counted=True))

    def _serve(self, load: Load, item: EncodedItem) -> Any:
        value = load.result(item)
        if item["ttl"] == 0:
            running = self._running.get()
            with running.lock:
                running.refreshes = {slot: is_running for slot, is_running in running.refreshes.items() if is_running()}
                if load.slot not in running.refreshes and len(running.refreshes) < REFRESHES_MAX:
                    running.refreshes[load.slot] = self._transport.runtime.spawn(self._refresh(load), daemon=False)
        return value

    async def _refresh(self, load: Load) -> None:
        turn, shield = _Lease(self._transport, replace(load, name=key_beside(load.name, "refresh"))), self._transport.runtime.shield
        try:
            try:
                await shield(turn.acquire(0))
            except RingholdError as error:
                if not _refuses_key(error):
                    raise
                # The item's own lease must then keep the other processes from refreshing it.
                await self._reload(load, load.settings.lease)
            if turn.token:
                await self._reload(load, _RETRY_SECONDS)
        except RingholdError as error:
            self._transport.report(f"The refresh of {load.name!r} has failed", error)
        finally:
            await shield(turn.release())

    async def _reload(self, load: Load, seconds: int) -> None:
        lease, shield = _Lease(self._transport, load, seconds), self._transport.runtime.shield
        await shield(lease.acquire(0))
        # The item is read again, because the lease guards only against the invalidations that come after it.
        if not lease.token or not (stale := await self._peek(load)):
            return await shield(lease.release())
        try:
            content = (await self._run(replace(load, generation=generation_of(stale)))).content
        except Exception:  # noqa: BLE001
            return log.exception("The refresh of %r has failed", load.name)
        try:
            if content:
                await self._store(load, lease, content)
            if lease.token:
                # The lease may have run out. If the stale item is still there, neither its key nor its tags have been invalidated.
                await shield(lease.release())
                await shield((lease := _Lease(self._transport, load)).acquire(0))
                is_intact = lease.token and (item := await self._peek(load)) and item["version"] == stale["version"]
                if content and is_intact and _tags(decode_json(content)) <= _tags(stale):
                    await self._store(load, lease, content)
        finally:
            await shield(lease.release())

    def _tolerate(self, error: RingholdError, load: Load) -> None:
        """Raises an error that the application must fix, such as a wrong API key. After any other, the loader stands in for the cache."""
        if load.first and _refuses_key(error):
            raise _SecondKeyRefused(*load.first, error)
        if obstacle := in_refusal(error):
            self._warn_uncached(load, obstacle)
            return
        detail = error.body.get("detail")
        is_upgrading = isinstance(detail, list) and all(fault["type"] == "not_available" for fault in detail)
        # A backend that is not configured has the same type of error.
        if error.status in (401, 403, 422) and (load.settings.backend or not is_upgrading):
            raise error
        self._transport.report(f"Loading {load.name!r} without the cache", error)


def _refuses_key(error: RingholdError) -> bool:
    return error.status == 403 or getattr(in_refusal(error), "kind", None) == "key"


def _tags(item: Mapping[str, Any]) -> set[str]:
    return set((item.get("metadata") or {}).get("tags") or ())
