"""How a request of the asyncio client waits for a connection and for its response."""

import asyncio
from collections.abc import Awaitable, Callable

from .messages import POLL_SECONDS, Failure, NoResponse, Request, Response


async def take_slot(slots: asyncio.Semaphore, request: Request) -> None:
    """This wait has a time limit of its own, so that a queue in the client is not held against the router."""
    if not slots.locked():
        await slots.acquire()
        return
    try:
        async with asyncio.timeout(request.timeout):
            await slots.acquire()
    except TimeoutError as error:
        raise NoResponse(Failure.BUSY) from error


async def in_time(request: Request, response: Awaitable[Response]) -> Response:
    """Waits for the response until the request has timed out or is futile."""
    poller = None
    try:
        async with asyncio.timeout(request.timeout) as limit:
            poller = _Poller(request.is_futile, limit) if request.is_futile else None
            return await response
    except TimeoutError as error:
        raise NoResponse(Failure.TIMED_OUT) from error
    finally:
        if poller:
            poller.timer.cancel()


class _Poller:
    """Ends a time limit early. A closure that schedules itself would leave a cycle for the garbage collector with every request."""

    def __init__(self, is_futile: Callable[[], bool], limit: asyncio.Timeout) -> None:
        self._is_futile, self._limit, self._loop = is_futile, limit, asyncio.get_running_loop()
        self.timer = self._loop.call_later(POLL_SECONDS, self._poll)

    def _poll(self) -> None:
        if not self._is_futile():
            self.timer = self._loop.call_later(POLL_SECONDS, self._poll)
        elif not self._limit.expired():
            self._limit.reschedule(self._loop.time())
