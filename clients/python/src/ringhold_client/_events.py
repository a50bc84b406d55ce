"""Reads the stream of changes."""

import json
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from dataclasses import dataclass, field

from ._encoding import Backend, Key, decode_text
from ._errors import RingholdError, UnavailableError, api_error
from ._transport import Transport

SILENCE_SECONDS = 10.0
"""A stream that is silent for this long has missed several heartbeats, and is broken."""
_BACKOFF_STEPS_MAX = 4
"""Keeps the pause between two connections below two seconds, so that a stream is back soon after the cache is."""
_LINE_BYTES_MAX = 1 << 20


@dataclass(frozen=True)
class Event:
    """A change in the cache, or of the stream's state."""

    kind: str
    """`set`, `delete`, `expire` or `evict` for one key, and `clear` for all. After `ready` every change is reported, until a `reset`."""
    key: Key | None = None
    version: str | None = None
    backend: Backend | None = field(default=None, compare=False, kw_only=True)


async def read_stream(
    transport: Transport, params: Mapping[str, str], last_id: str | None = None
) -> AsyncGenerator[tuple[Event, str | None], None]:
    """Yields the events of one connection, including heartbeats, with their ids. It ends when the connection does."""
    headers = {"Last-Event-ID": last_id} if last_id else {}
    response = await transport.send("GET", "events", params=params, headers=headers, timeout=SILENCE_SECONDS, stream=True)
    if not (stream := response.stream):
        raise _not_a_stream()
    rest, fields = b"", dict[str, str]()
    try:
        if not response.headers.get("Content-Type", "").lower().startswith("text/event-stream"):
            raise _not_a_stream()
        while chunk := await stream.read():
            *lines, rest = (rest + chunk).split(b"\n")
            if len(rest) > _LINE_BYTES_MAX:
                raise _not_a_stream()
            for line in lines:
                name, _, value = line.removesuffix(b"\r").decode().partition(":")
                if name in ("event", "data", "id"):
                    fields[name] = value.removeprefix(" ")
                elif not line.strip() and "event" in fields:
                    data = json.loads(fields.get("data") or "{}")
                    key = None if data.get("key") is None else decode_text(data["key"])
                    yield Event(fields["event"], key, data.get("version"), backend=data.get("backend")), fields.get("id")
                    fields = {}
    finally:
        await stream.close()


async def follow(transport: Transport, params: Mapping[str, str], reconnect: bool) -> AsyncGenerator[Event, None]:
    """Yields events, and resumes at any router when a connection ends. With `reconnect`, it goes on trying while none serves it."""
    last_id, is_ready, failures = None, False, 0
    while True:
        retry_after = 0.0
        try:
            async with aclosing(read_stream(transport, params, last_id)) as events:
                async for event, event_id in events:
                    last_id, failures = last_id if event_id is None else event_id, 0
                    # The caller need not know that the stream was resumed without a loss.
                    if event.kind != "heartbeat" and not (event.kind == "ready" and is_ready):
                        is_ready = event.kind == "ready" or (is_ready and event.kind != "reset")
                        yield event
        except UnavailableError as error:
            if not reconnect:
                raise
            transport.report("The event stream is interrupted", error)
            failures, retry_after = failures + 1, error.retry_after
        if is_ready and not last_id:
            is_ready = False
            yield Event("reset")
        await pause_stream(transport, failures, retry_after)


async def pause_stream(transport: Transport, failures: int, retry_after: float) -> None:
    await transport.pause(min(failures, _BACKOFF_STEPS_MAX), retry_after)


def _not_a_stream() -> RingholdError:
    return api_error({"code": "http_error", "detail": "The response is not an event stream"})
