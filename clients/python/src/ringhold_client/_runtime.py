"""Everything that differs between the blocking client and the asyncio client.

The client's logic is written once, as coroutines that await only a `Runtime`. The methods of `BlockingRuntime` block instead of suspending,
so `run` can execute those coroutines without an event loop.
"""

import asyncio
import contextlib
import contextvars
import threading
import time
from collections.abc import AsyncGenerator, Coroutine, Generator
from typing import Any, Protocol, TypeVar

import httpx

T = TypeVar("T")


class Runtime(Protocol):
    @property
    def http(self) -> httpx.Client | httpx.AsyncClient: ...

    async def send(self, request: httpx.Request, stream: bool) -> httpx.Response:
        """Sends a request. With `stream`, the body of a successful response is left for `chunks`."""

    def chunks(self, response: httpx.Response) -> AsyncGenerator[bytes, None]:
        """Yields the body of a response as it arrives, and closes the response."""

    async def sleep(self, seconds: float) -> None: ...

    def signal(self) -> Any:
        """Creates an event for `wait`, which has the methods `set` and `is_set`."""

    async def wait(self, signal: Any, seconds: float) -> None:
        """Waits until the signal is set or the time is over."""

    async def shield(self, work: Coroutine[Any, Any, T]) -> T:
        """Runs work that goes on to its end even if the caller is cancelled."""

    def spawn(self, work: Coroutine[Any, Any, None], *, daemon: bool) -> None:
        """Runs work in the background. `close` waits for it, unless it is a daemon."""

    async def close(self, seconds: float) -> None:
        """Waits this long for background work, and closes the connections."""


def run(work: Coroutine[Any, Any, T]) -> T:
    """Executes a coroutine that never suspends."""
    try:
        work.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    work.close()
    raise RuntimeError("the blocking client cannot await; use AsyncClient")


def iterate(items: AsyncGenerator[T, None]) -> Generator[T, None, None]:
    """Iterates over an asynchronous generator that never suspends."""
    try:
        while True:
            yield run(items.__anext__())
    except StopAsyncIteration:
        return
    finally:
        run(items.aclose())


class BlockingRuntime:
    def __init__(self, **options: Any) -> None:
        self.http = httpx.Client(**options)
        self._threads: set[threading.Thread] = set()

    async def send(self, request: httpx.Request, stream: bool) -> httpx.Response:
        response = self.http.send(request, stream=stream)
        if not response.is_success:
            with contextlib.closing(response):
                response.read()
        return response

    async def chunks(self, response: httpx.Response) -> AsyncGenerator[bytes, None]:
        with contextlib.closing(response):
            for chunk in response.iter_bytes():
                yield chunk

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251

    def signal(self) -> threading.Event:
        return threading.Event()

    async def wait(self, signal: threading.Event, seconds: float) -> None:
        signal.wait(seconds)

    async def shield(self, work: Coroutine[Any, Any, T]) -> T:
        return await work

    def spawn(self, work: Coroutine[Any, Any, None], *, daemon: bool) -> None:
        def main() -> None:
            try:
                run(work)
            finally:
                self._threads.discard(thread)

        thread = threading.Thread(target=contextvars.copy_context().run, args=[main], name="ringhold", daemon=daemon)
        if not daemon:
            self._threads.add(thread)
        thread.start()

    async def close(self, seconds: float) -> None:
        deadline = time.monotonic() + seconds
        # A thread may start another one to release its lease.
        while (thread := next((one for one in self._threads.copy() if one.is_alive()), None)) and time.monotonic() < deadline:
            thread.join(deadline - time.monotonic())
        self.http.close()


class AsyncioRuntime:
    def __init__(self, **options: Any) -> None:
        self.http = httpx.AsyncClient(**options)
        # The event loop keeps only weak references to tasks.
        self._shielded: set[asyncio.Task[Any]] = set()
        self._workers: set[asyncio.Task[Any]] = set()
        self._daemons: set[asyncio.Task[Any]] = set()

    async def send(self, request: httpx.Request, stream: bool) -> httpx.Response:
        response = await self.http.send(request, stream=stream)
        if not response.is_success:
            async with contextlib.aclosing(response):
                await response.aread()
        return response

    async def chunks(self, response: httpx.Response) -> AsyncGenerator[bytes, None]:
        async with contextlib.aclosing(response):
            async for chunk in response.aiter_bytes():
                yield chunk

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def signal(self) -> asyncio.Event:
        return asyncio.Event()

    async def wait(self, signal: asyncio.Event, seconds: float) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await signal.wait()

    async def shield(self, work: Coroutine[Any, Any, T]) -> T:
        return await asyncio.shield(_start(work, self._shielded))

    def spawn(self, work: Coroutine[Any, Any, None], *, daemon: bool) -> None:
        _start(work, self._daemons if daemon else self._workers)

    async def close(self, seconds: float) -> None:
        if self._workers:
            await asyncio.wait(self._workers, timeout=seconds)
        for task in self._workers | self._daemons:
            task.cancel()
        # A cancelled worker starts the release of its lease, so more tasks may appear. Each request has a timeout.
        while tasks := self._workers | self._daemons | self._shielded:
            if (await asyncio.wait(tasks, timeout=seconds))[1]:
                break
        await self.http.aclose()


def _start(work: Coroutine[Any, Any, T], tasks: set[asyncio.Task[Any]]) -> asyncio.Task[T]:
    task = asyncio.create_task(work)
    tasks.add(task)
    task.add_done_callback(tasks.discard)
    return task
