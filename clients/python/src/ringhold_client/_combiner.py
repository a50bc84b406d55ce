"""Sends the calls of one turn of an event loop as batches.

A batch is only the first attempt of its calls. A call that gets no result from it goes on alone, in its own task, and so keeps its own
credential, retries and error. No call joins a batch that was already sent, which could predate the caller's write.
"""

import asyncio
import contextlib
import copy
import time
from collections.abc import Awaitable, Hashable
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple, TypeAlias, cast

from ._credential import Identity
from ._errors import RingholdError, UnavailableError, api_error
from ._http.messages import Response
from ._parts import BATCH_ITEMS, entries_of
from ._routers import Router
from ._runtime import AsyncioRuntime
from ._transport import ALONE, Prelude, Transport, decode_response

Combine: TypeAlias = Literal["none", "reads", "all"]
"""Which calls share requests. `all` adds `set` without conditions."""

_BYTES_MAX = 256 << 10
_PAUSE_SECONDS = 10
"""How long calls go alone after a batch was refused, or has waited for a failure, because the next one probably would too."""
_SLOW_SECONDS = 0.5
_STATUSES = {"internal_error": 500, "unavailable": 503, "outcome_unknown": 503, "deadline_passed": 504}
"""The statuses with which a request for one key would have failed, where a second request would not do better."""
_RETRY_SECONDS = 1
"""The `Retry-After` of a router's 503."""
_NOT_A_BATCH = "The response is not that of a batch, so it comes from a proxy, or the URL is not that of a router"


class Kind(NamedTuple):
    """The calls that may share a request have the same credential and the same values here."""

    path: str
    """The endpoint and its query."""
    is_read: bool
    fail_fast: bool = False


class _Call(NamedTuple):
    entry: bytes
    result: asyncio.Future[Any]


@dataclass(slots=True)
class _Batch:
    size: int
    calls: list[_Call] = field(default_factory=list)
    """The calls that have joined the first one."""


