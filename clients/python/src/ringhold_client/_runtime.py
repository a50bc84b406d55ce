"""Everything that differs between the blocking client and the asyncio client.

The client's logic is written once, as coroutines that await only a `Runtime`. The methods of `BlockingRuntime` block instead of suspending,
so `run` can execute those coroutines without an event loop.
"""

import asyncio
import contextlib
import contextvars
import sys
import threading
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator, Hashable
from typing import Any, Protocol, TypeVar

from ._http.messages import Http, Request, Response

T = TypeVar("T")

_CLOSED = "Cannot send a request, as the client has been closed."


class Runtime(Protocol):
    def send(self, request: Request) -> Awaitable[Response]:
        """Sends a request at most once. Raises `NoResponse`."""

    def scope(self) -> Hashable:
        """Identifies the callers that can wait for each other's signals."""

    async def sleep(self, seconds: float) -> None: ...

    def signal(self) -> Any:
        """Creates an event for `wait`, which has the methods `set` and `is_set`."""

    async def wait(self, signal: Any, seconds: float) -> None:
        """Waits until the signal is set or the time is over."""

    async def shield(self, work: Coroutine[Any, Any, T]) -> T:
        """Runs work that goes on to its end even if the caller is cancelled."""

    def spawn(self, work: Coroutine[Any, Any, None], *, daemon: bool) -> Callable[[], bool]:
        """Runs work in the background, and returns a function that says whether it still runs. `close` waits for it, unless it is a daemon."""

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
    def __init__(self, http: Http) -> None:
        self._http, self._is_closed = http, False
        self._threads: set[threading.Thread] = set()

    def send(self, request: Request) -> Awaitable[Response]:
        if self._is_closed:
            raise RuntimeError(_CLOSED)
        return self._http.send(request)

    def scope(self) -> None:
        return None

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251

    def signal(self) -> threading.Event:
        return threading.Event()

    async def wait(self, signal: threading.Event, seconds: float) -> None:
        signal.wait(seconds)

    async def shield(self, work: Coroutine[Any, Any, T]) -> T:
        return await work

    def spawn(self, work: Coroutine[Any, Any, None], *, daemon: bool) -> Callable[[], bool]:
        def main() -> None:
            try:
                run(work)
            finally:
                self._threads.discard(thread)

        thread = threading.Thread(target=contextvars.copy_context().run, args=[main], name="ringhold", daemon=daemon)
        if not daemon:
            self._threads.add(thread)
        thread.start()
        return thread.is_alive

    async def close(self, seconds: float) -> None:
        deadline = time.monotonic() + seconds
        # A thread may start another one to release its lease.
        while (thread := next((one for one in self._threads.copy() if one.is_alive()), None)) and time.monotonic() < deadline:
            thread.join(deadline - time.monotonic())
        self._is_closed = True
        await self._http.close()


class AsyncioRuntime:
    """Serves any number of event loops, one after the other or in several threads. Each has its own connections and tasks."""

    def __init__(self, create_http: Callable[[], Http]) -> None:
        self._create_http, self._is_closed = create_http, False
        self._loops: dict[asyncio.AbstractEventLoop, _LoopState] = {}

    def send(self, request: Request) -> Awaitable[Response]:
        if self._is_closed:
            raise RuntimeError(_CLOSED)
        return self._state().http.send(request)

    def scope(self) -> Hashable:
        return asyncio.get_running_loop()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def signal(self) -> asyncio.Event:
        return asyncio.Event()

    async def wait(self, signal: asyncio.Event, seconds: float) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await signal.wait()

    async def shield(self, work: Coroutine[Any, Any, T]) -> T:
        return await asyncio.shield(_start(work, self._state().shielded))

    def spawn(self, work: Coroutine[Any, Any, None], *, daemon: bool) -> Callable[[], bool]:
        task = self.start(work, daemon=daemon)
        return lambda: not task.done() and task.get_loop().is_running()

    def start(self, work: Coroutine[Any, Any, None], *, daemon: bool) -> asyncio.Task[None]:
        """Works like `spawn`, but returns the task."""
        state = self._state()
        return _start(work, state.daemons if daemon else state.workers)

    async def close(self, seconds: float) -> None:
        if state := self._loops.get(asyncio.get_running_loop()):
            await state.finish(seconds)
        self._is_closed = True
        for loop, other in self._loops.copy().items():
            if other is not state and loop.is_running():
                asyncio.run_coroutine_threadsafe(other.finish(seconds), loop)

    def _state(self) -> "_LoopState":
        loop = asyncio.get_running_loop()
        if not (state := self._loops.get(loop)):
            for other in self._loops.copy():
                if other.is_closed():
                    self._loops.pop(other, None)
            state = self._loops[loop] = _LoopState(self._create_http())
        return state


class _LoopState:
    def __init__(self, http: Http) -> None:
        self.http = http
        # The event loop keeps only weak references to tasks.
        self.shielded: set[asyncio.Task[Any]] = set()
        self.workers: set[asyncio.Task[Any]] = set()
        self.daemons: set[asyncio.Task[Any]] = set()
        self._lifetime = _close_with_loop(http)

    async def finish(self, seconds: float) -> None:
        try:
            if self.workers:
                await asyncio.wait(self.workers, timeout=seconds)
        finally:
            for task in self.workers | self.daemons:
                task.cancel()
        # A cancelled worker starts the release of its lease, so more tasks may appear. Each request has a timeout.
        while tasks := self.workers | self.daemons | self.shielded:
            if (await asyncio.wait(tasks, timeout=seconds))[1]:
                break
        await self._lifetime.aclose()


def _close_with_loop(http: Http) -> AsyncGenerator[None, None]:
    """An event loop that ends closes its unfinished asynchronous generators, which is the only notice that it gives."""

    async def wait_for_end() -> AsyncGenerator[None, None]:
        try:
            yield
        finally:
            await http.close()

    def finalize(generator: AsyncGenerator[Any, Any]) -> None:
        # A stopped loop would never run the work, and would warn about that when the process exits.
        if hooks.finalizer and loop.is_running():
            hooks.finalizer(generator)

    loop, hooks, lifetime = asyncio.get_running_loop(), sys.get_asyncgen_hooks(), wait_for_end()
    sys.set_asyncgen_hooks(finalizer=finalize)
    try:
        run(lifetime.__anext__())
    finally:
        sys.set_asyncgen_hooks(finalizer=hooks.finalizer)
    return lifetime


def _start(work: Coroutine[Any, Any, T], tasks: set[asyncio.Task[Any]]) -> asyncio.Task[T]:
    task = asyncio.create_task(work)
    tasks.add(task)
    task.add_done_callback(tasks.discard)
    return task