class Combiner:
    def __init__(self, transport: Transport, combine: Combine) -> None:
        self._transport, self._paused_until = transport, 0.0
        self.takes_reads, self.takes_writes = combine != "none", combine == "all"
        self._open: dict[Hashable, _Batch] = {}
        """The batch that the next call of each event loop, kind and token joins."""

    def join(self, kind: Kind, entry: bytes) -> Awaitable[Any]:
        """Tries to send a call in a batch, where `entry` is its JSON. Returns its result, or a `Prelude` for its own request."""
        identity = self._transport.credential.fixed
        return self._add_with_token(kind, entry) if identity is None else self._add(kind, identity, None, entry)

    async def _add_with_token(self, kind: Kind, entry: bytes) -> Any:
        """The function may return another token for each caller."""
        try:
            identity = await self._transport.credential.headers()
        except RingholdError as error:
            return Prelude(error=error)
        share = await self._add(kind, identity, identity["X-API-Key"], entry)
        return Prelude(identity) if share is ALONE else share

    def _add(self, kind: Kind, identity: Identity, token: str | None, entry: bytes) -> Awaitable[Any]:
        loop = asyncio.get_running_loop()
        batch = self._open.get(group := (loop, kind, token))
        if not batch or len(batch.calls) + 1 == BATCH_ITEMS or (size := batch.size + len(entry) + 1) > _BYTES_MAX:
            return self._lead(group, kind, identity, entry)
        batch.size, result = size, loop.create_future()
        batch.calls.append(_Call(entry, result))
        return result

    async def _lead(self, group: Hashable, kind: Kind, identity: Identity, entry: bytes) -> Any:
        """Lets the other tasks that are ready run, and then starts the request for those that have joined."""
        if time.monotonic() < self._paused_until:
            return ALONE
        batch = self._open[group] = _Batch(len(entry) + 2)
        try:
            await asyncio.sleep(0)
        except asyncio.CancelledError:
            if batch.calls:
                self._start(kind, identity, batch.calls)
            raise
        finally:
            if self._open.get(group) is batch:
                del self._open[group]
        if not batch.calls:
            return ALONE
        result = asyncio.get_running_loop().create_future()
        self._start(kind, identity, [_Call(entry, result), *batch.calls])
        return await result

    def _start(self, kind: Kind, identity: Identity, calls: list[_Call]) -> None:
        task = cast(AsyncioRuntime, self._transport.runtime).start(self._send(kind, identity, calls), daemon=True)
        # Whatever ends the task without results has sent nothing, such as a cancellation before its first step.
        task.add_done_callback(lambda _: _resolve(calls, [ALONE] * len(calls)))

    async def _send(self, kind: Kind, identity: Identity, calls: list[_Call]) -> None:
        calls, started_at = [call for call in calls if not call.result.cancelled()], time.monotonic()
        if len(calls) < 2 or not (routers := await self._transport.routers.order(True, None)):
            return
        try:
            shares = await self._exchange(routers[0], kind, identity, [call.entry for call in calls])
        except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001
            shares = [self._after_batch_failure(routers[0], kind, error) for _ in calls]
        if time.monotonic() - started_at >= _SLOW_SECONDS and any(isinstance(share, Prelude) and share.error for share in shares):
            self._pause()
        _resolve(calls, shares)

    def _pause(self) -> None:
        self._paused_until = time.monotonic() + _PAUSE_SECONDS

    async def _exchange(self, router: Router, kind: Kind, identity: Identity, entries: list[bytes]) -> list[Any]:
        results: list[Any] = []

        def judge(response: Response) -> int:
            with contextlib.suppress(RingholdError, LookupError, TypeError):
                results[:] = entries_of(decode_response(response)) if response.status == 200 else []
            is_down = results and all(
                result and "error" in result and _STATUSES.get(result["error"]["code"], 0) >= 503 for result in results
            )
            return 503 if is_down else response.status

        content = b"[%b]" % b",".join(entries)
        response = await self._transport.post_once(
            router, kind.path, content, identity, judge, repeatable=kind.is_read, fail_fast=kind.fail_fast
        )
        if len(results) != len(entries):
            raise api_error({"code": "http_error", "detail": _NOT_A_BATCH, "outcome": "unknown"}, response.status)
        return [_after_failure(router, result["error"], response) if result and "error" in result else result for result in results]

    def _after_batch_failure(self, router: Router, kind: Kind, error: BaseException) -> Prelude:
        if not isinstance(error, RingholdError):
            # The client was closed, or a hook has raised. A read will run into that again, but a write may have been sent.
            lost = api_error({"code": "unreachable", "detail": f"The request has ended with {type(error).__name__}", "outcome": "unknown"})
            return ALONE if kind.is_read else Prelude(error=lost, router=router)
        if error.status == 401:
            # The token has expired, so each call asks for a new one.
            return Prelude()
        # A limit on the rate of requests would refuse single calls too.
        is_refused = 300 <= (error.status or 0) < 500 and error.code != "rate_limited"
        if is_refused or (kind.is_read and not isinstance(error, UnavailableError)):
            self._pause()
            return ALONE
        own = copy.copy(error)
        own.__cause__ = error.__cause__
        return Prelude(error=own, router=router)


def _resolve(calls: list[_Call], shares: list[Any]) -> None:
    for (_, result), share in zip(calls, shares, strict=True):
        if not result.done():
            result.set_result(share)


def _after_failure(router: Router, body: dict[str, Any], response: Response) -> Prelude:
    """A key that was refused, or did not fit into the response, is sent again, which gives it the exact error or its result."""
    if body["code"] == "too_large":
        return Prelude(is_counted=True)
    if not (status := _STATUSES.get(body["code"])):
        return ALONE
    body["request_id"] = response.headers.get("X-Request-Id", "")
    return Prelude(error=api_error(body, status, _RETRY_SECONDS if status == 503 else 0), router=router)
